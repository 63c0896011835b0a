package monitor

import (
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"
)

// The files in the directory of a process.
const (
	stateFile  = "state"
	socketFile = "monitor.sock"
	// PIDFile is the file to which the runtime must write the PID of the process.
	PIDFile = "pid"
)

// The requests to a monitor.
const (
	requestAbort       = 'a'
	requestCloseStdin  = 'c'
	requestKeepConsole = 'k'
)

type phase int32

const (
	starting phase = iota
	running
	exited
	failed
)

// state is the struct of the same name in monitor.c.
type state struct {
	Phase      phase
	RuntimePID int32
	PID        int32
	Code       int32
	ExitTime   int64
	_          [2]int32
}

func readState(dir string) (state, error) {
	var s state
	data, err := os.ReadFile(filepath.Join(dir, stateFile))
	if err == nil {
		_, err = binary.Decode(data, binary.NativeEndian, &s)
	}
	return s, err
}

// UnknownCode is the exit code of a process whose real one was lost, as in containerd.
const UnknownCode = 255

// Exit says how a process has ended.
type Exit struct {
	// Code is the exit code, or 128 plus the number of the signal that killed the process.
	Code int
	Time time.Time
}

func (s state) exit() Exit { return Exit{int(s.Code), time.Unix(0, s.ExitTime)} }

// failure returns why the runtime has failed.
func (s state) failure() error {
	if s.Code < 0 {
		return fmt.Errorf("run the runtime: %w", syscall.Errno(-s.Code))
	}
	return fmt.Errorf("the runtime exited with code %d", s.Code)
}
