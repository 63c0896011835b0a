package nft

import (
	"context"
	"errors"
	"fmt"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Monitor calls changed when it has started, and after any program has changed any nftables rules, until ctx ends. Changes
// during a call are reported together.
func Monitor(ctx context.Context, changed func()) error {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, &netlink.Config{Groups: 1 << (unix.NFNLGRP_NFTABLES - 1)})
	if err != nil {
		return fmt.Errorf("watch nftables: %w", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	raw, err := conn.SyscallConn()
	for err == nil {
		changed()
		err = raw.Read(discardMessages)
	}
	if ctx.Err() != nil {
		return nil
	}
	return fmt.Errorf("watch nftables: %w", err)
}

// discardMessages empties a socket, and reports whether it had any messages. Their content is irrelevant.
func discardMessages(fd uintptr) (had bool) {
	var truncated [1]byte
	for ; ; had = true {
		if _, err := unix.Read(int(fd), truncated[:]); err != nil && !errors.Is(err, unix.ENOBUFS) {
			return had
		}
	}
}
