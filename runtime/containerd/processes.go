package containerd

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"skiff/internal/chans"
	"skiff/internal/host/process"
	"skiff/internal/programs"
)

// shims returns the PIDs of the shims of the daemon at address.
func shims(address string) ([]int, error) {
	return findProcesses(func(cmdline []byte) bool { return isShim(cmdline, address) })
}

// monitors returns the PIDs of the monitors of a layout's containers.
func (l Layout) monitors() ([]int, error) {
	return findProcesses(func(cmdline []byte) bool {
		args := strings.Split(string(cmdline), "\x00")
		return len(args) > 1 && filepath.Base(args[0]) == programs.Monitor && strings.HasPrefix(args[1], l.monitoredBundles()+"/")
	})
}

// findProcesses returns the PIDs of the box's own processes with a command line. Those of users can have any.
func findProcesses(match func(cmdline []byte) bool) ([]int, error) {
	procs, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	var pids []int
	for _, p := range procs {
		pid, err := strconv.Atoi(p.Name())
		if err != nil {
			continue
		}
		cmdline, err := os.ReadFile(filepath.Join("/proc", p.Name(), "cmdline"))
		if err == nil && match(cmdline) && process.OfSystem(filepath.Join("/proc", p.Name())) && alive(pid) {
			pids = append(pids, pid)
		}
	}
	return pids, nil
}

// alive reports whether a process is running. A zombie is not; only its parent can remove it.
func alive(pid int) bool {
	fields, err := statFields(fmt.Sprintf("/proc/%d/stat", pid))
	return err == nil && len(fields) > 0 && fields[0] != "Z" && fields[0] != "X"
}

// parentPIDs returns the PIDs of all processes that have children.
func parentPIDs() (map[int]bool, error) {
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		return nil, err
	}
	found := map[int]bool{}
	for _, name := range stats {
		fields, err := statFields(name)
		if err == nil && len(fields) > 1 {
			if ppid, err := strconv.Atoi(fields[1]); err == nil {
				found[ppid] = true
			}
		}
	}
	return found, nil
}

// hasVariable reports whether a process was started with an environment variable.
func hasVariable(pid int, name, value string) (bool, error) {
	environment, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	return slices.Contains(strings.Split(string(environment), "\x00"), name+"="+value), err
}

// statFields returns the fields of /proc/PID/stat, starting with the third, the state. The second
// may contain any character, including spaces and parentheses.
func statFields(name string) ([]string, error) {
	data, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	return strings.Fields(string(data[bytes.LastIndexByte(data, ')')+1:])), nil
}

// killUntilGone repeatedly kills the processes returned by list, until list returns none.
func killUntilGone(ctx context.Context, what string, list func() ([]int, error)) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	for {
		pids, err := list()
		if err != nil || len(pids) == 0 {
			return err
		}
		for _, pid := range pids {
			if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
				return fmt.Errorf("kill %s: process %d: %w", what, pid, err)
			}
		}
		if !chans.Sleep(ctx, 10*time.Millisecond) {
			return fmt.Errorf("kill %s: processes %v do not exit: %w", what, pids, ctx.Err())
		}
	}
}
