package e2e

import (
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/test/e2e/host"
)

func TestSizeOfExecutable(t *testing.T) {
	const limit = 125 << 20
	if size := sure(os.Stat(host.New(t, host.Config{}).Binary)).Size(); size > limit {
		t.Errorf("the executable has %.1f MiB, and may have %d; docs/internals/adr/0006-linked-code.md says how to find out why", float64(size)/(1<<20), limit>>20)
	}
}

// TestMemoryOfTheStart checks that idle servers and agents release the memory that only their start
// needed, and that accessing a page does not map large parts of the executable again.
func TestMemoryOfTheStart(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.join(t, c.lan, "two")
	for _, h := range []*host.Host{c.node, c.further[0]} {
		eventually(t, h.NodeName+" releases the memory of its start", func() error {
			if now, peak := memory(t, h.PID(), "VmRSS"), memory(t, h.PID(), "VmHWM"); now > peak*3/4 {
				return fmt.Errorf("%d KiB are resident, the maximum was %d", now, peak)
			}
			return nil
		})
		mappedInSmallPieces(t, h.PID())
	}
}

// memory returns a field of /proc/PID/status in KiB, see proc_pid_status(5).
func memory(t *testing.T, pid int, field string) int {
	t.Helper()
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		t.Fatal(err)
	}
	found := regexp.MustCompile(`(?m)^` + field + `:\s+(\d+) kB$`).FindSubmatch(status)
	if found == nil {
		t.Fatalf("/proc/%d/status has no %s", pid, field)
	}
	kib, err := strconv.Atoi(string(found[1]))
	if err != nil {
		t.Fatal(err)
	}
	return kib
}

// uncachedCopy returns a copy of an executable that is not in the page cache, so that its pages count towards the
// memory limit of the process that runs it.
func uncachedCopy(t *testing.T, executable string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), filepath.Base(executable))
	// Not in this process: other tests' children would inherit the open file, which could then not be executed.
	if out, err := exec.Command("cp", executable, path).CombinedOutput(); err != nil {
		t.Fatalf("cp: %v: %s", err, out)
	}
	f := sure(os.Open(path))
	defer f.Close()
	if err := errors.Join(f.Sync(), unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)); err != nil {
		t.Fatal(err)
	}
	return path
}

// mappedInSmallPieces fails the test if the kernel can map a process's executable in units of 2
// MiB, which requires that addresses and file offsets are equally aligned.
func mappedInSmallPieces(t *testing.T, pid int) {
	t.Helper()
	const large = 2 << 20
	program, err := elf.Open(fmt.Sprintf("/proc/%d/exe", pid))
	if err != nil {
		t.Fatal(err)
	}
	defer program.Close()
	for _, p := range program.Progs {
		if p.Type == elf.PT_LOAD && (p.Vaddr-p.Off)%large == 0 {
			t.Errorf("offset %#x of the executable is at %#x; is it linked with the Makefile's flags?", p.Off, p.Vaddr)
		}
	}
}
