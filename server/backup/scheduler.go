package backup

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"io"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/utils/clock"

	"skiff/internal/files/objectstore"
	"skiff/internal/host/wallclock"
	"skiff/internal/protocol/health"
)

// Config is the configuration of a Scheduler.
type Config struct {
	Storage objectstore.Store
	// Origin is this server. The archives of others are never removed.
	Origin
	// Interval is the time between two archives, and Keep the number of archives to keep.
	Interval time.Duration
	Keep     int
	// Write writes an archive, and Revision returns the state's current revision.
	Write    func(ctx context.Context, w io.Writer) error
	Revision func() int64
	// Saved, if not nil, is called with the location of each archive.
	Saved func(ctx context.Context, location string)
	Clock clock.WithTicker
	Log   *slog.Logger
}

// Scheduler makes a server's regular archives, and removes the oldest ones. It implements
// prometheus.Collector.
type Scheduler struct {
	cfg  Config
	last prometheus.Gauge
	bad  prometheus.Counter
	// failure is that of the last attempt, if it had one.
	failure atomic.Pointer[error]
}

// NewScheduler returns a Scheduler; Run starts it.
func NewScheduler(cfg Config) *Scheduler {
	if cfg.Clock == nil {
		cfg.Clock = clock.RealClock{}
	}
	return &Scheduler{
		cfg:  cfg,
		last: prometheus.NewGauge(prometheus.GaugeOpts{Name: "skiff_backup_last_success_timestamp_seconds", Help: "When the newest regular backup of this server was made, 0 if there is none."}),
		bad:  prometheus.NewCounter(prometheus.CounterOpts{Name: "skiff_backup_failures_total", Help: "Regular backups that failed."}),
	}
}

// Describe implements prometheus.Collector.
func (s *Scheduler) Describe(ch chan<- *prometheus.Desc) { prometheus.DescribeByCollect(s, ch) }

// Collect implements prometheus.Collector.
func (s *Scheduler) Collect(ch chan<- prometheus.Metric) {
	s.last.Collect(ch)
	s.bad.Collect(ch)
}

const (
	// overdueDelay is the maximum delay of the first archive, or an overdue one; half of it is the
	// minimum. A server has more urgent work after its start.
	overdueDelay = 10 * time.Minute
	// retryDelay is the delay after a failure.
	retryDelay = 15 * time.Minute
	// archiveTimeout limits the time for one archive, so that one that hangs does not block later
	// ones.
	archiveTimeout = time.Hour
)

// Run makes archives until ctx ends.
func (s *Scheduler) Run(ctx context.Context) error {
	if _, onNode := s.cfg.Storage.(objectstore.Client); onNode && !s.pause(ctx, time.Minute) { // it has to connect first
		return nil
	}
	for {
		wait := min(retryDelay, s.cfg.Interval)
		if last, err := s.newest(ctx); err != nil {
			s.failed(ctx, err)
		} else {
			wait = s.cfg.wait(last, s.cfg.Clock.Now())
		}
		due := s.cfg.Clock.Now().Add(wait).Round(0) // of the wall clock
		if !s.pause(ctx, wait) {
			return nil
		}
		if s.cfg.Clock.Now().Before(due) {
			continue // the clock has jumped
		}
		for err := s.Make(ctx); err != nil; err = s.Make(ctx) {
			s.failed(ctx, err)
			s.failure.Store(new(err))
			if !s.pause(ctx, min(retryDelay, s.cfg.Interval)) {
				return nil
			}
		}
		s.failure.Store(nil)
	}
}

// pause waits for d, or until the wall clock jumps. It returns false if ctx ends first.
func (s *Scheduler) pause(ctx context.Context, d time.Duration) bool {
	timer := s.cfg.Clock.NewTimer(d)
	defer timer.Stop()
	defer wallclock.OnJump(func() { timer.Reset(0) })()
	select {
	case <-timer.C():
		return true
	case <-ctx.Done():
		return false
	}
}

