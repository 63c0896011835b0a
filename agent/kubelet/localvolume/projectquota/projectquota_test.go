package projectquota_test

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"

	"skiff/agent/kubelet/localvolume/projectquota"
)

// mounted returns a new file system with project quotas. It skips the test if that is not possible.
func mounted(t *testing.T, mkfs ...string) string {
	if os.Geteuid() != 0 {
		t.Skip("only root can mount file systems")
	}
	image, dir := filepath.Join(t.TempDir(), "disk"), t.TempDir()
	f, err := os.Create(image)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Truncate(400<<20), f.Close()); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command(mkfs[0], append(mkfs[1:], image)...).CombinedOutput(); err != nil {
		t.Skipf("%s: %v %s", mkfs[0], err, out)
	}
	if out, err := exec.Command("mount", "-t", strings.TrimPrefix(mkfs[0], "mkfs."), "-o", "loop,prjquota", image, dir).CombinedOutput(); err != nil {
		t.Skipf("mount: %v %s", err, out)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// write writes a file as a user without privileges, because ext4 does not limit root.
func write(dir string, megabytes int) error {
	f, err := os.Create(filepath.Join(dir, "data"))
	if err != nil {
		return err
	}
	defer f.Close()
	var stderr strings.Builder
	cmd := exec.Command("dd", "if=/dev/zero", "bs=1M", "count="+strconv.Itoa(megabytes))
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 1000, Gid: 1000}}
	cmd.Stdout, cmd.Stderr = f, &stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%w: %s", err, stderr.String())
	}
	return nil
}

func TestSet(t *testing.T) {
	t.Run("ext4", func(t *testing.T) {
		testSet(t, mounted(t, "mkfs.ext4", "-q", "-O", "quota,project", "-E", "quotatype=prjquota"))
	})
	t.Run("xfs", func(t *testing.T) { testSet(t, mounted(t, "mkfs.xfs", "-q")) })
}

func testSet(t *testing.T, top string) {
	a, b := filepath.Join(top, "a"), filepath.Join(top, "b")
	for _, dir := range []string{a, b} {
		if err := errors.Join(os.Mkdir(dir, 0o777), projectquota.Set(dir, 4<<20)); err != nil {
			t.Fatal(err)
		}
	}
	if err := write(a, 3); err != nil {
		t.Errorf("less than the limit: %v", err)
	}
	if err := write(b, 5); err == nil || !strings.Contains(err.Error(), "No space left") && !strings.Contains(err.Error(), "quota exceeded") {
		t.Errorf("more than the limit: %v, want no space", err)
	}
	var st unix.Statfs_t
	if err := unix.Statfs(a, &st); err != nil || st.Blocks*uint64(st.Bsize) != 4<<20 {
		t.Errorf("size of the volume: %d, %v, want 4 MiB", st.Blocks*uint64(st.Bsize), err)
	}
	if err := projectquota.Set(b, 8<<20); err != nil {
		t.Fatal(err)
	}
	if err := write(b, 7); err != nil {
		t.Errorf("after it has grown: %v", err)
	}
	project := projectquota.Of(a)
	steal(t, b, project) // a pod owns the volume
	if err := errors.Join(projectquota.Set(b, 1<<20), write(a, 3)); err != nil || projectquota.Of(b) == project {
		t.Errorf("the limit of another directory has changed: %v", err)
	}
	if err := os.RemoveAll(a); err != nil {
		t.Fatal(err)
	}
	project.Free(top)
	if err := errors.Join(os.Mkdir(a, 0o777), projectquota.Set(a, 2<<20), write(a, 1)); err != nil {
		t.Errorf("a new directory with the same name: %v", err)
	}
}

// steal gives a directory another one's project, as its owner can.
func steal(t *testing.T, dir string, project projectquota.Project) {
	t.Helper()
	f, err := os.Open(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	attributes := [7]uint32{3: uint32(project)} // struct fsxattr
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), 0x401c5820, uintptr(unsafe.Pointer(&attributes))); errno != 0 {
		t.Fatal(errno)
	}
}

func TestUnsupported(t *testing.T) {
	if err := projectquota.Set("/proc", 1<<20); !errors.Is(err, projectquota.ErrUnsupported) {
		t.Errorf("%v, want ErrUnsupported", err)
	}
}
