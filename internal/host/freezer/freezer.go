// Package freezer pauses and kills the processes in a cgroup and below it, with cgroup v2 or the freezer of v1.
package freezer

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"skiff/internal/chans"
)

// Cgroup is the directory of a cgroup.
type Cgroup string

func (c Cgroup) write(file, value string) error {
	f, err := os.OpenFile(filepath.Join(string(c), file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

func (c Cgroup) read(file string) string {
	text, _ := os.ReadFile(filepath.Join(string(c), file)) // it has been removed
	return string(text)
}

func (c Cgroup) set(v2, v1 string) error {
	err := c.write("cgroup.freeze", v2)
	if errors.Is(err, fs.ErrNotExist) {
		return c.write("freezer.state", v1)
	}
	return err
}

// Exists reports whether the cgroup does.
func (c Cgroup) Exists() bool {
	_, err := os.Stat(string(c))
	return err == nil
}

// Freeze returns when no process runs any more. Those that enter the cgroup later stop as well. Call Thaw after an error, too.
func (c Cgroup) Freeze(ctx context.Context) error {
	for {
		if err := c.set("1", "FROZEN"); err != nil {
			return err
		}
		if strings.Contains(c.read("cgroup.events"), "frozen 1") || c.read("freezer.state") == "FROZEN\n" {
			return nil
		}
		if !chans.Sleep(ctx, time.Millisecond) {
			return context.Cause(ctx)
		}
	}
}

// Thaw lets the processes run again, if the cgroup still exists.
func (c Cgroup) Thaw() { _ = c.set("0", "THAWED") }

// Kill sends SIGKILL to all processes, and reports whether there were any. With v1, frozen ones end when they are thawed.
func (c Cgroup) Kill() (found bool) {
	for field := range strings.FieldsSeq(c.read("cgroup.procs")) {
		if pid, _ := strconv.Atoi(field); pid > 0 {
			_ = syscall.Kill(pid, syscall.SIGKILL) // it has ended
			found = true
		}
	}
	entries, _ := os.ReadDir(string(c))
	for _, e := range entries {
		found = e.IsDir() && Cgroup(filepath.Join(string(c), e.Name())).Kill() || found
	}
	return found
}

// KillIfFrozenV1 kills and thaws a cgroup of v1 that is frozen or freezing, whoever has done that.
// Call it before runc is to end a container: runc waits while a cgroup is freezing, which can be forever, and thaws no parent.
func (c Cgroup) KillIfFrozenV1() {
	if state := c.read("freezer.state"); state == "FROZEN\n" || state == "FREEZING\n" {
		c.Kill()
		c.Thaw()
	}
}
