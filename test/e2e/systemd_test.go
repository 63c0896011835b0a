package e2e

import (
	"context"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"skiff/internal/host/runstate"
	"skiff/runtime/instance"
	"skiff/test/e2e/host"
)

// TestSystemd runs a server and an agent like systemd, with the units in docs/operations/systemd.md, and
// checks their notifications: the progress of the start, readiness, watchdog and stop. Afterwards,
// other commands can read how they ended.
func TestSystemd(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	h := host.New(t, host.Config{Network: lan})
	tellsAll(t, runAsUnit(t, h, "server"), "serving "+h.URL())
	ended(t, h, runstate.Summary{URL: h.URL(), Dashboard: h.URL() + "/ui/", Node: "box", Kubeconfig: h.Kubeconfig})
	h.Start()
	two := host.New(t, host.Config{Network: lan, NodeName: "two"})
	tellsAll(t, runAsUnit(t, two, "agent", "--server", h.URL(), "--token", h.Token()), "node two of "+h.URL())
	ended(t, two, runstate.Summary{URL: h.URL(), Node: "two"})
}

// ended checks what the host's last process has published about itself.
func ended(t *testing.T, h *host.Host, want runstate.Summary) {
	t.Helper()
	s, err := runstate.Read(instance.Of(h.DataDir).RunDir())
	if err != nil || s == nil || s.Phase != runstate.Stopped || s.Summary != want || len(s.Steps) == 0 || s.Error != "" {
		t.Errorf("the published state: %+v, %v", s, err)
	}
}

const alive = "WATCHDOG=1"

// runAsUnit runs skiff as a service with a watchdog, until it has sent three watchdog
// notifications, and returns all notifications.
func runAsUnit(t *testing.T, h *host.Host, args ...string) (heard []string) {
	t.Helper()
	socket, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: filepath.Join(h.Dir, "systemd"), Net: "unixgram"})
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	// WATCHDOG_PID must be the process that the shell becomes.
	cmd := h.Command(ctx, "sh", append([]string{"-c", `WATCHDOG_PID=$$ exec "$0" "$@"`, h.Binary}, args...)...)
	cmd.Env = append(cmd.Env, "NOTIFY_SOCKET="+socket.LocalAddr().String(), "WATCHDOG_USEC=200000")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		ended <- cmd.Wait()
		// Everything that the process has sent arrives before this message.
		if c, err := net.Dial("unixgram", socket.LocalAddr().String()); err == nil {
			_, _ = c.Write([]byte("gone"))
			c.Close()
		}
	}()

	for buffer, fed := make([]byte, 4096), 0; ; {
		n, err := socket.Read(buffer)
		if err != nil {
			t.Fatal(err)
		}
		message := string(buffer[:n])
		if message == "gone" {
			break
		}
		heard = append(heard, message)
		if message == alive {
			if fed++; fed == 3 {
				if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	if err := <-ended; err != nil {
		t.Errorf("skiff %s after SIGTERM: %v", args[0], err)
	}
	return heard
}

// tellsAll checks the notifications and their order.
func tellsAll(t *testing.T, heard []string, status string) {
	t.Helper()
	begins := func(prefix string) int {
		return slices.IndexFunc(heard, func(m string) bool { return strings.HasPrefix(m, prefix) })
	}
	starting, ready, fed, stopping := begins("STATUS=starting; last: "), begins("READY=1\nSTATUS="+status), begins(alive), begins("STOPPING=1\n")
	if starting != 0 || ready <= starting || fed <= ready || stopping <= fed {
		t.Errorf("notifications: %q", heard)
	}
	if last := heard[len(heard)-1]; !strings.HasPrefix(last, "STOPPING=1\n") {
		t.Errorf("last notifications during the stop: %q", last)
	}
}
