package initsystem

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
)

// runit runs the services that a directory links to. Their supervisors are controlled by files, as
// runsv(8) describes. Its tool sv(8) does the same.
type runit struct {
	// services is the directory for the definitions of services, and scanned the one that links to
	// those that run.
	services, scanned string
}

func (runit) Name() string { return "runit" }

func (r runit) dir(s Service) string { return filepath.Join(r.services, s.Name()) }

func (r runit) link(s Service) string { return filepath.Join(r.scanned, s.Name()) }

// down is a file with which a supervisor does not start the service by itself.
func (r runit) down(s Service) string { return filepath.Join(r.dir(s), "down") }

// state is the file in which a supervisor keeps the state of the service, as a text.
func (r runit) state(s Service) string { return filepath.Join(r.dir(s), "supervise/stat") }

func (r runit) Definition(s Service) Definition {
	log := filepath.Join("/var/log", s.Name())
	return Definition{
		Files: []File{
			s.file("runit/run", filepath.Join(r.dir(s), "run"), 0o755),
			s.file("runit/log", filepath.Join(r.dir(s), "log/run"), 0o755),
		},
		Logs:         []string{log},
		StartCommand: "sv start " + s.Name(), StopCommand: "sv stop " + s.Name(), ShowLog: "cat " + log + "/current",
	}
}

// Reload does nothing, because runit reads a script when it runs it.
func (runit) Reload(context.Context, Service) error { return nil }

func (r runit) SetEnabled(ctx context.Context, s Service, enabled bool) error {
	is, err := r.Status(ctx, s)
	if err != nil {
		return err
	}
	switch {
	case enabled:
		if err := r.supervise(ctx, s); err != nil {
			return err
		}
		return atomicfile.Remove(r.down(s))
	case is.Running:
		return os.WriteFile(r.down(s), nil, 0o644)
	default:
		return r.forget(ctx, s)
	}
}

func (r runit) Start(ctx context.Context, s Service) error {
	if err := r.supervise(ctx, s); err != nil {
		return err
	}
	if err := r.control(s, "u"); err != nil {
		return err
	}
	// The supervisor reads the command later.
	return await(ctx, "start the runit service "+s.Name(), func() (bool, error) {
		is, err := r.Status(ctx, s)
		return is.Running, err
	})
}

func (r runit) Stop(ctx context.Context, s Service) error {
	if err := r.control(s, "d"); err != nil {
		return ignoreUnsupervised(err)
	}
	return await(ctx, "stop the runit service "+s.Name(), func() (bool, error) {
		is, err := r.Status(ctx, s)
		return !is.Running, err
	})
}

func (r runit) Status(_ context.Context, s Service) (Status, error) {
	if !exists(r.link(s)) || r.control(s, "") != nil {
		return Status{}, nil
	}
	state, err := os.ReadFile(r.state(s))
	if errors.Is(err, fs.ErrNotExist) {
		return Status{}, nil // runsv is starting
	}
	if err != nil {
		return Status{}, fmt.Errorf("read the state of the runit service %s: %w", s.Name(), err)
	}
	return Status{Enabled: !exists(r.down(s)), Running: !strings.HasPrefix(string(state), "down")}, nil
}

// supervise makes runit supervise the service, without starting it. It looks for new services every
// five seconds.
func (r runit) supervise(ctx context.Context, s Service) error {
	if r.control(s, "") != nil {
		if err := os.WriteFile(r.down(s), nil, 0o644); err != nil {
			return err
		}
		if err := os.Symlink(r.dir(s), r.link(s)); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return await(ctx, "wait until runit supervises "+s.Name(), func() (bool, error) {
		err := r.control(s, "")
		return err == nil && exists(r.state(s)), ignoreUnsupervised(err)
	})
}

// forget ends the supervision of a stopped service, and removes the files of its supervisor.
func (r runit) forget(ctx context.Context, s Service) error {
	if err := atomicfile.Remove(r.link(s)); err != nil {
		return err
	}
	err := r.control(s, "x")
	if err == nil {
		err = await(ctx, "wait until runit has forgotten "+s.Name(), func() (bool, error) {
			return errors.Is(r.control(s, ""), errUnsupervised), nil
		})
	}
	return errors.Join(ignoreUnsupervised(err), atomicfile.Remove(r.down(s)),
		os.RemoveAll(filepath.Join(r.dir(s), "supervise")), os.RemoveAll(filepath.Join(r.dir(s), "log/supervise")))
}

// errUnsupervised is returned if runit does not supervise a service.
var errUnsupervised = errors.New("not supervised")

func ignoreUnsupervised(err error) error {
	if errors.Is(err, errUnsupervised) {
		return nil
	}
	return err
}

// control sends commands to the supervisor of a service, one per character.
func (r runit) control(s Service, commands string) error {
	f, err := os.OpenFile(filepath.Join(r.dir(s), "supervise/control"), os.O_WRONLY|unix.O_NONBLOCK, 0)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENXIO) { // nobody reads the pipe
		return errUnsupervised
	}
	if err != nil {
		return err
	}
	_, err = f.WriteString(commands)
	return errors.Join(err, f.Close())
}

// await calls done until it returns true or an error, or ctx ends.
func await(ctx context.Context, what string, done func() (bool, error)) error {
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for {
		if ok, err := done(); ok || err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%s: %w", what, ctx.Err())
		case <-tick.C:
		}
	}
}
