package intake

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/files/datadir"
	"skiff/internal/printable"
	"skiff/internal/protocol/volumeapi"
)

// Classes are the cluster's storage classes, by name.
type Classes map[string]*storagev1.StorageClass

// Classes lists the storage classes.
func (b Box) Classes(ctx context.Context) (Classes, error) {
	list, err := b.Client.StorageV1().StorageClasses().List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, err
	}
	classes := Classes{}
	for i, c := range list.Items {
		classes[c.Name] = &list.Items[i]
	}
	return classes, nil
}

// Fillable reports whether Fill works for claims of a class.
func (c Classes) Fillable(name string) bool {
	return c[name] != nil && volumeapi.Serves(c[name].Provisioner) &&
		ptr.Deref(c[name].VolumeBindingMode, "") == storagev1.VolumeBindingWaitForFirstConsumer
}

// Local returns the fillable class for claims that have no other: the default one if possible. It is "" if there is none.
func (c Classes) Local() (name string) {
	for _, n := range append(slices.Sorted(maps.Keys(c)), volumeapi.DefaultClass) {
		if !c.Fillable(n) {
			continue
		}
		if name = n; c[n].Annotations["storageclass.kubernetes.io/is-default-class"] == "true" {
			break
		}
	}
	return name
}

// Parent returns the directory in which this box creates the volumes of a class.
func (b Box) Parent(classes Classes, class string) (dir string) {
	if c := classes[class]; c != nil {
		dir = cmp.Or(c.Parameters["path"], c.Parameters["nodePath"])
	}
	return cmp.Or(dir, filepath.Join(b.DataDir, datadir.VolumesDir))
}

// Room returns how many bytes can be written to the disk of a path, which need not exist, before the node comes close to
// evicting pods. It is 0 if the disk is short of inodes.
func Room(path string) (int64, error) {
	var st unix.Statfs_t
	if err := unix.Statfs(path, &st); err == unix.ENOENT && path != filepath.Dir(path) {
		return Room(filepath.Dir(path))
	} else if err != nil {
		return 0, fmt.Errorf("measure the disk of %s: %w", path, err)
	}
	if st.Ffree < st.Files/16 {
		return 0, nil
	}
	size, free := int64(st.Blocks)*int64(st.Bsize), int64(st.Bavail)*int64(st.Bsize)
	return max(0, free-min(size/16, 1280<<20)), nil
}

// CheckRoom returns an error if the disks lack room for these numbers of bytes, by directory.
func CheckRoom(needs map[string]int64) error {
	byDisk := map[uint64]int64{}
	for _, dir := range slices.Sorted(maps.Keys(needs)) {
		room, err := Room(dir)
		if err != nil {
			return err
		}
		var st unix.Stat_t
		for p := dir; unix.Stat(p, &st) != nil && p != filepath.Dir(p); {
			p = filepath.Dir(p)
		}
		if byDisk[st.Dev] += needs[dir]; byDisk[st.Dev] > room {
			return fmt.Errorf("the disk of %s has room for %s, but needs %s: free some space (`skiff volume purge --all` empties the trash), or mount a larger disk there",
				dir, printable.Bytes(room), printable.Bytes(byDisk[st.Dev]))
		}
	}
	return nil
}

func syncDisk(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}
