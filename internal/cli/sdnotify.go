package cli

import (
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// notifier reports readiness to systemd, and notifies its watchdog while the process is healthy.
// Without systemd it does nothing. See sd_notify(3).
type notifier struct {
	// notify sends a message.
	notify func(state string) error
	stop   chan struct{}
	wg     sync.WaitGroup
	once   sync.Once
	// healthy is that of ready, and nil before.
	healthy  atomic.Pointer[func() error]
	watching sync.Once
}

// bootPatience is how long a start may hold up the box's boot. It is systemd's default for TimeoutStartSec.
const bootPatience = 90 * time.Second

func newNotifier() *notifier {
	return &notifier{stop: make(chan struct{}), notify: func(state string) error {
		_, err := daemon.SdNotify(false, state)
		return err
	}}
}

// status sets the text that `systemctl status` shows.
func (n *notifier) status(text string) { n.send("STATUS=" + text) }

// ready reports a successful start. From then on it notifies the watchdog while healthy returns
// nil; systemd restarts a process that stays unhealthy.
func (n *notifier) ready(status string, healthy func() error) {
	n.healthy.Store(&healthy)
	n.send(daemon.SdNotifyReady + "\nSTATUS=" + status)
	n.watch()
}

// releaseBoot lets the box's boot continue after bootPatience, even if the start has not ended. A server
// may wait for the others for days, and all units after multi-user.target would wait with it. The
// status still says that it is starting.
func (n *notifier) releaseBoot() {
	n.wg.Go(func() {
		select {
		case <-n.stop:
		case <-time.After(bootPatience):
			if n.healthy.Load() == nil {
				n.send(daemon.SdNotifyReady)
				n.watch()
			}
		}
	})
}

// watch notifies the watchdog while the process is healthy, which it always is before ready.
func (n *notifier) watch() {
	n.watching.Do(func() {
		interval, err := daemon.SdWatchdogEnabled(false)
		if err != nil {
			slog.Warn("cannot read the interval of systemd's watchdog, which will not be notified", "err", err)
		}
		if interval > 0 {
			n.wg.Go(func() { n.feed(interval, n.check) })
		}
	})
}

func (n *notifier) check() error {
	if healthy := n.healthy.Load(); healthy != nil {
		return (*healthy)()
	}
	return nil
}

// feed notifies the watchdog at half of its interval, as sd_watchdog_enabled(3) recommends.
func (n *notifier) feed(interval time.Duration, healthy func() error) {
	ticker := time.NewTicker(interval / 2)
	defer ticker.Stop()
	for {
		if err := healthy(); err != nil {
			slog.Error("unhealthy, not notifying systemd's watchdog", "err", err)
		} else {
			n.send(daemon.SdNotifyWatchdog)
		}
		select {
		case <-n.stop:
			return
		case <-ticker.C:
		}
	}
}

// stopping reports the shutdown and stops notifying the watchdog. From here on systemd's stop
// timeout applies, and healthy would fail.
func (n *notifier) stopping() {
	n.once.Do(func() { close(n.stop) })
	n.send(daemon.SdNotifyStopping + "\nSTATUS=stopping; containers keep running")
}

// extend asks for more time than the unit's TimeoutStopSec.
func (n *notifier) extend(timeout time.Duration) {
	n.send(fmt.Sprint("EXTEND_TIMEOUT_USEC=", timeout.Microseconds()))
}

// stoppingPods is like stopping, and asks for more time than the unit's TimeoutStopSec.
func (n *notifier) stoppingPods(timeout time.Duration) {
	n.once.Do(func() { close(n.stop) })
	n.send(fmt.Sprintf("%s\nEXTEND_TIMEOUT_USEC=%d\nSTATUS=stopping all pods", daemon.SdNotifyStopping, timeout.Microseconds()))
}

// restarting stops notifying the watchdog, after a last time. Unlike after stopping, systemd lets the process
// live on.
func (n *notifier) restarting() {
	n.once.Do(func() { close(n.stop) })
	n.send(daemon.SdNotifyWatchdog + "\nSTATUS=restarting for an upgrade; containers keep running")
}

func (n *notifier) close() {
	n.once.Do(func() { close(n.stop) })
	n.wg.Wait()
}

func (n *notifier) send(state string) {
	if err := n.notify(state); err != nil {
		slog.Warn("cannot notify systemd", "err", err)
	}
}
