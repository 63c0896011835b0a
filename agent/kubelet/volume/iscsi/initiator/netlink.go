package initiator

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"skiff/internal/chans"
)

// Messages of the kernel's include/scsi/iscsi_if.h: requests, and events of the kernel.
const (
	createSession  = 11
	destroySession = 12
	createConn     = 13
	destroyConn    = 14
	bindConn       = 15
	setParam       = 16
	startConn      = 17
	stopConn       = 18
	sendPDU        = 19

	eventPDU       = 101
	eventConnError = 102
	eventFailed    = 103 // of a request
)

// Values of stopConn.
const (
	stopTerminate = 1
	stopRecover   = 3 // repeat the commands after the next login
)

// A message begins with its type, an error and the transport. Arguments and results follow.
const (
	argumentsAt   = 16
	resultsAt     = argumentsAt + 24
	messageLength = resultsAt + 16
)

const (
	requestTimeout = 30 * time.Second
	// commands and queueDepth limit the SCSI commands of a session and of each disk. They are the defaults of
	// open-iscsi.
	commands, queueDepth = 128, 32
)

var order = binary.NativeEndian

// kernel is a connection to the kernel's initiator.
type kernel struct {
	conn      *netlink.Conn
	transport uint64
	closed    chan struct{}

	requesting sync.Mutex
	replies    chan []byte

	mu       sync.Mutex
	sessions map[uint32]*events
}

// events are what the kernel reports about a session.
type events struct {
	// pdus receives the answers to PDUs that were sent with sendPDU.
	pdus chan []byte
	// failed receives a value after the connection was lost. More than one loss may cause only one value.
	failed chan struct{}
}

// kernelCreated is a port number that makes iscsid, if it runs on the node as well, take the sessions for
// some that the kernel itself manages. Otherwise, it would take them over when it starts.
const kernelCreated = 1<<32 - 1

// openKernel connects to the kernel, and loads its modules if necessary.
func openKernel() (*kernel, error) {
	conn, err := netlink.Dial(unix.NETLINK_ISCSI, &netlink.Config{Groups: 1, PID: kernelCreated})
	if err != nil {
		return nil, fmt.Errorf("this node cannot use iSCSI: load the kernel module (modprobe iscsi_tcp): %w", err)
	}
	const handle = "/sys/class/iscsi_transport/tcp/handle"
	b, err := os.ReadFile(handle)
	if errors.Is(err, os.ErrNotExist) {
		loadModule("iscsi_tcp")
		b, err = os.ReadFile(handle)
	}
	transport, parseErr := strconv.ParseUint(strings.TrimSpace(string(b)), 10, 64)
	if err := errors.Join(err, parseErr); err != nil {
		return nil, errors.Join(fmt.Errorf("this node cannot use iSCSI: load the kernel module (modprobe iscsi_tcp): %w", err), conn.Close())
	}
	// Without udev, nobody loads the driver for disks.
	if _, err := os.Stat("/sys/bus/scsi/drivers/sd"); errors.Is(err, os.ErrNotExist) {
		loadModule("sd_mod")
	}
	k := &kernel{conn: conn, transport: transport, closed: make(chan struct{}), replies: make(chan []byte, 16), sessions: map[uint32]*events{}}
	go k.receive()
	return k, nil
}

// loadModule makes the kernel load a module, as it does for file systems. It does that if somebody looks for a
// network interface of this name.
func loadModule(name string) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return
	}
	defer unix.Close(fd)
	if ifr, err := unix.NewIfreq(name); err == nil {
		_ = unix.IoctlIfreq(fd, unix.SIOCGIFINDEX, ifr)
	}
}

// close ends receive.
func (k *kernel) close() {
	_ = k.conn.Close()
	<-k.closed
}

// receive passes on the kernel's messages until close.
func (k *kernel) receive() {
	defer close(k.closed)
	for {
		messages, err := k.conn.Receive()
		if errors.Is(err, unix.ENOBUFS) {
			k.failAll() // messages were lost
			continue
		}
		if err != nil {
			return
		}
		for _, m := range messages {
			if len(m.Data) >= messageLength {
				k.dispatch(uint32(m.Header.Type), m.Data)
			}
		}
	}
}

func (k *kernel) dispatch(kind uint32, data []byte) {
	session := order.Uint32(data[resultsAt:])
	switch event := order.Uint32(data); {
	case kind >= createSession && kind <= sendPDU:
		select {
		case k.replies <- data:
		default: // nobody waits for it any longer, or it belongs to another program
		}
	case event == eventPDU:
		if e := k.session(session); e != nil {
			select {
			case e.pdus <- data[messageLength:]:
			default:
			}
		}
	case event == eventConnError:
		if e := k.session(session); e != nil {
			e.fail()
		}
	}
}

func (e *events) fail() {
	chans.Notify(e.failed)
}

func (k *kernel) failAll() {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, e := range k.sessions {
		e.fail()
	}
}

func (k *kernel) session(id uint32) *events {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.sessions[id]
}

