package runstate

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"skiff/internal/files/atomicfile"
	"skiff/internal/files/datadir"
)

// Phase is where a process is in its life.
type Phase string

// The phases, in their order. A process that fails goes from any of them to Failed.
const (
	Starting Phase = "starting"
	Ready    Phase = "ready"
	Stopping Phase = "stopping"
	// Stopped is a process that has exited as requested.
	Stopped Phase = "stopped"
	// Failed is a process that has exited with an error, or was killed.
	Failed Phase = "failed"
)

// State describes the last process that ran as server or agent of a data directory since the box
// has booted.
type State struct {
	Phase Phase        `json:"phase"`
	Role  datadir.Role `json:"role"`
	// PID is the process's ID, and Version its version of Skiff.
	PID     int    `json:"pid"`
	Version string `json:"version"`
	// Started is when the process started, and Since when its phase began.
	Started time.Time `json:"started"`
	Since   time.Time `json:"since"`
	// Config is the fingerprint of the configuration file in use, "" if it is unknown. If that is an earlier one,
	// ConfigError says why the present one does not start.
	Config      string `json:"config,omitempty"`
	ConfigError string `json:"configError,omitempty"`
	// Steps are the parts that have started, in that order.
	Steps []Step `json:"steps,omitempty"`
	// Summary describes the process from Ready on.
	Summary
	// Error is the reason of a failure; see Failed. It can have several lines.
	Error string `json:"error,omitempty"`
	// Before is the failure of the process before this one, nil if that was stopped as requested. An
	// init system restarts a process that has failed, so Before may tell why it is starting.
	Before *Failure `json:"before,omitempty"`
}

// Step is a part of the start.
type Step struct {
	Name string `json:"name"`
	// Took is how long the part took to start.
	Took time.Duration `json:"took"`
}

// Summary describes a process that is ready. It has no secrets.
type Summary struct {
	// URL is the URL of the server's API, or of the server that the agent belongs to.
	URL string `json:"url,omitempty"`
	// Dashboard is the URL of the server's dashboard, "" if it has none.
	Dashboard string `json:"dashboard,omitempty"`
	// Node is the name of the process's node, "" if it has none.
	Node string `json:"node,omitempty"`
	// Kubeconfig is the file with the administrator's credentials, "" if none was written.
	Kubeconfig string `json:"kubeconfig,omitempty"`
	// Witness is set for a server that only votes.
	Witness bool `json:"witness,omitempty"`
	// ServerDown is set for an agent that got ready while no server answered.
	ServerDown bool `json:"serverDown,omitempty"`
}

// Failure is the end of a process that failed.
type Failure struct {
	// Time is when it failed; if the process was killed, when the next one noticed.
	Time  time.Time `json:"time"`
	Error string    `json:"error"`
	// Count is how many processes in a row have failed before they were ready.
	Count int `json:"count"`
}

// Running reports whether the process has not exited yet.
func (s *State) Running() bool { return s.Phase != Stopped && s.Phase != Failed }

func stateFile(dir string) string { return filepath.Join(dir, "state.json") }

// Read returns the state in an instance's run directory, nil if no process has run there since the
// box has booted. A process that has disappeared without a message is reported as Failed.
func Read(dir string) (*State, error) {
	s, err := readFile(dir)
	if s == nil || err != nil || !s.Running() {
		return s, err
	}
	running, err := locked(dir)
	if errors.Is(err, fs.ErrPermission) { // only root may see the lock
		running, err = unix.Kill(s.PID, 0) != unix.ESRCH, nil
	}
	if err != nil || running {
		return s, err
	}
	// The process may have written its last state after the file was read.
	if s, err = readFile(dir); s != nil && s.Running() {
		s.Phase, s.Since, s.Error = Failed, time.Time{}, disappeared(s.PID)
	}
	return s, err
}

// Reset removes the state of a process that has exited, so that the next one is not mistaken for it,
// and does not report its failure.
func Reset(dir string) error {
	return atomicfile.Remove(stateFile(dir))
}

// FirstSinceBoot reports whether the next process is the first since the box has booted. One that has failed
// before it was ready does not count.
func FirstSinceBoot(dir string) bool {
	if s, _ := Read(dir); s != nil {
		return s.Phase == Failed && s.URL == ""
	}
	_, err := os.Stat(lockFile(dir)) // it outlasts Reset
	return errors.Is(err, fs.ErrNotExist)
}

func disappeared(pid int) string {
	return fmt.Sprintf("process %d was killed or crashed; its log, or the kernel's if memory was short, says why", pid)
}

func readFile(dir string) (*State, error) {
	b, err := os.ReadFile(stateFile(dir))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("read the state of skiff: %w", err)
	}
	var s State
	if err := json.Unmarshal(b, &s); err != nil {
		return nil, fmt.Errorf("read the state of skiff: %s: %w", stateFile(dir), err)
	}
	return &s, nil
}
