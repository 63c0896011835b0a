package containerd

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"skiff/internal/files/rmtree"
	"skiff/internal/host/mounts"
	"skiff/internal/protocol/permit"
	"skiff/runtime/cni"
)

// PurgeConfig configures what Purge removes.
type PurgeConfig struct {
	Layout
	// Runc is used first to kill containers; the remaining ones are killed through their cgroups.
	// The file may be missing.
	Runc string
	// CgroupParent is the parent cgroup of this instance's pods, such as "/kubepods". If empty,
	// cgroups are not touched.
	CgroupParent string
	// Shared is set if another kubelet's pods can be in CgroupParent as well. Then only those with a directory in
	// Volumes are killed.
	Shared bool
	// Network is the pod network to remove. If its Bridge is empty, no network is removed.
	Network cni.Config
	// Volumes are directories of pods' volumes. Mounts at and below them are removed, as well as
	// those below the Layout's directories.
	Volumes []string
	// Keep are the directories of the Layout that are not deleted.
	Keep []string
}

// sharedCNICache is where libcni caches results by default, also for earlier builds. Other programs use it, too.
const sharedCNICache = "/var/lib/cni/results"

// Purge kills all containers, monitors and shims of the layout, and removes their mounts, cgroups, links,
// rules and directories. It touches nothing else. No daemon may use the layout. Purge continues
// after errors, and can be repeated.
func Purge(ctx context.Context, c PurgeConfig) error {
	errs := []error{
		killFrozen(c.cgroups),
		deleteContainers(ctx, c),
		killShims(ctx, c),
		killUntilGone(ctx, "monitors", c.monitors),
		killCgroups(ctx, c.cgroups),
		c.removeAllNetNS(),
		unmount(c),
		removeCgroups(c.cgroups),
	}
	permit.AwaitExit(c.Run)
	if c.Network.Bridge != "" {
		errs = append(errs, c.Network.Remove(), removeCNICache(c.Network.Network))
	}
	if mounted, err := mountPoints(c); err != nil || len(mounted) > 0 {
		// Never delete through a mount.
		errs = append(errs, err, fmt.Errorf("cannot remove directories that contain mounts: %v", mounted))
		return errors.Join(errs...)
	}
	for _, dir := range []string{c.State, c.SocketDir, c.Run, c.Root} {
		if !slices.Contains(c.Keep, dir) {
			errs = append(errs, removeDir(dir))
		}
	}
	return errors.Join(errs...)
}

// removeDir removes a directory or, if it is a mount point, its contents.
func removeDir(dir string) error {
	err := rmtree.Remove(dir)
	if errors.Is(err, unix.EBUSY) {
		if left, readErr := os.ReadDir(dir); readErr == nil && len(left) == 0 {
			return nil
		}
	}
	return err
}

// deleteContainers kills and deletes all containers with runc.
func deleteContainers(ctx context.Context, c PurgeConfig) error {
	root := c.runcState()
	dirs, err := os.ReadDir(root)
	if errors.Is(err, fs.ErrNotExist) || c.Runc == "" {
		return nil
	}
	if err != nil {
		return err
	}
	if _, err := os.Stat(c.Runc); err != nil {
		return nil // killCgroups kills them later
	}
	errs := make([]error, len(dirs))
	var group errgroup.Group
	group.SetLimit(8) // mostly waiting
	for i, d := range dirs {
		group.Go(func() error {
			out, err := exec.CommandContext(ctx, c.Runc, "--root", root, "delete", "--force", d.Name()).CombinedOutput()
			if err != nil {
				errs[i] = fmt.Errorf("delete container %s: %w: %s", d.Name(), err, bytes.TrimSpace(out))
			}
			return nil
		})
	}
	_ = group.Wait()
	return errors.Join(errs...)
}

// killShims kills the shims that were started for this layout.
func killShims(ctx context.Context, c PurgeConfig) error {
	address := (&Config{Layout: c.Layout}).grpcAddress()
	return killUntilGone(ctx, "shims", func() ([]int, error) { return shims(address) })
}

// mountPoints returns the instance's mount points. Its own directories can be on disks of their own, which stay
// mounted.
func mountPoints(c PurgeConfig) ([]string, error) {
	own := slices.DeleteFunc([]string{c.Run, c.Root}, func(dir string) bool { return dir == "" })
	points, err := mounts.At(slices.Concat(own, c.Volumes)...)
	return slices.DeleteFunc(points, func(p string) bool {
		return slices.Contains(own, p) || slices.Contains(c.Volumes, p) && mounts.HasDisk(p)
	}), err
}

// unmount removes the mounts in reverse order, because they may be stacked.
func unmount(c PurgeConfig) error {
	points, err := mountPoints(c)
	if err != nil {
		return err
	}
	var errs []error
	for _, point := range slices.Backward(points) {
		if err := unix.Unmount(point, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW); err != nil && !errors.Is(err, unix.EINVAL) {
			errs = append(errs, fmt.Errorf("unmount %s: %w", point, err))
		}
	}
	return errors.Join(errs...)
}

// removeCNICache removes the results that libcni has cached for the network. File names are
// ambiguous, so it checks the network's name in each file.
func removeCNICache(network string) error {
	files, err := filepath.Glob(filepath.Join(sharedCNICache, network+"-*"))
	if err != nil {
		return err
	}
	var errs []error
	for _, f := range files {
		data, err := os.ReadFile(f)
		if err != nil {
			continue
		}
		var cached struct {
			NetworkName string `json:"networkName"`
		}
		if json.Unmarshal(data, &cached) == nil && cached.NetworkName == network {
			errs = append(errs, os.Remove(f))
		}
	}
	return errors.Join(errs...)
}
