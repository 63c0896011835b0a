package monitor

import (
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// ConsoleSocketFile is the name of a ConsoleSocket in its directory.
const ConsoleSocketFile = "console.sock"

// consoleTimeout is only reached if a runtime has succeeded without sending a terminal.
const consoleTimeout = 10 * time.Second

// ConsoleSocket is the socket to which an OCI runtime sends the master of a new terminal.
type ConsoleSocket struct{ listener *net.UnixListener }

// ListenConsole creates the socket in dir.
func ListenConsole(dir string) (*ConsoleSocket, error) {
	s := &ConsoleSocket{}
	err := withAddress(dir, ConsoleSocketFile, "unix", func(addr *net.UnixAddr) (err error) {
		s.listener, err = net.ListenUnix(addr.Net, addr)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("create the console socket: %w", err)
	}
	s.listener.SetUnlinkOnClose(false) // the address is no longer valid
	return s, nil
}

// Receive returns the master. Call it after the runtime has succeeded.
func (s *ConsoleSocket) Receive() (*os.File, error) {
	deadline := time.Now().Add(consoleTimeout)
	_ = s.listener.SetDeadline(deadline) // Accept reports a closed listener
	conn, err := s.listener.AcceptUnix()
	if err != nil {
		return nil, fmt.Errorf("receive the terminal: %w", err)
	}
	defer conn.Close()
	_ = conn.SetDeadline(deadline)
	master, err := receiveFile(conn)
	if master == nil {
		return nil, errors.Join(errors.New("the runtime sent no terminal"), err)
	}
	return master, nil
}

// Close closes the socket.
func (s *ConsoleSocket) Close() error { return s.listener.Close() }

// receiveFile reads a message, and returns its file in non-blocking mode, or nil if it has none.
func receiveFile(conn *net.UnixConn) (*os.File, error) {
	control := make([]byte, unix.CmsgSpace(4))
	_, n, _, _, err := conn.ReadMsgUnix(make([]byte, 1), control)
	if err != nil {
		return nil, err
	}
	messages, err := unix.ParseSocketControlMessage(control[:n])
	if err != nil || len(messages) == 0 {
		return nil, err
	}
	fds, err := unix.ParseUnixRights(&messages[0])
	if err != nil || len(fds) == 0 {
		return nil, err
	}
	_ = unix.SetNonblock(fds[0], true) // cannot fail
	return os.NewFile(uintptr(fds[0]), "console"), nil
}
