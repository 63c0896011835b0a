package localvolume

import (
	"context"
	"errors"
	"math"
	"os"
	"slices"
	"time"

	"skiff/internal/chans"
	"skiff/internal/files/diskusage"
)

const (
	// sweepWait is how long a request waits for the sweep that it has caused.
	sweepWait = 5 * time.Second
	// spacePeriod is how often the free space is compared with Options.MinFree, and a sweep that has failed is repeated.
	spacePeriod = time.Minute
	// never is the time until the next sweep while the trash is empty.
	never = time.Duration(math.MaxInt64)
)

// Run does what takes time, until ctx ends: it measures the volumes that come into the trash, and erases those
// that have expired or were purged. While the trash is empty, it does nothing.
func (m *Manager) Run(ctx context.Context) error {
	defer m.stopClocks()
	for {
		// Erasing can take minutes, and cannot be interrupted. If the process ends first, the next one continues.
		done := make(chan time.Duration, 1)
		go func() { done <- m.sweep(ctx) }()
		var next time.Duration
		select {
		case <-ctx.Done():
			return ctx.Err()
		case next = <-done:
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-m.wake:
		case <-time.After(next):
		}
	}
}

func (m *Manager) stopClocks() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for dir := range m.ticked {
		if m.isPresent(dir) {
			_ = m.tick(dir) // otherwise, the volumes stay for longer
		}
	}
	clear(m.ticked)
}

func (m *Manager) wakeSweep() {
	chans.Notify(m.wake)
}

// awaitSweep starts a sweep and waits a moment for it, so that most requests see their whole effect.
func (m *Manager) awaitSweep(ctx context.Context) {
	m.mu.Lock()
	swept := m.swept
	m.mu.Unlock()
	m.wakeSweep()
	select {
	case <-swept:
	case <-ctx.Done():
	case <-time.After(sweepWait):
	}
}

