package initsystem

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path"
	"slices"
	"strings"
	"syscall"
	"time"

	"skiff/internal/chans"
	"skiff/internal/files/datadir"
)

// background runs the service as a process that nothing supervises, for boxes and containers
// without a known init system.
type background struct {
	// started is the process that this one has started, until it has exited.
	started *os.Process
	exited  chan struct{}
}

func (*background) Name() string { return "no init system" }

func logFile(s Service) string { return path.Join("/var/log", s.Name()+".log") }

func (*background) Definition(s Service) Definition {
	start := fmt.Sprintf("%s %s >>%s 2>&1 &", s.Program, s.Role, logFile(s))
	return Definition{Logs: []string{logFile(s)}, ShowLog: "cat " + logFile(s), StartCommand: start, AtBoot: start}
}

func (*background) Reload(context.Context, Service) error { return nil }

// SetEnabled does nothing: Definition says how the user can start the service at boot.
func (*background) SetEnabled(context.Context, Service, bool) error { return nil }

func (b *background) Start(ctx context.Context, s Service) error {
	if is, err := b.Status(ctx, s); err != nil || is.Running {
		return err
	}
	if err := os.MkdirAll(path.Dir(logFile(s)), 0o755); err != nil {
		return err
	}
	// On Ubuntu, the user of the syslog daemon can create links in this directory.
	log, err := os.OpenFile(logFile(s), os.O_CREATE|os.O_APPEND|os.O_WRONLY|syscall.O_NOFOLLOW, 0o640)
	if err != nil {
		return err
	}
	defer log.Close()
	cmd := exec.Command(s.Program, string(s.Role)) // outlives ctx
	cmd.Dir, cmd.Stdout, cmd.Stderr = "/", log, log
	// Skiff's variables are in its configuration file by now, where users can change them.
	cmd.Env = slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "SKIFF_") })
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		return err
	}
	b.started, b.exited = cmd.Process, make(chan struct{})
	go func() {
		_ = cmd.Wait() // the process publishes its state
		close(b.exited)
	}()
	return nil
}

// stopTimeout is longer than the 10 s that a server or an agent may take.
const stopTimeout = 20 * time.Second

func (b *background) Stop(ctx context.Context, s Service) error {
	ctx, cancel := context.WithTimeout(ctx, stopTimeout)
	defer cancel()
	if b.runs() { // maybe too short to own the data directory
		if err := b.started.Signal(syscall.SIGTERM); err != nil && !errors.Is(err, os.ErrProcessDone) {
			return err
		}
		select {
		case <-b.exited:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("stop process %d: %w", b.started.Pid, ctx.Err())
		}
	}
	owner, err := datadir.OwnerOf(s.DataDir)
	if err != nil || owner == nil {
		return err
	}
	return owner.Stop(ctx)
}

func (b *background) Status(_ context.Context, s Service) (Status, error) {
	if b.runs() {
		return Status{Running: true}, nil
	}
	owner, err := datadir.OwnerOf(s.DataDir)
	return Status{Running: owner != nil && owner.Role == s.Role}, err
}

// runs reports whether the process that this one has started has not exited yet.
func (b *background) runs() bool {
	if b.started == nil {
		return false
	}
	return !chans.IsClosed(b.exited)
}
