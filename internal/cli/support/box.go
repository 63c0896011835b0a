package support

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"skiff/internal/files/datadir"
	"skiff/internal/upgrade"
)

// systemFiles describe the box. The kernel's command line is not among them, because it can contain tokens.
var systemFiles = []string{
	"/etc/os-release", "/proc/version", "/proc/uptime", "/proc/loadavg", "/proc/meminfo", "/proc/pressure/cpu", "/proc/pressure/memory",
	"/proc/pressure/io", "/proc/cgroups", "/proc/modules", "/proc/cpuinfo",
}

var networkFiles = []string{"/proc/net/route", "/proc/net/ipv6_route", "/proc/net/dev", "/etc/resolv.conf"}

func boxReports(o Options) []Report {
	return []Report{
		{"skiff.log", o.writeLog, Text},
		{"state.json", optional(filepath.Join(o.RunDir, "state.json")), jsonText},
		{"data-dir/version.json", optional(filepath.Join(o.DataDir, "version")), jsonText},
		{"data-dir/upgrade.json", optional(filepath.Join(o.DataDir, upgrade.RecordFile)), jsonText},
		{"data-dir/stuck.txt", optional(filepath.Join(o.DataDir, "stuck.txt")), Verbatim}, // the stacks of goroutines
		{"box/system.txt", func(_ context.Context, w io.Writer) error { return writeFiles(w, systemFiles) }, Verbatim},
		{"box/network.txt", writeNetwork, Verbatim},
		{"box/mounts.txt", o.writeMounts, Text},
		{"box/kernel.log", writeKernelLog, Text},
	}
}

// boxNames returns the names of the box, its kernel, links, disks and directories.
func boxNames(o Options) []string {
	var u unix.Utsname
	_ = unix.Uname(&u) // only fails for a bad pointer
	names := []string{o.DataDir, o.RunDir, unix.ByteSliceToString(u.Nodename[:]), unix.ByteSliceToString(u.Release[:])}
	if m, err := datadir.ReadMarker(o.DataDir); err == nil && m != nil {
		names = append(names, m.Node)
	}
	links, _ := net.Interfaces() // without them, the archive has placeholders
	for _, l := range links {
		names = append(names, l.Name)
	}
	disks, _ := os.ReadDir("/sys/class/block")
	for _, d := range disks {
		names = append(names, d.Name())
	}
	return names
}

// optional returns a function that copies a file, if it exists.
func optional(path string) func(context.Context, io.Writer) error {
	return func(_ context.Context, w io.Writer) error {
		if err := copyEnd(w, path); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	}
}

// copyEnd copies as much of the end of a regular file as the archive keeps.
func copyEnd(w io.Writer, path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err = f.Seek(max(0, info.Size()-maxFile-1), io.SeekStart); err == nil {
		_, err = io.Copy(w, io.LimitReader(f, 2*maxFile))
	}
	return err
}

func writeFiles(w io.Writer, paths []string) error {
	for _, path := range paths {
		fmt.Fprintf(w, "\n== %s\n", path)
		if err := copyEnd(w, path); err != nil {
			fmt.Fprintln(w, err)
		}
	}
	return nil
}

// writeLog writes the log of the service or, without one, the file that the running process logs to.
func (o Options) writeLog(ctx context.Context, w io.Writer) error {
	if o.LogCommand != "" {
		line := o.LogCommand
		if strings.HasPrefix(line, "journalctl ") {
			line += " --no-pager --lines 20000" // all of a journal can take minutes
		}
		cmd := exec.CommandContext(ctx, "/bin/sh", "-c", line)
		cmd.Stdout, cmd.Stderr, cmd.WaitDelay = w, w, time.Second
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("%s: %w", line, err)
		}
		return nil
	}
	if owner, _ := datadir.OwnerOf(o.DataDir); owner != nil && copyEnd(w, fmt.Sprintf("/proc/%d/fd/2", owner.PID)) == nil {
		return nil
	}
	return errors.New("there is no service, and no running process that logs to a file; please attach the log yourself")
}

func writeNetwork(_ context.Context, w io.Writer) error {
	links, err := net.Interfaces()
	for _, l := range links {
		addrs, _ := l.Addrs() // the link may be gone
		fmt.Fprintf(w, "%s mtu %d %s %v\n", l.Name, l.MTU, l.Flags, addrs)
	}
	return errors.Join(err, writeFiles(w, networkFiles))
}

// writeMounts leaves out the options of file systems, which can contain passwords. It only asks for the
// free space of the data directory, because a network file system may hang.
func (o Options) writeMounts(_ context.Context, w io.Writer) error {
	var s unix.Statfs_t
	if unix.Statfs(o.DataDir, &s) == nil {
		mib := func(blocks uint64) uint64 { return blocks * uint64(s.Bsize) >> 20 }
		fmt.Fprintf(w, "%s: %dMiB of %dMiB and %d%% of the inodes are free\n\n", o.DataDir, mib(s.Bavail), mib(s.Blocks), 100*s.Ffree/max(s.Files, 1))
	}
	mounts, err := mountinfo.GetMounts(nil)
	for _, m := range mounts {
		fmt.Fprintln(w, m.Mountpoint, m.FSType, m.Source, strings.ReplaceAll(m.Options, ",", " "))
	}
	return err
}

func writeKernelLog(_ context.Context, w io.Writer) error {
	log := make([]byte, 1<<20)
	n, err := unix.Klogctl(unix.SYSLOG_ACTION_READ_ALL, log)
	for line := range strings.Lines(string(log[:max(n, 0)])) {
		if !strings.Contains(strings.ToLower(line), "command line") {
			fmt.Fprint(w, line)
		}
	}
	return err
}
