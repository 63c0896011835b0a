package restic

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"sync"
	"time"

	"skiff/internal/chans"
	"skiff/internal/files/objectstore"
)

// As in restic, a lock that has not been refreshed for staleLock is void.
const staleLock, lockRefresh = 30 * time.Minute, 5 * time.Minute

type lockFile struct {
	Time      time.Time `json:"time"`
	Exclusive bool      `json:"exclusive"`
	Hostname  string    `json:"hostname"`
	// PID is 0 in the locks of Skiff.
	PID int `json:"pid"`
}

// Locked calls do while restic cannot prune the repository or, with exclusive, use it at all.
//
// Only the leader of one cluster writes to a repository, and does one thing at a time. So any other lock of Skiff
// is that of a former leader, and is broken. In case that one still runs, the repository that do gets checks its lock
// before it removes a file, or adds a snapshot.
func (r *Repository) Locked(ctx context.Context, exclusive bool, do func(*Repository) error) error {
	l := &lock{Store: r.Store, repo: r, exclusive: exclusive}
	if err := l.refresh(ctx); err != nil {
		return err
	}
	var refresher sync.WaitGroup
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		refresher.Wait()
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		_ = r.Store.Remove(ctx, l.name) // otherwise, the next one breaks it
	}()
	if err := l.checkOthers(ctx); err != nil {
		return err
	}
	refresher.Go(func() {
		for chans.Sleep(ctx, lockRefresh) {
			if l.check(ctx) == nil {
				_ = l.refresh(ctx) // there are five more attempts
			}
		}
	})
	return do(&Repository{l, r.Secrets})
}

type lock struct {
	objectstore.Store
	repo      *Repository
	exclusive bool

	mu   sync.Mutex
	name string
}

func (l *lock) refresh(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	id, err := l.repo.write(ctx, "locks", encode(lockFile{Time: time.Now(), Exclusive: l.exclusive, Hostname: author}))
	if err != nil {
		return err
	}
	if l.name != "" {
		err = l.Store.Remove(ctx, l.name)
	}
	l.name = "locks/" + id.String()
	return err
}

func (l *lock) checkOthers(ctx context.Context) error {
	ids, err := l.repo.list(ctx, "locks")
	for i := 0; err == nil && i < len(ids); i++ {
		name := "locks/" + ids[i].String()
		var other lockFile
		switch failed := l.repo.readJSON(ctx, name, &other); {
		case name == l.name || errors.Is(failed, fs.ErrNotExist):
		case failed != nil && !errors.Is(failed, ErrDamaged):
			err = failed
		case other.PID == 0:
			err = l.Store.Remove(ctx, name)
		case (l.exclusive || other.Exclusive) && time.Since(other.Time).Abs() < staleLock:
			err = fmt.Errorf("restic on %.64q is using %s; if it no longer runs, run `restic unlock`", other.Hostname, l.URL(""))
		}
	}
	return err
}

func (l *lock) check(ctx context.Context) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if _, err := objectstore.Read(ctx, l.Store, l.name, maxSmallFile); err != nil {
		return fmt.Errorf("the lock of the repository is lost: %v", err)
	}
	return nil
}

func (l *lock) Put(ctx context.Context, name string, write func(io.Writer) error) error {
	if path.Dir(name) == "snapshots" {
		if err := l.check(ctx); err != nil {
			return err
		}
	}
	return l.Store.Put(ctx, name, write)
}

func (l *lock) Remove(ctx context.Context, name string) error {
	if err := l.check(ctx); err != nil {
		return err
	}
	return l.Store.Remove(ctx, name)
}
