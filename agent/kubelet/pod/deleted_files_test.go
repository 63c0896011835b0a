package pod

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"skiff/internal/files/diskusage"
)

// TestDeletedFiles checks which deleted files count as a pod's. This process takes the place of its container.
func TestDeletedFiles(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to mount")
	}
	dir := t.TempDir()
	mount := func(source, target, kind string, flags uintptr, data string) string {
		if err := os.MkdirAll(target, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := unix.Mount(source, target, kind, flags, data); err != nil {
			t.Skip("cannot mount here: ", err)
		}
		t.Cleanup(func() { _ = unix.Unmount(target, unix.MNT_DETACH) })
		return target
	}
	sub := func(path string) string {
		path = filepath.Join(dir, path)
		if err := os.MkdirAll(path, 0o700); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const volumes = "UID/volumes/kubernetes.io~empty-dir/"
	root := mount("overlay", sub("root"), "overlay", 0, "lowerdir="+sub("lower")+",upperdir="+sub("upper")+",workdir="+sub("work"))
	var open []*os.File
	for _, place := range []string{
		root, mount(sub(volumes+"cache/part"), sub("cache"), "", unix.MS_BIND, ""), mount(sub("volumes/shop_data_pvc-1"), sub("data"), "", unix.MS_BIND, ""),
		mount("tmpfs", sub("memory"), "tmpfs", 0, ""),
	} {
		f, err := os.Create(filepath.Join(place, "file"))
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.Write(make([]byte, 1<<20)); err != nil {
			t.Fatal(err)
		}
		open = append(open, f)
	}
	measure := func() *DiskUsage {
		u := &DiskUsage{Layers: map[string]diskusage.Usage{}, Volumes: map[string]diskusage.Usage{}, Deleted: map[string]diskusage.Usage{}}
		d := deletedFiles{usage: u, seen: map[[2]uint64]bool{}, emptyDirs: "/" + volumes}
		for range 2 { // two processes with the same files
			d.addProcess(t.Context(), "main", "/proc/self")
		}
		return u
	}
	if u := measure(); u.Total().Bytes != 0 {
		t.Errorf("files that exist: %+v", u)
	}
	for _, f := range open {
		if err := os.Remove(f.Name()); err != nil {
			t.Fatal(err)
		}
	}
	// A file that is only mapped occupies the disk as well.
	mapped, err := unix.Mmap(int(open[0].Fd()), 0, 4096, unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Munmap(mapped) }()
	open[0].Close()
	u := measure()
	if layer, volume := u.Layers["main"], u.Volumes["cache"]; layer.Bytes < 1<<20 || layer.Inodes != 1 || volume.Bytes < 1<<20 || volume.Inodes != 1 || u.Total().Bytes > 3<<20 {
		t.Errorf("deleted files: %+v", u)
	}
	found := false
	for root, usage := range u.Deleted {
		found = found || filepath.Base(root) == "shop_data_pvc-1" && usage.Bytes >= 1<<20
	}
	if !found {
		t.Errorf("deleted files in persistent volumes: %+v", u.Deleted)
	}

	// Like the mounts of a pod that has ended, this one only lives on in a descriptor.
	passed, err := os.Open(filepath.Join(dir, "data"))
	if err != nil {
		t.Fatal(err)
	}
	defer passed.Close()
	open[2].Close()
	if err := errors.Join(os.WriteFile(filepath.Join(dir, "data/more"), make([]byte, 4<<20), 0o600), unix.Unmount(filepath.Join(dir, "data"), unix.MNT_DETACH)); err != nil {
		t.Fatal(err)
	}
	d := deletedFiles{usage: u, seen: map[[2]uint64]bool{}, passed: newPassedFiles(&u.Passed, dir, nil)}
	if d.addProcess(t.Context(), "main", "/proc/self"); u.Passed.Bytes < 4<<20 {
		t.Errorf("files in a directory that was passed: %+v", u.Passed)
	}
}
