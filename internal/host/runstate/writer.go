package runstate

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
	"skiff/internal/version"
)

// Writer publishes the state of this process. A nil Writer does nothing, so that a process can run
// without one. The state is only information: if it cannot be written, the Writer logs this once.
type Writer struct {
	dir  string
	lock *os.File

	mu     sync.Mutex
	state  State
	failed bool // whether a write has failed
}

// Open publishes that this process starts as server or agent. dir is the instance's run directory,
// which Open creates if needed. It returns ErrRunning if another process is running there; that
// process's state does not change.
func Open(dir string, as datadir.Role) (*Writer, error) {
	// The sockets of containers in this directory are for other users, too.
	if err := os.MkdirAll(dir, 0o711); err != nil {
		return nil, err
	}
	f, err := lock(dir)
	if err != nil {
		return nil, err
	}
	before, err := readFile(dir)
	if err != nil {
		slog.Warn("ignoring the state of the last process", "err", err)
	}
	now := time.Now()
	w := &Writer{dir: dir, lock: f, state: State{
		Phase: Starting, Role: as, PID: os.Getpid(), Version: version.Skiff, Started: now, Since: now, Before: failureOf(before, now),
	}}
	w.write()
	return w, nil
}

// failureOf returns how the process before this one has failed, nil if it has not.
func failureOf(s *State, now time.Time) *Failure {
	if s == nil || s.Phase == Stopped {
		return nil
	}
	f := &Failure{Time: s.Since, Error: s.Error, Count: 1}
	if s.Phase != Failed {
		f.Time, f.Error = now, disappeared(s.PID)
	}
	if s.Before != nil && s.Summary == (Summary{}) { // it was never ready
		f.Count += s.Before.Count
	}
	return f
}

// Step publishes that a part of the process has started, and how long that took.
func (w *Writer) Step(name string, took time.Duration) {
	w.change(func(s *State) { s.Steps = append(s.Steps, Step{name, took}) })
}

// Configured publishes State.Config and State.ConfigError.
func (w *Writer) Configured(fingerprint, rejected string) {
	w.change(func(s *State) { s.Config, s.ConfigError = fingerprint, rejected })
}

// Ready publishes that the process is ready.
func (w *Writer) Ready(what Summary) {
	w.change(func(s *State) { s.enter(Ready); s.Summary = what })
}

// Stopping publishes that the process stops as requested.
func (w *Writer) Stopping() { w.change(func(s *State) { s.enter(Stopping) }) }

// End publishes that the process exits, with an error if it failed. The Writer must not be used
// after that.
func (w *Writer) End(err error) {
	w.change(func(s *State) {
		s.enter(Stopped)
		if err != nil {
			s.enter(Failed)
			s.Error = err.Error()
		}
	})
	if w != nil {
		w.lock.Close()
	}
}

func (s *State) enter(p Phase) { s.Phase, s.Since = p, time.Now() }

func (w *Writer) change(f func(*State)) {
	if w == nil {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	f(&w.state)
	w.write()
}

func (w *Writer) write() {
	b, err := json.Marshal(w.state)
	if err == nil {
		err = atomicfile.Write(stateFile(w.dir), b, 0o644)
	}
	if err != nil && !w.failed {
		w.failed = true
		slog.Warn(fmt.Sprintf("cannot write %s, from which other commands read skiff's status", stateFile(w.dir)), "err", err)
	}
}
