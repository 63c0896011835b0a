package cli

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// TestFeed checks that the watchdog is notified at half its interval while the process is healthy,
// and not after stopping.
func TestFeed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sent []time.Duration
		begin := time.Now()
		n := newNotifier()
		n.notify = func(state string) error {
			if state == daemon.SdNotifyWatchdog {
				sent = append(sent, time.Since(begin))
			}
			return nil
		}
		n.wg.Go(func() {
			n.feed(60*time.Second, func() error {
				if at := time.Since(begin); at >= time.Minute && at < 2*time.Minute {
					return errors.New("the store does not answer")
				}
				return nil
			})
		})
		time.Sleep(165 * time.Second)
		n.stopping()
		time.Sleep(time.Hour)
		n.close()
		if want := []time.Duration{0, 30 * time.Second, 120 * time.Second, 150 * time.Second}; !slices.Equal(sent, want) {
			t.Errorf("fed at %v, want %v", sent, want)
		}
	})
}

func TestReadyWithoutWatchdog(t *testing.T) {
	t.Setenv("WATCHDOG_USEC", "10000000")
	t.Setenv("WATCHDOG_PID", "1")
	var sent []string
	n := newNotifier()
	n.notify = func(state string) error {
		sent = append(sent, state)
		return nil
	}
	n.ready("serving", func() error {
		t.Error("checked the health, although the watchdog is for another process")
		return nil
	})
	n.close()
	if len(sent) != 1 || !strings.HasPrefix(sent[0], "READY=1\n") {
		t.Errorf("sent %q", sent)
	}
}

// TestReleaseBoot checks that a long start does not hold up the boot, and that the watchdog does not end it.
func TestReleaseBoot(t *testing.T) {
	t.Setenv("WATCHDOG_USEC", "60000000")
	t.Setenv("WATCHDOG_PID", "")
	for took, want := range map[time.Duration]string{
		time.Second:       `1s "READY=1\nSTATUS=serving"`,
		160 * time.Second: `1m30s "READY=1", 1m30s "WATCHDOG=1", 2m0s "WATCHDOG=1", 2m30s "WATCHDOG=1", 2m40s "READY=1\nSTATUS=serving"`,
	} {
		synctest.Test(t, func(t *testing.T) {
			sent, begin := make(chan string, 1000), time.Now()
			n := newNotifier()
			n.notify = func(state string) error {
				sent <- fmt.Sprintf("%s %q", time.Since(begin), state)
				return nil
			}
			n.releaseBoot()
			time.Sleep(took)
			n.ready("serving", func() error { return errors.New("the store does not answer") })
			time.Sleep(5 * time.Minute)
			n.close()
			close(sent)
			var got []string
			for message := range sent {
				got = append(got, message)
			}
			if got := strings.Join(got, ", "); got != want {
				t.Errorf("after a start of %s: sent %s, want %s", took, got, want)
			}
		})
	}
}
