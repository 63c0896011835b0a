package systems

import (
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"skiff/test/e2e/host"
)

// changing has the beginnings of paths that init systems and their services write to by themselves,
// relative to the root: logs, and what they remember. Kubectl has a cache in the home of its user,
// which all of the user's clusters share.
var changing = []string{
	"var/log/journal/", "var/log/wtmp", "var/log/btmp", "var/log/lastlog", "var/log/rc.log", "var/log/dmesg", "var/log/fsck/", "var/lib/systemd/", "var/lib/urandom/",
	"var/cache/", "var/lib/dpkg/", "var/backups/", "var/lib/apt/", "lib/rc/cache/",
	"root/.kube/",
}

// Snapshot returns everything that a program can leave on the box, one item per line: files with
// their owner, permissions and content, mounts, cgroups, and the kernel's state of the network.
// Processes are only listed by name, and only those that are there before and after the files are read:
// a service of the init system may still be starting.
func (s *System) Snapshot() host.State {
	s.t.Helper()
	before := s.Processes()
	all := s.files()
	for line := range strings.Lines(s.Run("cat", "/proc/self/mountinfo")) {
		fields := strings.Fields(line)
		all = append(all, "mount "+fields[4])
	}
	for line := range strings.Lines(s.Run("find", "/sys/fs/cgroup", "-type", "d", "-name", "*skiff*")) {
		all = append(all, "cgroup "+strings.TrimSpace(line))
	}
	for _, p := range s.Processes() {
		// The arguments may change: runsvdir keeps its log in them.
		same := func(q host.Process) bool { return q.PID == p.PID && q.Name == p.Name }
		if p.Name != "." && slices.ContainsFunc(before, same) { // "." has exited, and init has not noticed yet
			all = append(all, "process "+p.Name)
		}
	}
	all = append(all, s.State()...)
	slices.Sort(all)
	return slices.Compact(all)
}

// files lists the files on the box's disk.
func (s *System) files() (all host.State) {
	s.t.Helper()
	err := filepath.WalkDir(s.Root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, _ := filepath.Rel(s.Root, path)
		if slices.ContainsFunc(changing, func(c string) bool { return strings.HasPrefix(name+"/", c) }) {
			return nil
		}
		line, err := describe(path, entry)
		all = append(all, "file /"+name+line)
		return err
	})
	if err != nil {
		s.t.Fatal(err)
	}
	return all
}

func describe(path string, entry fs.DirEntry) (string, error) {
	info, err := entry.Info()
	if err != nil {
		return "", err
	}
	owner := info.Sys().(*syscall.Stat_t)
	line := fmt.Sprintf(" %s %d:%d", info.Mode(), owner.Uid, owner.Gid)
	switch {
	case info.Mode()&fs.ModeSymlink != 0:
		target, err := os.Readlink(path)
		return line + " " + target, err
	case info.Mode().IsRegular():
		f, err := os.Open(path)
		if err != nil {
			return "", err
		}
		defer f.Close()
		h := sha256.New()
		_, err = io.Copy(h, f)
		return fmt.Sprintf("%s %x", line, h.Sum(nil)[:8]), err
	}
	return line, nil
}
