package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"skiff/internal/files/datadir"
	"skiff/internal/host/runstate"
	"skiff/internal/version"
	"skiff/server/cluster/membership"
)

// patience is how long a start can go without any progress. On a slow SD card, a step can take more
// than a minute.
const patience = 5 * time.Minute

// slow is how long a start can go without progress before the user is pointed to the log.
const slow = 15 * time.Second

// awaitReady waits until the new version is ready.
func (i *installation) awaitReady(ctx context.Context) error {
	err := i.follow(ctx)
	if err == nil {
		return nil
	}
	if now, markerErr := datadir.ReadMarker(i.path(i.DataDir)); i.marker != nil && markerErr == nil && now != nil && !now.UsableBy(i.marker) {
		return finalError{fmt.Errorf("%w. Skiff %s stays installed, because %s now uses its data format, which %s cannot read: fix the cause, or restore a backup with %s",
			err, version.Skiff, i.DataDir, i.marker.Skiff, i.marker.Skiff)}
	}
	return err
}

// follow shows the progress of the start until the process is ready. It returns an error if the
// process fails, even if the init system starts it again.
func (i *installation) follow(ctx context.Context) (err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stuck := time.AfterFunc(i.patience(), cancel)
	defer stuck.Stop()
	steps, progress := -1, time.Now()
	state, waitErr := runstate.Wait(ctx, i.runDir(), func(s *runstate.State) bool {
		if s == nil {
			err = i.notStarted(ctx)
			return err != nil
		}
		if reason := failed(s); reason != "" {
			if last := i.lastWords(); !strings.HasSuffix(last, reason) {
				reason += last
			}
			err = fmt.Errorf("skiff %s failed to start: %s", i.Role, reason)
			return true
		}
		if superseded := membership.Superseded(i.path(i.DataDir)); superseded != nil { // it would never be ready
			err = superseded
			return true
		}
		if len(s.Steps) != steps {
			steps, progress = len(s.Steps), time.Now()
			stuck.Reset(i.patience())
			i.show.Update(lastStep(s.Steps))
		} else if !progress.IsZero() && time.Since(progress) > cmp.Or(i.Slow, slow) {
			progress = time.Time{}
			i.show.Note("still waiting, and `skiff status` may know why" + i.seeLog())
		}
		return s.Phase == runstate.Ready
	})
	if err != nil {
		return err
	}
	if waitErr != nil && errors.Is(waitErr, context.Canceled) {
		return fmt.Errorf("skiff %s is not ready after %s without progress%s", i.Role, i.patience(), i.seeLog())
	}
	i.state = state
	return waitErr
}

func (i *installation) patience() time.Duration { return cmp.Or(i.Patience, patience) }

// notStarted returns an error if the service has ended without having published anything.
func (i *installation) notStarted(ctx context.Context) error {
	is, err := i.System.Status(ctx, i.service)
	if err != nil || is.Running && !is.Restarting {
		return err
	}
	// It may have published why it has failed while its status was read.
	if s, err := runstate.Read(i.runDir()); s != nil || err != nil {
		return err
	}
	return fmt.Errorf("skiff %s failed to start%s", i.Role, i.seeLog())
}

// seeLog says how to read the log, or what was in it if it will be removed with the service.
func (i *installation) seeLog() string {
	if d := i.System.Definition(i.service); len(d.Logs) == 0 {
		return "; see its log: " + d.ShowLog
	}
	return i.lastWords()
}

// lastWords returns the last line of a log that will be removed with the service, "" if the log is empty or goes
// elsewhere.
func (i *installation) lastWords() string {
	for _, log := range i.System.Definition(i.service).Logs {
		for _, path := range []string{i.path(log), filepath.Join(i.path(log), "current")} {
			b, _ := os.ReadFile(path) // only one of the paths is a file
			if text := strings.TrimSpace(string(b)); text != "" {
				return "; the last line of its log: " + text[strings.LastIndexByte(text, '\n')+1:]
			}
		}
	}
	return ""
}

// failed returns why the process, or one before it, has failed; "" if none has.
func failed(s *runstate.State) string {
	switch {
	case s.Phase == runstate.Failed:
		return s.Error
	case s.ConfigError != "":
		return s.ConfigError
	case s.Phase == runstate.Stopped:
		return "it was stopped"
	case s.Before != nil && s.Phase != runstate.Ready:
		return s.Before.Error
	}
	return ""
}

func lastStep(steps []runstate.Step) string {
	if len(steps) == 0 {
		return ""
	}
	return steps[len(steps)-1].Name
}
