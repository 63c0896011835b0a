// Package freeport finds TCP ports for servers that tests start.
package freeport

import (
	"testing"

	"golang.org/x/sys/unix"
)

// Reserve returns a port on which nothing listens, and which the kernel gives to nobody else until the test ends. A server
// can listen on it with SO_REUSEADDR, as those in Go do.
//
// The port of a closed listener would not do: another socket can get it, and a child process keeps the listener
// until it has executed its program.
func Reserve(t testing.TB) uint16 {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(fd) })
	if err := unix.Bind(fd, &unix.SockaddrInet4{}); err != nil {
		t.Fatal(err)
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		t.Fatal(err)
	}
	bound, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	return uint16(bound.(*unix.SockaddrInet4).Port)
}
