package localvolume

import (
	"context"
	"errors"
	"fmt"
	"time"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/copytree"
	"skiff/internal/protocol/volumeapi"
)

const (
	// cloneTimeout is how long a copy is continued, or kept, without a further request for it. The claim
	// may have been deleted.
	cloneTimeout = 3 * time.Minute
	// cloneWait is how long a request waits for the copy.
	cloneWait = 2 * time.Second
)

// clone is a new volume to which the files of another one are copied.
type clone struct {
	source, temp string
	cancel       context.CancelFunc
	// giveUp runs abandon after cloneTimeout.
	giveUp *time.Timer
	// done is closed when the copy has ended. After that, err is set.
	done chan struct{}
	err  error
}

// awaitClone waits a moment for a copy, and publishes the volume if it is complete.
func (m *Manager) awaitClone(ctx context.Context, p place, c *clone) (volumeapi.Response, error) {
	path := p.live()
	select {
	case <-c.done:
	case <-ctx.Done():
		return volumeapi.Response{}, ctx.Err()
	case <-time.After(cloneWait):
		return volumeapi.Response{Copying: true}, nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.clones[path] != c {
		return volumeapi.Response{Copying: true}, nil // another request has ended it
	}
	delete(m.clones, path)
	c.giveUp.Stop()
	if c.err != nil {
		return volumeapi.Response{}, fmt.Errorf("copy %s: %w", c.source, c.err)
	}
	return volumeapi.Response{Path: path}, move(c.temp, path)
}

// beginClone starts to copy the request's source. The caller holds m.mu.
func (m *Manager) beginClone(p place, r volumeapi.Request) (*clone, error) {
	source, err := m.find(r.Source)
	if err != nil || !exists(source.live()) {
		return nil, volumeapi.Errorf(volumeapi.StatusRefused, "the node has no volume %s to copy", r.Source)
	}
	// No pod could be stopped for what a copy takes.
	if disk, err := p.dir.space(); m.isHeld(source.live()) || err == nil && m.evictsFor(disk) {
		return nil, fmt.Errorf("%s is not copied while the disk is full, or while it exceeds its PVC's size after filling the disk", r.Source)
	}
	files, err := m.files(source)
	if err != nil {
		return nil, err
	}
	dir, release, err := m.HoldFiles(files)
	if err != nil {
		return nil, err
	}
	if err := m.create(p, r); err != nil {
		release()
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	path, c := p.live(), &clone{source: files, temp: p.unfinished(), cancel: cancel, done: make(chan struct{})}
	c.giveUp = time.AfterFunc(cloneTimeout, func() { m.abandon(p, c) })
	m.clones[path] = c
	go func() {
		defer close(c.done)
		defer release()
		if c.err = copytree.Copy(ctx, dir, c.temp); c.err != nil {
			m.cfg.Log.Debug("cannot copy volume", "volume", c.source, "err", c.err)
			_ = erase(c.temp, nil) // the next attempt removes what is left
		}
	}()
	return c, nil
}

// abandon stops a copy that nobody has asked for any more, and removes it.
func (m *Manager) abandon(p place, c *clone) {
	path := p.live()
	c.cancel()
	<-c.done
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.clones[path] != c {
		return
	}
	delete(m.clones, path)
	if err := errors.Join(erase(c.temp, nil), atomicfile.Remove(p.recordFile())); err != nil {
		m.cfg.Log.Warn("cannot remove an incomplete copy of a volume", "path", c.temp, "err", err)
	}
}

// Close stops all copies. They start again when they are requested after a restart.
func (m *Manager) Close() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, c := range m.clones {
		c.giveUp.Stop()
		c.cancel()
		<-c.done
	}
	clear(m.clones)
}
