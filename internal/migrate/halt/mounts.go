package halt

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"skiff/internal/host/mounts"
)

// Unmount unmounts what is at the paths that begin with a prefix. A prefix that is a directory has to end in a slash, and
// its own disk stays mounted.
func Unmount(prefixes ...string) error {
	var errs []error
	for _, prefix := range prefixes {
		points, err := mounts.At(filepath.Dir(prefix))
		errs = append(errs, err)
		for _, point := range slices.Backward(points) {
			if !strings.HasPrefix(point, prefix) {
				continue
			}
			if errs = append(errs, unmount(point)); errors.Is(errs[len(errs)-1], errHangs) {
				return errors.Join(errs...) // the others of that server would, too
			}
		}
	}
	return errors.Join(errs...)
}

// sharesOf returns where file servers are mounted for pods, or staged by a CSI driver.
func sharesOf(uids []string) (points []string, _ error) {
	all, err := mountinfo.GetMounts(mountinfo.FSTypeFilter("nfs", "nfs4", "cifs", "smb3", "ceph", "fuse.glusterfs"))
	for _, m := range all {
		if strings.Contains(m.Mountpoint, "/plugins/kubernetes.io/csi/") || slices.ContainsFunc(uids, func(uid string) bool { return isOfPod(m.Mountpoint, uid) }) {
			points = append(points, m.Mountpoint)
		}
	}
	return points, err
}

// isOfPod reports whether a mount point is a pod's volume. The directories above may have other names, behind links.
func isOfPod(point, uid string) bool { return strings.Contains(point, "/"+uid+"/volume") }

// unmountTimeout leaves a slow disk time to write, and NFS time to give up on a server that is gone.
const unmountTimeout = 5 * time.Minute

var errHangs = errors.New("its disk or file server does not answer; bring that back, or delete the pods that use it")

// within returns the result of a system call, or errHangs if that takes too long. The call goes on.
func within(timeout time.Duration, call func() error) error {
	done := make(chan error, 1)
	go func() { done <- call() }()
	select {
	case err := <-done:
		return err
	case <-time.After(timeout):
		return errHangs
	}
}

func unmount(point string) error {
	err := within(unmountTimeout, func() error {
		err := unix.Unmount(point, unix.UMOUNT_NOFOLLOW) // writes what is cached
		if errors.Is(err, unix.EBUSY) {
			err = unix.Unmount(point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
		}
		return err
	})
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) { // it went with another one
		return fmt.Errorf("unmount %s: %w", point, err)
	}
	if filepath.Base(filepath.Dir(point)) == "netns" {
		_ = os.Remove(point) // `ip netns` would complain of the empty file
	}
	return nil
}
