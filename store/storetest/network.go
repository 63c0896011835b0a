package storetest

import (
	"context"
	"errors"
	"net"
	"sync"
	"testing"
)

// Network is an in-memory network between hosts, which tests can partition. It works in virtual
// time. As with TCP, data sent during a partition arrives after it has healed, if the connection
// still exists.
type Network struct {
	mu    sync.Mutex
	hosts map[string]*Host
	// cut contains the interrupted directions, from one host to another.
	cut map[[2]string]bool
	// changed is closed when cut changes, ended when the test ends.
	changed, ended chan struct{}
	pumps          sync.WaitGroup
}

// NewNetwork returns a network that ends with the test.
func NewNetwork(t testing.TB) *Network {
	n := &Network{hosts: map[string]*Host{}, cut: map[[2]string]bool{}, changed: make(chan struct{}), ended: make(chan struct{})}
	t.Cleanup(func() {
		close(n.ended)
		n.pumps.Wait()
	})
	return n
}

// Host is a host of a Network. Its address is its name. It implements rpc.Network.
type Host struct {
	name   string
	net    *Network
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

// Host connects a host. It replaces a closed one with the same name.
func (n *Network) Host(name string) *Host {
	h := &Host{name: name, net: n, conns: make(chan net.Conn), closed: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hosts[name] = h
	return h
}

// Reassign gives the address of a host that is gone to another one, which also keeps its own.
func (n *Network) Reassign(address, host string) {
	n.change(func() { n.hosts[address] = n.hosts[host] })
}

// Cut interrupts the network from all hosts of one list to all hosts of the other.
func (n *Network) Cut(from, to []string) {
	n.change(func() {
		for _, f := range from {
			for _, t := range to {
				n.cut[[2]string{f, t}] = true
			}
		}
	})
}

// Reconnect ends the interruption from one host to another.
func (n *Network) Reconnect(from, to string) { n.change(func() { delete(n.cut, [2]string{from, to}) }) }

// Heal removes all interruptions.
func (n *Network) Heal() { n.change(func() { clear(n.cut) }) }

func (n *Network) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	close(n.changed)
	n.changed = make(chan struct{})
}

// pass waits until data from one host can reach another. It returns false if that never happens.
func (n *Network) pass(from, to string, done <-chan struct{}) bool {
	for {
		n.mu.Lock()
		cut, changed := n.cut[[2]string{from, to}], n.changed
		n.mu.Unlock()
		if !cut {
			return true
		}
		select {
		case <-changed:
		case <-done:
			return false
		case <-n.ended:
			return false
		}
	}
}

// Dial implements rpc.Network.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	n := h.net
	if !n.pass(h.name, address, ctx.Done()) || !n.pass(address, h.name, ctx.Done()) {
		return nil, dialError(address, "no answer")
	}
	n.mu.Lock()
	to := n.hosts[address]
	n.mu.Unlock()
	if to == nil {
		return nil, dialError(address, "no such host")
	}
	near, nearEnd := net.Pipe()
	farEnd, far := net.Pipe()
	select {
	case to.conns <- far:
	case <-to.closed:
		return nil, dialError(address, "connection refused")
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	n.pumps.Go(func() { n.pump(h.name, address, nearEnd, farEnd) })
	n.pumps.Go(func() { n.pump(address, h.name, farEnd, nearEnd) })
	return near, nil
}

func dialError(to, why string) error {
	return &net.OpError{Op: "dial", Net: "memory", Addr: address(to), Err: errors.New(why)}
}

// pump copies data from one host to another until either end is closed.
func (n *Network) pump(from, to string, src, dst net.Conn) {
	defer src.Close()
	defer dst.Close()
	buf := make([]byte, 32<<10)
	for {
		size, err := src.Read(buf)
		if !n.pass(from, to, nil) || err != nil {
			return
		}
		if _, err := dst.Write(buf[:size]); err != nil {
			return
		}
	}
}

// Accept implements net.Listener.
func (h *Host) Accept() (net.Conn, error) {
	select {
	case conn := <-h.conns:
		return conn, nil
	case <-h.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (h *Host) Close() error {
	h.once.Do(func() { close(h.closed) })
	return nil
}

// Addr implements net.Listener.
func (h *Host) Addr() net.Addr { return address(h.name) }

type address string

func (a address) Network() string { return "memory" }
func (a address) String() string  { return string(a) }