// follow returns the events of a session until forget.
func (k *kernel) follow(session uint32) *events {
	k.mu.Lock()
	defer k.mu.Unlock()
	e := &events{pdus: make(chan []byte, 4), failed: make(chan struct{}, 1)}
	k.sessions[session] = e
	return e
}

func (k *kernel) forget(session uint32) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.sessions, session)
}

// request sends a message and returns the results.
func (k *kernel) request(kind uint32, payload []byte, arguments ...any) ([]byte, error) {
	data := make([]byte, messageLength, messageLength+len(payload))
	order.PutUint32(data, kind)
	order.PutUint64(data[8:], k.transport)
	var b bytes.Buffer
	for _, a := range arguments {
		if err := binary.Write(&b, order, a); err != nil {
			return nil, err
		}
	}
	copy(data[argumentsAt:resultsAt], b.Bytes())

	k.requesting.Lock()
	defer k.requesting.Unlock()
	for len(k.replies) > 0 {
		<-k.replies // too late for an earlier request
	}
	if _, err := k.conn.Send(netlink.Message{Header: netlink.Header{Type: netlink.HeaderType(kind), Flags: netlink.Request}, Data: append(data, payload...)}); err != nil {
		return nil, fmt.Errorf("send a request to the kernel's iSCSI initiator: %w", err)
	}
	timeout := time.After(requestTimeout)
	for {
		select {
		case reply := <-k.replies:
			// Old kernels also send the replies to other programs.
			if !bytes.Equal(reply[argumentsAt:resultsAt], data[argumentsAt:resultsAt]) {
				continue
			}
			if order.Uint32(reply) == eventFailed {
				return nil, errno(order.Uint32(reply[4:]))
			}
			return reply[resultsAt:], nil
		case <-k.closed:
			return nil, errors.New("the connection to the kernel's iSCSI initiator is closed")
		case <-timeout:
			return nil, errors.New("the kernel's iSCSI initiator is not responding")
		}
	}
}

// errno converts a negative error number of the kernel. It returns nil for 0.
func errno(code uint32) error {
	if code == 0 {
		return nil
	}
	return unix.Errno(-int32(code))
}

// do sends a request whose result is an error number.
func (k *kernel) do(what string, kind uint32, payload []byte, arguments ...any) error {
	results, err := k.request(kind, payload, arguments...)
	if err == nil {
		err = errno(order.Uint32(results))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", what, err)
	}
	return nil
}

// create creates a session with one connection, and returns its number.
func (k *kernel) create() (session uint32, err error) {
	// The random number of the first command also identifies the reply.
	results, err := k.request(createSession, nil, rand.Uint32(), uint16(commands), uint16(queueDepth))
	if err != nil {
		return 0, fmt.Errorf("create an iSCSI session: %w", err)
	}
	session = order.Uint32(results)
	if _, err := k.request(createConn, nil, session, uint32(0)); err != nil {
		return 0, errors.Join(fmt.Errorf("create an iSCSI connection: %w", err), k.destroy(session))
	}
	return session, nil
}

// destroy removes a session and its disks. Commands that have no answer yet fail.
func (k *kernel) destroy(session uint32) error {
	_, _ = k.request(stopConn, nil, session, uint32(0), uint64(0), uint32(stopTerminate))
	_, _ = k.request(destroyConn, nil, session, uint32(0))
	if _, err := k.request(destroySession, nil, session); err != nil && !errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("remove iSCSI session %d: %w", session, err)
	}
	return nil
}

// bind gives the kernel a connection to the target. It no longer needs the file descriptor afterwards.
func (k *kernel) bind(session uint32, fd uintptr) error {
	return k.do("pass the connection to the kernel", bindConn, nil, session, uint32(0), uint64(fd), uint32(1))
}

// stop ends a connection so that another one can take its place.
func (k *kernel) stop(session uint32) error {
	return k.do("stop the connection", stopConn, nil, session, uint32(0), uint64(0), uint32(stopRecover))
}

func (k *kernel) start(session uint32) error {
	return k.do("start the session", startConn, nil, session, uint32(0))
}

func (k *kernel) set(session uint32, p param, value string) error {
	err := k.do(fmt.Sprintf("set parameter %d of the session", p), setParam, append([]byte(value), 0), session, uint32(0), uint32(p), uint32(len(value)+1))
	if errors.Is(err, unix.ENOSYS) {
		return nil // a kernel without this parameter
	}
	return err
}

// exchange sends a PDU and waits for the answer. The kernel fills in the numbers of task and command.
func (k *kernel) exchange(ctx context.Context, session uint32, e *events, header, data []byte) ([]byte, error) {
	padded := append(append(bytes.Clone(header), data...), make([]byte, -len(data)&3)...)
	if err := k.do("send a PDU", sendPDU, padded, session, uint32(0), uint32(len(header)), uint32(len(data))); err != nil {
		return nil, err
	}
	select {
	case answer := <-e.pdus:
		return answer, nil
	case <-e.failed:
		return nil, errors.New("the target has closed the connection")
	case <-ctx.Done():
		return nil, fmt.Errorf("the target is not responding: %w", ctx.Err())
	}
}
