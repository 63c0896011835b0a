package tasks

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/core/runtime"
	"github.com/containerd/errdefs"

	"skiff/internal/chans"
	"skiff/runtime/monitor"
)

const (
	// startFailure is the exit code of a process that has not started, as in CRI.
	startFailure = 128
	// abortTimeout is how long a start that was given up may take to end.
	abortTimeout = 5 * time.Second
	// logInterval is how often the log of a slow runc is read.
	logInterval = 250 * time.Millisecond
)

var errFinished = fmt.Errorf("process already finished: %w", errdefs.ErrNotFound)

// process is the first process of a container, or one that was added to it.
//
//	created ── launch ──► starting ── close(started) ──► running ── close(exited) ──► stopped
type process struct {
	id, dir string
	stdio   *stdio

	// mu is held by launch, so that only one monitor is started.
	mu      sync.Mutex
	monitor *monitor.Process

	// started is closed when the start has ended, after pid or startErr was set.
	started  chan struct{}
	pid      int
	startErr error
	// exited is closed after exit was set.
	exited chan struct{}
	exit   runtime.Exit
}

// lifecycle is what differs between the kinds of processes.
type lifecycle interface {
	// undoStart removes what a failed start has left.
	undoStart()
	// beforeExit is called before an exit becomes visible.
	beforeExit(runtime.Exit)
}

func newProcess(id, dir string, s *stdio) *process {
	return &process{id: id, dir: dir, stdio: s, started: make(chan struct{}), exited: make(chan struct{})}
}

// start runs a command of runc, run or exec, and waits until the process runs.
func (p *process) start(ctx context.Context, r *Runtime, l lifecycle, command string, args ...string) error {
	flags := []string{"--log", filepath.Join(p.dir, runcLog), command, "--detach", "--pid-file", filepath.Join(p.dir, monitor.PIDFile)}
	if p.stdio.Terminal {
		flags = append(flags, "--console-socket", monitor.ConsoleSocketFile) // the absolute path is too long
	}
	if err := p.launch(ctx, monitor.Command{Monitor: r.cfg.Monitor, Dir: p.dir, Args: r.runcArgs(append(flags, args...)...), Env: runcEnv()}, l); err != nil {
		return err
	}
	if !p.awaitStart(ctx) {
		return fmt.Errorf("wait for the OCI runtime: %w", ctx.Err())
	}
	if p.startErr == nil {
		return nil
	}
	err := runcError(command, p.log(), p.startErr)
	if isFull(p.dir) { // then runc cannot write its log either
		return fmt.Errorf("%s: %w: %w", r.cfg.Dir, syscall.ENOSPC, err)
	}
	return err
}

func (p *process) log() []byte {
	log, _ := os.ReadFile(filepath.Join(p.dir, runcLog)) // there is none if runc has not run
	return log
}

func (p *process) launch(ctx context.Context, c monitor.Command, l lifecycle) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.monitor != nil || chans.IsClosed(p.started) {
		return fmt.Errorf("process %s was started before: %w", p.id, errdefs.ErrFailedPrecondition)
	}
	closeFiles, err := p.stdio.open(ctx, &c)
	defer closeFiles()
	if err == nil {
		p.monitor, err = monitor.Start(c)
	}
	if err != nil {
		p.fail(err)
		return err
	}
	go p.watch(l)
	return nil
}

// awaitStart reports whether the start has ended in time. If not, it aborts the start.
//
// A runc that has failed cleans up, logs its error, and repeats it on the standard error of the process. CRI reads that of an exec only
// after the start, so runc would wait forever to write a long one. It is killed, since the log has all that it has to say.
func (p *process) awaitStart(ctx context.Context) bool {
	tick := time.NewTicker(logInterval)
	defer tick.Stop()
	for ctx.Err() == nil {
		select {
		case <-p.started:
			return true
		case <-tick.C:
			if len(lastError(p.log())) > maxMessage {
				p.monitor.Abort()
			}
		case <-ctx.Done():
		}
	}
	p.monitor.Abort()
	select {
	case <-p.exited:
	case <-time.After(abortTimeout):
	}
	return false
}

