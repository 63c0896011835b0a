package halt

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
)

// containerd is the name of its process.
const containerd = "containerd"

// proc is a process that has not exited.
type proc struct {
	pid, parent int
	name        string
}

func (p proc) dir() string { return "/proc/" + strconv.Itoa(p.pid) }

// read returns a file of the process, "" if that has exited.
func (p proc) read(name string) string {
	b, _ := os.ReadFile(filepath.Join(p.dir(), name))
	return string(b)
}

func processes() (all []proc) {
	files, _ := filepath.Glob("/proc/[0-9]*/stat") // cannot fail
	for _, file := range files {
		b, _ := os.ReadFile(file)
		open, end := bytes.IndexByte(b, '('), bytes.LastIndexByte(b, ')')
		if open < 0 || end < open {
			continue
		}
		p, state := proc{name: string(b[open+1 : end])}, ""
		if _, err := fmt.Sscan(string(b[:open])+string(b[end+1:]), &p.pid, &state, &p.parent); err != nil {
			continue
		}
		// The first thread is a zombie while the others still write.
		if state == "Z" || state == "X" {
			if threads, _ := os.ReadDir(p.dir() + "/task"); len(threads) < 2 {
				continue
			}
		}
		all = append(all, p)
	}
	return all
}

// family returns the selected processes and their descendants.
func family(selected func(proc) bool) (found []proc) {
	children := map[int][]proc{}
	for _, p := range processes() {
		if selected(p) {
			found = append(found, p)
		} else {
			children[p.parent] = append(children[p.parent], p)
		}
	}
	for i := 0; i < len(found); i++ {
		found = append(found, children[found[i].pid]...)
	}
	return found
}

func signal(list []proc, s syscall.Signal) (err error) {
	for _, p := range list {
		if failed := syscall.Kill(p.pid, s); failed != nil && !errors.Is(failed, syscall.ESRCH) {
			err = errors.Join(err, fmt.Errorf("signal %s (process %d): %w", p.name, p.pid, failed))
		}
	}
	return err
}

// deciding returns the processes of the k3s with a process ID, except for those that stopping a pod needs: containerd, and
// programs that may have the lock of iptables.
func deciding(pid int) []proc {
	needed := family(func(p proc) bool { return p.name == containerd || strings.Contains(p.name, "tables") })
	return slices.DeleteFunc(family(func(p proc) bool { return p.pid == pid }), func(p proc) bool { return slices.Contains(needed, p) })
}

// Pause suspends the k3s with a process ID. Stopping it would also end its containerd, without which its containers could only be killed.
func Pause(pid int) error {
	drain(pid)
	return signal(deciding(pid), syscall.SIGSTOP)
}

// Continue lets a k3s go on that may be paused. pid is 0 if it does not run.
func Continue(pid int) error { return signal(deciding(pid), syscall.SIGCONT) }

// End kills a k3s that may be paused, and with that its containerd. Its containers go on. pid is 0 if it does not run.
func End(pid int) error { return signal(deciding(pid), syscall.SIGKILL) }

// podsIn returns the UIDs of the pods in a kubelet's directory.
func podsIn(kubeletDir string) (uids []string) {
	entries, _ := os.ReadDir(filepath.Join(kubeletDir, "pods")) // there may have been none
	for _, e := range entries {
		if len(e.Name()) >= 32 {
			uids = append(uids, e.Name())
		}
	}
	return uids
}

// inPod reports whether a process is in the cgroup of one of these pods. The names of systemd have _ for -.
func (p proc) inPod(uids []string) bool {
	cgroups := strings.ReplaceAll(p.read("cgroup"), "_", "-")
	return slices.ContainsFunc(uids, func(uid string) bool { return strings.Contains(cgroups, "pod"+uid) })
}

// InPod reports whether this process belongs to a pod of a kubelet, and would be stopped with it.
func InPod(kubeletDir string) bool { return proc{pid: os.Getpid()}.inPod(podsIn(kubeletDir)) }

// isShim reports whether a process is a shim of the containerd with a socket.
func (p proc) isShim(socket string) bool {
	return socket != "" && strings.HasPrefix(p.name, "containerd-shim") && slices.Contains(strings.Split(p.read("cmdline"), "\x00"), socket) && process.OfSystem(p.dir())
}

// killTimeout is how long processes may take to exit, for example because they wait for a disk.
const killTimeout = time.Minute

// Kill kills the k3s with a process ID, its containerd, and what is left of its pods. It returns an error unless all
// have exited. socket is that of its own containerd, "" if it uses another runtime. Skiff's pods have the same UIDs, so they must not run.
func Kill(ctx context.Context, pid int, socket, kubeletDir string) error {
	ctx, cancel := context.WithTimeout(ctx, killTimeout)
	defer cancel()
	uids := podsIn(kubeletDir)
	doomed := map[int]string{} // a process outlives its parent, and another may get its ID
	for {
		left := family(func(p proc) bool {
			name, seen := doomed[p.pid]
			return seen && name == p.name || len(doomed) == 0 && p.pid == pid || p.isShim(socket) || p.inPod(uids)
		})
		if len(left) == 0 {
			return nil
		}
		for _, p := range left {
			doomed[p.pid] = p.name
		}
		if err := signal(left, syscall.SIGKILL); err != nil {
			return err
		}
		if !chans.Sleep(ctx, 20*time.Millisecond) {
			return fmt.Errorf("%s (process %d) does not exit; it may be waiting for a disk or a file server", left[0].name, left[0].pid)
		}
	}
}
