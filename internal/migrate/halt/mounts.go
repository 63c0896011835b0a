package halt

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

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
			if strings.HasPrefix(point, prefix) {
				errs = append(errs, unmount(point))
			}
		}
	}
	return errors.Join(errs...)
}

func unmount(point string) error {
	err := unix.Unmount(point, unix.UMOUNT_NOFOLLOW) // writes what is cached
	if errors.Is(err, unix.EBUSY) {
		err = unix.Unmount(point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW)
	}
	if err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.ENOENT) { // it went with another one
		return fmt.Errorf("unmount %s: %w", point, err)
	}
	if filepath.Base(filepath.Dir(point)) == "netns" {
		_ = os.Remove(point) // `ip netns` would complain of the empty file
	}
	return nil
}