// sweep sweeps all directories, and returns the time until that is due again.
func (m *Manager) sweep(ctx context.Context) time.Duration {
	m.mu.Lock()
	defer close(m.swept)
	recount := m.recount
	m.swept, m.recount = make(chan struct{}), map[string]bool{}
	m.mu.Unlock()
	next := never
	var errs []error
	missing := len(m.dirs)
	for _, d := range fileSystems(m.present(m.dirs)) {
		d = m.present(d) // the previous file system may have taken minutes
		missing -= len(d)
		due, err := m.sweepFileSystem(ctx, d, recount)
		if err != nil {
			due = min(due, spacePeriod)
		}
		next, errs = min(next, due), append(errs, err)
	}
	if missing > 0 { // the inventory reports it
		next = min(next, spacePeriod)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	err := errors.Join(errs...)
	if err != nil && m.sweepErr == nil && ctx.Err() == nil {
		m.cfg.Log.Warn("cannot update the volume trash, retrying", "err", err)
	}
	m.sweepErr = err
	return next
}

func (m *Manager) isPresent(dir directory) bool {
	d, err := readDisks(m.cfg.DataDir)
	return err == nil && d.check(dir) == nil
}

// present returns the directories whose disks are mounted, and stops the clocks of the others.
func (m *Manager) present(dirs []directory) (list []directory) {
	for _, dir := range dirs {
		if m.isPresent(dir) {
			list = append(list, dir)
			continue
		}
		m.mu.Lock()
		delete(m.ticked, dir)
		m.mu.Unlock()
	}
	return list
}

// fileSystem is the directories that share a file system, and therefore its free space.
type fileSystem []directory

// fileSystems groups directories by file system. One that cannot be read shares none.
func fileSystems(dirs []directory) (list []fileSystem) {
	readable := func(dir directory) bool {
		_, err := os.Stat(string(dir))
		return err == nil
	}
	for _, dir := range dirs {
		shares := func(d fileSystem) bool {
			return readable(d[0]) && readable(dir) && diskusage.SameDisk(string(d[0]), string(dir))
		}
		if i := slices.IndexFunc(list, shares); i >= 0 {
			list[i] = append(list[i], dir)
		} else {
			list = append(list, fileSystem{dir})
		}
	}
	return list
}

func (m *Manager) sweepFileSystem(ctx context.Context, d fileSystem, recount map[string]bool) (time.Duration, error) {
	// Erasing comes first, also after an error: on a full disk, it makes room for the stamps.
	err := m.eraseCondemned(d)
	next, trash := never, make([][]entry, len(d))
	for i, dir := range d {
		list, due, expired := m.expire(dir)
		trash[i], next, err = list, min(next, due), errors.Join(err, expired)
	}
	err = errors.Join(err, m.eraseCondemned(d))
	for i, dir := range d {
		err = errors.Join(err, m.measureDeleted(ctx, dir, trash[i], recount))
	}
	return next, errors.Join(err, m.makeRoom(ctx, d, slices.Concat(trash...)), m.eraseCondemned(d))
}

// expire stamps the new volumes in a trash, and condemns those whose time is over. It returns the others, and the
// time until the next sweep.
func (m *Manager) expire(dir directory) (kept []entry, next time.Duration, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	list, err := dir.trash()
	if len(list) == 0 {
		delete(m.ticked, dir)
		return nil, never, err
	}
	if ticked, ok := m.ticked[dir]; !ok {
		m.ticked[dir] = time.Now()
	} else if time.Since(ticked) >= clockPeriod {
		err = errors.Join(err, m.tick(dir))
	}
	if next = clockPeriod; m.cfg.MinFree != nil {
		next = spacePeriod
	}
	clock := m.clock(dir)
	for _, e := range list {
		if !e.stamped {
			err = errors.Join(err, m.stamp(&e, clock))
		}
		if at, ok := m.postponed[e.place]; ok {
			e.Clock, e.Postponed = max(e.Clock, at), true
		}
		if left := e.left(m.keepDeleted(), clock); left > 0 {
			kept, next = append(kept, e), min(next, left)
			continue
		}
		m.cfg.Log.Info("erasing a volume that has expired in the trash", "path", e.Path, "deleted", e.Deleted)
		m.forgetStamp(e.place)
		err = errors.Join(err, e.condemn(e.Path))
	}
	return kept, next, err
}

// stamp starts the time of a volume that has come into the trash. On a full disk, it only adds the usage to e, if that is
// known. The caller holds m.mu.
func (m *Manager) stamp(e *entry, clock time.Duration) error {
	fresh := *e
	fresh.Clock, fresh.Deleted, fresh.stamped = clock, time.Now(), true
	if err := fresh.save(); err != nil {
		e.Bytes, e.Inodes = m.unstamped[e.place].Bytes, m.unstamped[e.place].Inodes
		return err
	}
	*e = fresh
	delete(m.unstamped, e.place)
	return nil
}

// keepDeleted returns how long the volumes in the trash stay. If the trash is turned off, those that are
// there already still get their week.
func (m *Manager) keepDeleted() time.Duration {
	if m.cfg.KeepDeleted < 0 {
		return DefaultKeepDeleted
	}
	return m.cfg.KeepDeleted
}

// measure adds the volume's size to e, and to its stamp.
func (m *Manager) measure(ctx context.Context, e *entry) error {
	usage, _ := diskusage.Of(ctx, e.Path) // what cannot be read must not keep the namespace waiting
	if ctx.Err() != nil {
		return nil
	}
	if s, err := e.dir.space(); err == nil && s.size > 0 { // a tree that is too deep to be measured counts as huge
		usage.Bytes = min(usage.Bytes, s.size-s.free)
	}
	before := e.stamp
	e.setUsage(usage)
	return m.ifTrashed(*e, func() error {
		if !e.stamped {
			m.unstamped[e.place] = diskusage.Usage{Bytes: e.Bytes, Inodes: e.Inodes}
		}
		if !e.stamped || e.Bytes == before.Bytes && e.Inodes == before.Inodes {
			return nil
		}
		return e.save()
	})
}

// ifTrashed calls a function with m.mu held, unless the volume has left the trash since the entry was read.
func (m *Manager) ifTrashed(e entry, do func() error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !exists(e.Path) || !e.entry().Deleted.Equal(e.Deleted) {
		return nil
	}
	return do()
}
