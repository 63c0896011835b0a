package hostnet

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"skiff/internal/chans"
)

const (
	// settleTime is how long there must be no further change before the addresses are read, because
	// a new DHCP lease first removes the old address.
	settleTime = 300 * time.Millisecond
	// maxSettleTime limits the wait on a box whose links change constantly.
	maxSettleTime = 3 * time.Second
	// resubscribe is the delay before subscribing to the kernel again, after events were lost.
	resubscribe = time.Second
)

// Watch calls changed with the box's addresses, as returned by Find, as soon as
// there are any, and after each change. A box that loses its primary address keeps it until there is
// another one. Watch returns nil when ctx ends.
func (s Selector) Watch(ctx context.Context, changed func([]netip.Addr)) error {
	var last []netip.Addr
	var m memory
	look := func() error {
		now, err := s.find(&m)
		if errors.Is(err, ErrNoAddress) {
			return nil
		}
		if err == nil && !slices.Equal(now, last) {
			last = now
			changed(slices.Clone(now))
		}
		return err
	}
	for ctx.Err() == nil {
		if err := follow(ctx, look); err != nil {
			return fmt.Errorf("follow this box's address: %w", err)
		}
		chans.Sleep(ctx, resubscribe)
	}
	return nil
}

// follow calls look now and after each change that the kernel reports, until ctx ends or the
// subscription does.
func follow(ctx context.Context, look func() error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	news, err := subscribe(ctx)
	if err != nil {
		return err
	}
	if err := look(); err != nil {
		return err
	}
	for {
		open, err := waitSettled(ctx, news)
		if ctx.Err() != nil {
			return nil
		}
		if err = errors.Join(err, look()); err != nil || !open {
			return err
		}
	}
}

// waitSettled waits for a change, and then until there is no further one. It returns false if
// the subscription has ended.
func waitSettled(ctx context.Context, news <-chan struct{}) (open bool, err error) {
	select {
	case <-ctx.Done():
		return false, nil
	case _, open = <-news:
	}
	end := time.After(maxSettleTime)
	for open {
		select {
		case <-ctx.Done():
			return false, nil
		case _, open = <-news:
		case <-time.After(settleTime):
			return true, nil
		case <-end:
			return true, nil
		}
	}
	return false, nil
}

// subscribe returns a channel that receives when addresses, default routes or links may have
// changed, until ctx ends. It is closed if the subscription fails.
func subscribe(ctx context.Context) (<-chan struct{}, error) {
	changes, err := SubscribeChanges(ctx, unix.RTMGRP_LINK|unix.RTMGRP_IPV4_IFADDR|unix.RTMGRP_IPV6_IFADDR|unix.RTMGRP_IPV4_ROUTE|unix.RTMGRP_IPV6_ROUTE, nil)
	if err != nil {
		return nil, fmt.Errorf("subscribe to links, addresses and routes: %w", err)
	}
	news := make(chan struct{}, 1)
	go func() {
		defer close(news)
		for {
			messages, err := changes.Receive()
			if err != nil {
				return
			}
			if slices.ContainsFunc(messages, mayChangeAddress) {
				chans.Notify(news)
			}
		}
	}()
	return news, nil
}

// mayChangeAddress is false for messages about routes other than default routes.
func mayChangeAddress(m syscall.NetlinkMessage) bool {
	if m.Header.Type != unix.RTM_NEWROUTE && m.Header.Type != unix.RTM_DELROUTE || len(m.Data) < unix.SizeofRtMsg {
		return true
	}
	route := nl.DeserializeRtMsg(m.Data)
	return route.Dst_len <= 1 && route.Type == unix.RTN_UNICAST // VPNs split theirs into two halves
}
