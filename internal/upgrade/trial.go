package upgrade

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/files/datadir"
	"skiff/internal/host/runstate"
)

const (
	// maxStarts is how often a trial begins. It is repeated after a power cut, but the candidate may be
	// what takes the box down.
	maxStarts = 3
	// stopTimeout is longer than the 10 s that a server or an agent may take to stop.
	stopTimeout = 12 * time.Second
)

// errStopped ends a trial without a result, because somebody has stopped the member.
var errStopped = errors.New("stopped")

// Resume continues an upgrade at the start of the process, before that uses its directories. If a trial is
// due, Resume calls watching with the candidate's version, and runs the candidate as a child. If the cluster
// accepts it, this process becomes the new executable, and Resume does not return. If it fails, or there is
// nothing to do, the caller starts the server or agent, unless stopped is set or there is an error.
func (m *Member) Resume(ctx context.Context, watching func(version string)) (stopped bool, err error) {
	if m.OnTrial() || !exists(m.recordPath()) {
		return false, nil
	}
	lock := m.lock()
	if lock == nil {
		return false, nil // the start fails, and says which process is in the way
	}
	defer lock.Close()
	r := m.readRecord()
	if r.Phase == "" { // the upgrade has ended, or its preparation was interrupted
		if err := m.discard(); err != nil {
			slog.Warn("cannot remove the files of the last upgrade", "err", err)
		}
	}
	if r.Phase != Trying || !exists(m.candidate) {
		return false, nil
	}
	watching(r.To)
	switch err = m.try(ctx, r); {
	case errors.Is(err, errStopped) || ctx.Err() != nil:
		return true, nil
	case err == nil:
		slog.Info("the cluster has accepted the new version, restarting it", "version", r.To)
		return false, m.exec()
	}
	if datadir.Reclaim(m.cfg.DataDir, datadir.Own()) == nil || !m.isMarkedNewer() {
		m.fail(r, err)
		return false, nil
	}
	slog.Error("the new version has failed, but stays, because this one cannot read the data directory any more: fix the cause, or restore a backup with this version",
		"version", m.cfg.Version, "to", r.To, "err", err)
	if err := m.replaceProgram(); err != nil {
		return false, err
	}
	return false, m.exec()
}

func (m *Member) isMarkedNewer() bool {
	_, newer := errors.AsType[*datadir.NewerError](datadir.CheckUsable(m.cfg.DataDir, m.cfg.Role))
	return newer
}

// lock keeps other processes from resuming, too. It returns nil if one has, or uses the data directory. The
// directory's own lock must stay free for the candidate.
func (m *Member) lock() *os.File {
	dir, err := os.Open(m.cfg.DataDir)
	if err != nil {
		return nil
	}
	if owner, _ := datadir.OwnerOf(m.cfg.DataDir); owner != nil || unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
		dir.Close()
		return nil
	}
	return dir
}

// try runs the candidate until it exits, and returns nil if it was accepted by then.
func (m *Member) try(ctx context.Context, r record) error {
	if r.Starts++; r.Starts > maxStarts {
		return fmt.Errorf("the box or the service was restarted %d times while the new version was being tried", maxStarts)
	}
	file, err := os.Stat(m.candidate)
	if err == nil {
		err = m.writeRecord(r)
	}
	if err != nil {
		return err
	}
	slog.Info("trying another version", "version", r.To, "timeout", r.Timeout)
	accepted := func() bool { return isFile(m.program, file) }
	running, stop := context.WithCancel(ctx)
	defer stop()
	defer time.AfterFunc(r.Timeout, func() {
		// An accepted server may have to wait until the others can do without it.
		if !accepted() {
			stop()
		}
	}).Stop()
	ended, err := m.runCandidate(running)
	switch {
	case accepted():
		return nil
	case running.Err() != nil:
		return fmt.Errorf("the new version did not become Ready within %s", r.Timeout)
	case ended == nil:
		return fmt.Errorf("the new version failed to start: %w", err)
	}
	return m.exitReason(ended)
}

// runCandidate runs the candidate with the arguments of this process until it exits or ctx ends.
func (m *Member) runCandidate(ctx context.Context) (ended *os.ProcessState, err error) {
	runtime.LockOSThread() // Pdeathsig is sent when the thread ends
	defer runtime.UnlockOSThread()
	err = retryBusy(func() error {
		cmd := exec.CommandContext(ctx, m.candidate)
		cmd.Args, cmd.Env, cmd.Stdout, cmd.Stderr = m.cfg.Args, m.candidateEnv(), os.Stdout, os.Stderr
		// In its own session, it does not get Ctrl-C in addition to this process's signal.
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL}
		cmd.Cancel, cmd.WaitDelay = func() error { return cmd.Process.Signal(syscall.SIGTERM) }, stopTimeout
		err := cmd.Run()
		ended = cmd.ProcessState
		return err
	})
	return ended, err
}

// candidateEnv returns the environment without systemd's variables, which are for the main process.
func (m *Member) candidateEnv() []string {
	return slices.DeleteFunc(slices.Clone(m.cfg.Env), func(v string) bool {
		return strings.HasPrefix(v, "NOTIFY_SOCKET=") || strings.HasPrefix(v, "WATCHDOG_")
	})
}

// exitReason returns why the candidate has exited, in its own words if it has published any.
func (m *Member) exitReason(ended *os.ProcessState) error {
	s, _ := runstate.Read(m.cfg.RunDir) // without it, there is the exit code
	switch {
	case s == nil || s.PID != ended.Pid():
		return fmt.Errorf("the new version exited before it was Ready: %s; the log on the box says more", ended)
	case s.Phase == runstate.Stopped: // by `skiff uninstall`, for example
		return errStopped
	}
	return fmt.Errorf("the new version exited (%s): %s", ended, s.Error)
}

// Restart continues the upgrade after the server or agent has stopped. It starts the executable again in this
// process, so that neither an init system nor a shell notices. A process on trial returns instead, and must
// exit.
func (m *Member) Restart() error {
	if m.OnTrial() {
		return nil
	}
	return m.exec()
}

// exec only returns if it fails.
func (m *Member) exec() error {
	return fmt.Errorf("restart %s: %w", m.program, syscall.Exec(m.program, m.cfg.Args, m.cfg.Env))
}
