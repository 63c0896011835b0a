package install

import (
	"context"
	"errors"
	"fmt"
	"time"

	"skiff/internal/chans"
	"skiff/internal/files/datadir"
	"skiff/internal/host/initsystem"
	"skiff/internal/host/runstate"
)

// register writes the files of the service, and tells the init system about them. Files that the
// user has changed since the last installation stay.
func (i *installation) register(ctx context.Context) error {
	for _, f := range i.files {
		if i.before.changedByUser(f.Path) {
			i.show.Note(f.Path + " stays as it is, because it was changed since the last installation")
			continue
		}
		original, err := readOriginal(i.path(f.Path))
		if err != nil {
			return err
		}
		i.replaced = append(i.replaced, replaced{i.path(f.Path), original})
		if err := writeFile(i.path(f.Path), f.Content, f.Mode); err != nil {
			return err
		}
	}
	if err := i.System.Reload(ctx, i.service); err != nil {
		return err
	}
	return i.System.SetEnabled(ctx, i.service, !i.NoEnable)
}

// replaced is a file of the service that was written, and what was there before.
type replaced struct {
	path     string
	original *Original
}

func (i *installation) restoreService(ctx context.Context) error {
	errs := []error{i.System.SetEnabled(ctx, i.service, i.was.Enabled)}
	for _, r := range i.replaced {
		errs = append(errs, r.original.restore(r.path))
	}
	return errors.Join(append(errs, i.System.Reload(ctx, i.service))...)
}

// stop stops the running version, and waits until it has released the data directory.
func (i *installation) stop(ctx context.Context) error {
	return stopService(ctx, i.System, i.service, i.path(i.DataDir))
}

// stopTimeout is longer than the 10 s that a server or an agent may take.
const stopTimeout = 20 * time.Second

func stopService(ctx context.Context, system initsystem.System, s initsystem.Service, dataDir string) error {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if err := system.Stop(ctx, s); err != nil {
		return err
	}
	for {
		owner, err := datadir.OwnerOf(dataDir)
		if err != nil || owner == nil {
			return err
		}
		if !chans.Sleep(ctx, 10*time.Millisecond) {
			return fmt.Errorf("%s did not stop: %w", owner, ctx.Err())
		}
	}
}

// startAgain starts the version that ran before.
func (i *installation) startAgain(ctx context.Context) error { return i.System.Start(ctx, i.service) }

// start starts the new version.
func (i *installation) start(ctx context.Context) error {
	if i.was.Running && !i.restarts() {
		return nil
	}
	if err := runstate.Reset(i.runDir()); err != nil {
		return err
	}
	i.started = true
	return i.System.Start(ctx, i.service)
}

// stopNew stops the new version, and removes what it has created in an unused data directory. A process
// that did not have to be replaced keeps running.
func (i *installation) stopNew(ctx context.Context) error {
	if !i.started {
		return nil
	}
	if err := i.stop(ctx); err != nil {
		return err
	}
	if i.marker != nil {
		return datadir.Reclaim(i.path(i.DataDir), i.marker)
	}
	return i.UndoStart(ctx)
}