func (s *Scheduler) failed(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	s.bad.Inc()
	s.cfg.Log.Warn("backup failed, retrying", "to", s.cfg.Storage.URL(""), "err", err)
}

// own returns this server's archives in the order in which they were made.
func (s *Scheduler) own(ctx context.Context) ([]ArchiveInfo, error) {
	list, err := List(ctx, s.cfg.Storage)
	list = slices.DeleteFunc(list, func(a ArchiveInfo) bool { return a.Origin != s.cfg.Origin })
	slices.SortStableFunc(list, func(a, b ArchiveInfo) int { return cmp.Compare(a.Number, b.Number) })
	return list, err
}

// newest returns the time of the newest archive, zero if there is none.
func (s *Scheduler) newest(ctx context.Context) (time.Time, error) {
	list, err := s.own(ctx)
	if err != nil || len(list) == 0 {
		return time.Time{}, err
	}
	last := list[len(list)-1].Time
	s.last.Set(float64(last.Unix()))
	return last, nil
}

// wait returns the time until the next archive. Each server has a fixed offset within the interval,
// so that servers do not all write at the same time, and restarts do not shift the schedule.
func (c *Config) wait(last, now time.Time) time.Duration {
	if age := now.Sub(last); last.IsZero() || age >= c.Interval || age < 0 {
		delay := min(overdueDelay, c.Interval)
		return delay/2 + rand.N(delay/2)
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(c.Node)) // never fails
	offset := time.Duration(h.Sum64() % uint64(c.Interval))
	next := now.Truncate(c.Interval).Add(offset)
	// Skip a backup that would follow too soon after the last one.
	for !next.After(now) || next.Sub(last) < c.Interval/2 {
		next = next.Add(c.Interval)
	}
	return next.Sub(now)
}

// Make makes an archive now, and removes the oldest ones beyond Config.Keep. If one cannot be removed, that is
// only reported: another attempt would add another archive.
func (s *Scheduler) Make(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, archiveTimeout)
	defer cancel()
	_, earlier, err := s.put(ctx)
	if err != nil {
		return err
	}
	for _, old := range earlier[:max(0, len(earlier)+1-s.cfg.Keep)] {
		if err := s.cfg.Storage.Remove(ctx, old.Name); err != nil && ctx.Err() == nil {
			s.bad.Inc()
			s.cfg.Log.Warn("cannot remove an old backup", "at", s.cfg.Storage.URL(old.Name), "err", err)
		}
	}
	return nil
}

// put makes an archive. It returns its location, and this server's earlier archives, the oldest first.
func (s *Scheduler) put(ctx context.Context) (location string, earlier []ArchiveInfo, err error) {
	if earlier, err = s.own(ctx); err != nil {
		return "", nil, fmt.Errorf("list the earlier backups: %w", err)
	}
	a := ArchiveInfo{Origin: s.cfg.Origin, Number: 1, Revision: s.cfg.Revision(), Time: s.cfg.Clock.Now()}
	if len(earlier) > 0 {
		a.Number = earlier[len(earlier)-1].Number + 1
	}
	name := a.fileName()
	if err := s.cfg.Storage.Put(ctx, name, func(w io.Writer) error { return s.cfg.Write(ctx, w) }); err != nil {
		return "", nil, err
	}
	s.last.Set(float64(a.Time.Unix()))
	s.cfg.Log.Info("backup finished", "at", s.cfg.Storage.URL(name), "took", s.cfg.Clock.Since(a.Time).Round(time.Millisecond))
	if s.cfg.Saved != nil {
		s.cfg.Saved(ctx, s.cfg.Storage.URL(name))
	}
	return s.cfg.Storage.URL(name), earlier, nil
}

// Problems says if the last attempt has failed. s may be nil.
func (s *Scheduler) Problems(context.Context) []health.Problem {
	if s == nil {
		return nil
	}
	if err := s.failure.Load(); err != nil {
		return []health.Problem{health.Warning.Problem("BackupFailing", "its backups of the cluster are failing", "check backup-to; the server tries again every 15 minutes").Quoting((*err).Error())}
	}
	return nil
}
