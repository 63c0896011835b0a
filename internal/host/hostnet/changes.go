package hostnet

import (
	"context"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Changes receives the kernel's messages about links, addresses, routes and neighbours; see rtnetlink(7). The
// subscriptions of package netlink each wait with a buffer of 64 KiB on a stack of 128 KiB.
type Changes struct {
	socket *os.File
	buffer []byte
}

// SubscribeChanges subscribes to groups, a mask of RTMGRP values, until ctx ends. If filter is not empty, the kernel
// only delivers the messages that pass it.
func SubscribeChanges(ctx context.Context, groups uint32, filter []unix.SockFilter) (*Changes, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	c := &Changes{os.NewFile(uintptr(fd), "netlink"), make([]byte, 16<<10)}
	if len(filter) > 0 {
		err = unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]})
	}
	if err == nil {
		err = unix.Bind(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK, Groups: groups})
	}
	if err == nil { // to the kernel, so that no process can send to the socket
		err = unix.Connect(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK})
	}
	if err != nil {
		c.socket.Close()
		return nil, err
	}
	context.AfterFunc(ctx, func() { c.socket.Close() })
	return c, nil
}

// Receive waits for messages, which are valid until the next call. An error means that the subscription has ended, or that
// messages were lost, because they were too many or too large.
func (c *Changes) Receive() ([]syscall.NetlinkMessage, error) {
	n, err := c.socket.Read(c.buffer)
	if err != nil {
		return nil, err
	}
	return syscall.ParseNetlinkMessage(c.buffer[:n])
}
