package ingress

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"
)

// udpBackend answers with its name and the size of the datagram.
func (f *fixture) udpBackend(name string) string {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	f.must(err)
	f.Cleanup(func() { conn.Close() })
	go func() {
		for data := new(datagram); ; {
			n, from, err := conn.ReadFrom(data[:])
			if err != nil {
				return
			}
			_, _ = conn.WriteTo(fmt.Append(nil, name, " ", n), from)
		}
	}()
	return conn.LocalAddr().String()
}

func TestUDP(t *testing.T) {
	f := newFixture(t, func(s *server) { s.connections.Limit = minFlows })
	socket, err := bindUDP(t.Context(), 0)
	f.must(err)
	defer socket.Close()
	conn, err := net.FilePacketConn(socket)
	f.must(err)
	p := &udpPort{s: f.server, number: 53, conn: conn.(*net.UDPConn), flows: map[flowKey]*flow{}}
	ended := make(chan struct{})
	go func() { p.run(); close(ended) }()
	defer func() { conn.Close(); <-ended }()
	const config = `{ports: [{number: 53, protocol: UDP, access: {allowed: [%s]}}], hosts: [{port: 53, stream: {backends: [{service: dns, weight: 1}]}}]}`
	f.configure(fmt.Sprintf(config, "127.0.0.0/8"))
	f.setEndpoints("dns", f.udpBackend("old"))

	// A connected client only takes answers from the address that it has chosen, which is not the kernel's choice.
	dial := func() net.Conn {
		client, err := net.Dial("udp", fmt.Sprint("127.0.0.7:", conn.LocalAddr().(*net.UDPAddr).Port))
		f.must(err)
		t.Cleanup(func() { client.Close() })
		f.must(client.SetDeadline(time.Now().Add(time.Minute)))
		return client
	}
	ask := func(client net.Conn, size int) string {
		_, err := client.Write([]byte(strings.Repeat("x", size)))
		f.must(err)
		answer := make([]byte, 100)
		n, err := client.Read(answer)
		f.must(err)
		return string(answer[:n])
	}
	steady := dial()
	f.expect(ask(steady, 0), "old 0")
	f.expect(ask(steady, 60000), "old 60000")
	f.setEndpoints("dns", f.udpBackend("new"))
	for range 2 * minFlows {
		f.expect(ask(dial(), 1)+ask(steady, 2), "new 1new 2")
	}
	p.mu.Lock()
	flows, key := len(p.flows), p.byUse.Front().Value.(*flow).flowKey
	p.mu.Unlock()
	if flows != minFlows || key.local.Unmap() != netip.MustParseAddr("127.0.0.7") {
		t.Errorf("there are %d flows, and the last one is %v", flows, key)
	}
	if f.configure(fmt.Sprintf(config, "10.0.0.0/8")); p.flowFor(key) != nil {
		t.Error("a flow outlives the source ranges")
	}
}
