package containerd_test

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/test/image"
)

const envDisk = "SKIFF_TEST_DISK"

func init() { steps["import before a power failure"] = stepImportBeforePowerFailure }

// TestPowerFailure checks that the disk has everything of an image when its import has finished.
// Otherwise, the image would be there after a power failure, but with empty programs.
func TestPowerFailure(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can mount file systems")
	}
	dir := t.TempDir()
	disk, before, after := filepath.Join(dir, "disk"), t.TempDir(), t.TempDir()
	if err := errors.Join(os.WriteFile(disk, nil, 0o600), os.Truncate(disk, 300<<20)); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("mkfs.ext4", "-q", disk).CombinedOutput(); err != nil {
		t.Skipf("mkfs.ext4: %v %s", err, out)
	}
	mountDisk(t, disk, before)
	t.Setenv("TMPDIR", before)
	t.Setenv(envDisk, disk)
	b := newBox(t)
	b.step(t, "import before a power failure")

	mountDisk(t, disk+".copy", after)
	layers := filepath.Join(b.dataDir, "containerd", "io.containerd.snapshotter.v1.overlayfs", "snapshots")
	files := 0
	err := filepath.WalkDir(layers, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		files++
		name, err := filepath.Rel(before, path)
		if err != nil {
			return err
		}
		want, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if got, err := os.ReadFile(filepath.Join(after, name)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s has %d bytes after the power failure, %d before (%v)", name, len(got), len(want), err)
		}
		return nil
	})
	if err != nil || files < 20 {
		t.Errorf("found %d files in layers: %v", files, err)
	}
	name, _ := filepath.Rel(before, filepath.Join(b.dataDir, "containerd", "io.containerd.metadata.v1.bolt", "meta.db"))
	if database, err := os.ReadFile(filepath.Join(after, name)); !bytes.Contains(database, []byte("library/many:1")) {
		t.Errorf("the database on the disk does not have the last image (%v)", err)
	}
}

func mountDisk(t *testing.T, disk, dir string) {
	t.Helper()
	if out, err := exec.Command("mount", "-o", "loop", disk, dir).CombinedOutput(); err != nil {
		t.Skipf("mount: %v %s", err, out)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, 0); err != nil {
			t.Error(err)
		}
	})
}

// stepImportBeforePowerFailure imports a layer with few files and one with many. Then it copies the disk, which
// contains what the kernel has written so far.
func stepImportBeforePowerFailure(t *testing.T, b *box) {
	d := b.daemon(t)
	many := image.Image{Name: "many:1", Arch: "amd64"}
	for i := range 20 {
		many.Files = append(many.Files, image.File{Name: "file" + strconv.Itoa(i), Data: bytes.Repeat([]byte{'x'}, 10000)})
	}
	archive, err := many.Archive()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range [][]byte{dockerArchive(t, "few:1"), archive} {
		if _, err := d.ImportImages(testContext(t), bytes.NewReader(a), nil); err != nil {
			t.Fatal(err)
		}
	}
	disk := os.Getenv(envDisk)
	if out, err := exec.Command("cp", "--sparse=always", disk, disk+".copy").CombinedOutput(); err != nil {
		t.Fatalf("copy the disk: %v %s", err, out)
	}
}
