package containerd

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// terminateTimeout is the time that containers have to exit, as with `docker stop`.
const terminateTimeout = 10 * time.Second

// Terminate sends SIGTERM to the main processes of the containers that Purge would kill, so that databases can close
// their files, and waits for them, for at most 10 s. It reports whether there were any.
func Terminate(ctx context.Context, c PurgeConfig) bool {
	all, _ := processesIn(c.cgroups) // Purge reports errors
	main := slices.DeleteFunc(slices.Clone(all), func(pid int) bool {
		fields, err := statFields(fmt.Sprintf("/proc/%d/stat", pid))
		if err != nil || len(fields) < 2 {
			return true
		}
		parent, _ := strconv.Atoi(fields[1])
		return slices.Contains(all, parent)
	})
	for _, pid := range main {
		_ = syscall.Kill(pid, syscall.SIGTERM) // it may have exited
	}
	ctx, cancel := context.WithTimeout(ctx, terminateTimeout)
	defer cancel()
	for ctx.Err() == nil && slices.ContainsFunc(main, alive) {
		time.Sleep(20 * time.Millisecond)
	}
	return len(main) > 0
}

// Running returns the IDs of the containers that Terminate would stop, by the UIDs of their pods.
func Running(c PurgeConfig) map[string][]string {
	pods := map[string][]string{}
	dirs, _ := c.cgroups() // Purge reports errors
	for _, dir := range dirs {
		uid, ok := strings.CutPrefix(filepath.Base(filepath.Dir(dir)), "pod")
		pids, _ := processesIn(func() ([]string, error) { return []string{dir}, nil })
		if id := filepath.Base(dir); ok && len(pids) > 0 && !slices.Contains(pods[uid], id) {
			pods[uid] = append(pods[uid], id)
		}
	}
	return pods
}
