package host

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Process is a process on a host.
type Process struct {
	PID int
	// Name is the name of the program without its directory.
	Name string
	// Args are its arguments, separated by spaces.
	Args string
}

// Processes returns all processes that run on the host, including the monitors of containers, but
// without those in the network namespaces of pods.
func (h *Host) Processes() []Process {
	h.t.Helper()
	pids, err := h.place.processes()
	if err != nil {
		h.t.Fatal(err)
	}
	var all []Process
	for _, pid := range pids {
		cmdline, err := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if err != nil {
			continue // it has exited
		}
		args := strings.Split(strings.TrimSuffix(string(cmdline), "\x00"), "\x00")
		all = append(all, Process{PID: pid, Name: filepath.Base(args[0]), Args: strings.Join(args[1:], " ")})
	}
	return all
}
