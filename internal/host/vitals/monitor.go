// Package vitals watches the box of a server or an agent: its disks and sensors, and how its last run has ended. The
// problem engine gets the result as a health.Box.
package vitals

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/chans"
	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/protocol/health"
	"skiff/internal/version"
)

const (
	// period is the time between two looks at the box.
	period = 15 * time.Second
	// repeatAfter is when a report is sent again although it has the same problems. Their figures change all the time.
	repeatAfter = 10 * time.Minute
	// bootTime is how long after a boot applications may still be waiting for each other.
	bootTime = 3 * time.Minute
)

// Check returns problems of the box.
type Check func(context.Context) []health.Problem

// Monitor watches a box. Its exported fields must be set before its first use.
type Monitor struct {
	DataDir    string
	VolumeDirs []string
	// Booted is true if this is the first process since the box has booted.
	Booted bool
	Checks []Check

	disks   disks
	sensors sensors

	mu  sync.Mutex
	box health.Box
	// publish is that of Run, and nil before.
	publish      func(context.Context, health.Box) error
	shuttingDown atomic.Bool
}

func (m *Monitor) marker() string { return filepath.Join(m.DataDir, datadir.RunningFile) }

// Run publishes the state of the box whenever it changes, until ctx ends. The process must own the data directory.
func (m *Monitor) Run(ctx context.Context, publish func(context.Context, health.Box) error) {
	m.begin(publish)
	var sent health.Box
	var sentAt time.Time
	for wait := time.Second / 2; chans.Sleep(ctx, min(wait, chans.UntilTick(period))); wait = min(2*wait, period) {
		box := m.look(ctx)
		same := slices.EqualFunc(box.Problems, sent.Problems, func(a, b health.Problem) bool { return a.ID() == b.ID() })
		if same && box.Rebooting == sent.Rebooting && time.Since(sentAt) < repeatAfter {
			continue
		}
		attempt, cancel := context.WithTimeout(ctx, period)
		if publish(attempt, box) == nil { // otherwise the cluster notices that the box is silent
			sent, sentAt = box, time.Now()
		}
		cancel()
	}
}

func (m *Monitor) begin(publish func(context.Context, health.Box) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.publish == nil {
		_, err := os.Lstat(m.marker())
		m.box = health.Box{Version: version.Skiff, Started: time.Now().UTC(), Booted: m.Booted, Unclean: err == nil}
		// The kernel writes it within seconds. Without it, a power cut only counts as a reboot.
		_ = atomicfile.Write(m.marker(), nil, 0o600)
	}
	m.publish = publish
}

// Box returns the state at the last look.
func (m *Monitor) Box() health.Box {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.box
}

func (m *Monitor) look(ctx context.Context) health.Box {
	dirs := append([]string{m.DataDir, datadir.Store(m.DataDir), filepath.Join(m.DataDir, datadir.VolumesDir)}, m.VolumeDirs...)
	list := slices.Concat(m.disks.check(dirs), m.sensors.check(os.DirFS("/sys/class")), m.sensors.checkForwarding(os.DirFS("/proc/sys")))
	for _, check := range m.Checks {
		list = append(list, check(ctx)...)
	}
	var uptime unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &uptime) // all supported kernels have it
	m.mu.Lock()
	defer m.mu.Unlock()
	m.box.Problems, m.box.Rebooting = list[:min(len(list), health.MaxBoxProblems)], m.shuttingDown.Load() || time.Duration(uptime.Nano()) < bootTime
	return m.box
}

// AnnounceShutdown tells the cluster that the box is about to be silent on purpose. It takes up to a second.
func (m *Monitor) AnnounceShutdown(ctx context.Context) {
	m.shuttingDown.Store(true)
	m.mu.Lock()
	m.box.Rebooting = true
	box, publish := m.box, m.publish
	m.mu.Unlock()
	if publish != nil {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = publish(ctx, box) // the servers may be off already
	}
}

// Close records that the process has stopped in order.
func (m *Monitor) Close() {
	if !m.Box().Started.IsZero() {
		_ = atomicfile.Remove(m.marker()) // the disk has failed, which is no orderly stop
	}
}
