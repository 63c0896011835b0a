// Package process tells the box's own processes from those of its users and pods, which can have any name and any
// arguments.
//
//	if process.OfSystem("/proc/123") { … }
package process

import (
	"os"
	"path/filepath"
	"strings"
)

// OfSystem reports whether a process was started by root, outside of containers with their own process IDs. dir is
// its directory in /proc.
func OfSystem(dir string) bool {
	b, err := os.ReadFile(filepath.Join(dir, "status"))
	if err != nil {
		return false
	}
	root, here := false, true
	for line := range strings.Lines(string(b)) {
		switch fields := strings.Fields(line); {
		case len(fields) < 2:
		case fields[0] == "Uid:": // the real one; programs like passwd have the effective one of root
			root = fields[1] == "0"
		case fields[0] == "NSpid:": // its ID in each of its PID namespaces
			here = len(fields) == 2
		}
	}
	return root && here
}