// watch follows the process until it exits.
func (p *process) watch(l lifecycle) {
	defer p.monitor.Close()
	pid, err := p.monitor.WaitStarted()
	if err == nil {
		err = p.stdio.connectTerminal(p.monitor)
	}
	if err != nil {
		_ = p.monitor.Signal(syscall.SIGKILL) // it only runs if the terminal has failed
		l.undoStart()
		p.fail(err)
		return
	}
	p.stdio.connectInput(p.monitor.CloseStdin)
	p.pid = pid
	close(p.started)
	exit := p.monitor.Wait()
	p.exit = runtime.Exit{Pid: uint32(pid), Status: uint32(exit.Code), Timestamp: exit.Time}
	p.stdio.finish()
	l.beforeExit(p.exit)
	close(p.exited)
}

// fail ends a process that has not started.
func (p *process) fail(err error) {
	p.stdio.close()
	p.startErr, p.exit = err, runtime.Exit{Status: startFailure, Timestamp: time.Now()}
	close(p.exited)
	close(p.started)
}

// abandon ends the process if nobody has tried to start it.
func (p *process) abandon() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.monitor == nil && !chans.IsClosed(p.started) {
		p.fail(errFinished)
	}
}

// end waits for a process that is about to be deleted.
func (p *process) end(ctx context.Context) (*runtime.Exit, error) {
	p.abandon()
	if chans.IsClosed(p.started) && !chans.IsClosed(p.exited) {
		return nil, fmt.Errorf("process %s is running: %w", p.id, errdefs.ErrFailedPrecondition)
	}
	return p.Wait(ctx)
}

// ID implements runtime.Process.
func (p *process) ID() string { return p.id }

// State implements runtime.Process.
func (p *process) State(context.Context) (runtime.State, error) {
	s := runtime.State{Status: runtime.CreatedStatus, Stdin: p.stdio.Stdin, Stdout: p.stdio.Stdout, Stderr: p.stdio.Stderr, Terminal: p.stdio.Terminal}
	if started := chans.IsClosed(p.started); chans.IsClosed(p.exited) {
		s.Status, s.Pid, s.ExitStatus, s.ExitedAt = runtime.StoppedStatus, p.exit.Pid, p.exit.Status, p.exit.Timestamp
	} else if started {
		s.Status, s.Pid = runtime.RunningStatus, uint32(p.pid)
	}
	return s, nil
}

// Wait implements runtime.Process.
func (p *process) Wait(ctx context.Context) (*runtime.Exit, error) {
	select {
	case <-p.exited:
		return new(p.exit), nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// currentMonitor returns nil before the start.
func (p *process) currentMonitor() *monitor.Process {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.monitor
}

// Kill implements runtime.Process. It only sends the signal to this process.
func (p *process) Kill(_ context.Context, signal uint32, _ bool) error {
	m := p.currentMonitor()
	switch {
	case chans.IsClosed(p.exited):
		return errFinished
	case m != nil && !chans.IsClosed(p.started) && syscall.Signal(signal) == syscall.SIGKILL:
		m.Abort()
		return nil
	case !chans.IsClosed(p.started):
		return fmt.Errorf("process %s has not started: %w", p.id, errdefs.ErrFailedPrecondition)
	}
	err := m.Signal(syscall.Signal(signal))
	if errors.Is(err, os.ErrProcessDone) {
		return errFinished
	}
	return err
}

// ResizePty implements runtime.Process.
func (p *process) ResizePty(_ context.Context, size runtime.ConsoleSize) error {
	return p.stdio.resize(size)
}

// CloseIO implements runtime.Process.
func (p *process) CloseIO(context.Context) error {
	// Containers that an earlier version has started read the FIFO themselves.
	if m := p.currentMonitor(); !p.stdio.endInput() && m != nil {
		m.CloseStdin()
	}
	return nil
}
