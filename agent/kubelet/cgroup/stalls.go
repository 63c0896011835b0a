package cgroup

import (
	"context"
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// stallTrigger is 200 ms within 2 s, the shortest window that needs no CAP_SYS_RESOURCE.
const stallTrigger = "some 200000 2000000\x00"

// WatchStalls calls stalled, at most every 2 s, while processes wait for a resource, "memory" or "io", a tenth of the time. It
// returns when ctx ends, or with an error if the kernel has no pressure stall information (Documentation/accounting/psi.rst).
func WatchStalls(ctx context.Context, resource string, stalled func()) error {
	// Go's poller does not know this kind of event, so a thread waits for it.
	trigger, err := unix.Open("/proc/pressure/"+resource, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err == nil {
		defer unix.Close(trigger)
		_, err = unix.Write(trigger, []byte(stallTrigger))
	}
	if err != nil {
		return fmt.Errorf("watch /proc/pressure/%s: %w", resource, err)
	}
	ended, end, err := os.Pipe()
	if err != nil {
		return err
	}
	defer ended.Close()
	defer end.Close()
	defer context.AfterFunc(ctx, func() { end.Close() })()
	for {
		events := []unix.PollFd{{Fd: int32(trigger), Events: unix.POLLPRI}, {Fd: int32(ended.Fd()), Events: unix.POLLIN}}
		switch _, err := unix.Poll(events, -1); {
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, unix.EINTR):
		case err != nil || events[0].Revents != unix.POLLPRI:
			return fmt.Errorf("watch /proc/pressure/%s: events %#x: %v", resource, events[0].Revents, err)
		default:
			stalled()
		}
	}
}
