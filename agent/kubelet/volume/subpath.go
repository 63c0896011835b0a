package volume

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"skiff/agent/kubelet/container"
	"skiff/internal/files/paths"
	"skiff/internal/files/podfile"
)

// subPathsDir is the directory in a pod's directory where subPaths are mounted.
const subPathsDir = "volume-subpaths"

// SubPath implements container.Volumes. It opens sub without ever leaving the volume, and
// bind-mounts the open file descriptor, so that the pod cannot replace the path between the check
// and the mount.
func (m *Manager) SubPath(pod *corev1.Pod, volume container.Volume, name, containerName string, index int, sub string) (string, error) {
	if filepath.IsAbs(sub) {
		return "", fmt.Errorf("error SubPath `%s` must not be an absolute path", sub)
	}
	if !filepath.IsLocal(sub) {
		return "", fmt.Errorf("unable to provision SubPath `%s`: must not contain '..'", sub)
	}
	if path, err := m.toPin(volume, sub); err != nil {
		return "", err
	} else if path != "" {
		return m.pin(pod, name, containerName, index, path)
	}
	// Details are only logged. In the error, they would reveal the node's files to the pod. Any user can
	// cause them, so they must not fill the log.
	user := userOf(pod, containerName)
	fd, err := openWithin(volume.Path, sub, user)
	if errors.Is(err, unix.ENOENT) {
		if err := makeWithin(volume.Path, sub, user); err != nil {
			m.cfg.Log.Debug("cannot create subPath", "pod", pod.Namespace+"/"+pod.Name, "volume", name, "err", err)
			return "", fmt.Errorf("failed to create subPath directory for volumeMount %q of container %q", name, containerName)
		}
		fd, err = openWithin(volume.Path, sub, user)
	}
	if errors.Is(err, unix.EACCES) { // only remote storage denies root anything
		return "", fmt.Errorf("failed to prepare subPath for volumeMount %q of container %q: the storage denies access to root: set runAsUser to a user with access, or allow root on the server", name, containerName)
	}
	if err != nil {
		m.cfg.Log.Debug("cannot open subPath", "pod", pod.Namespace+"/"+pod.Name, "volume", name, "err", err)
		return "", fmt.Errorf("failed to prepare subPath for volumeMount %q of container %q", name, containerName)
	}
	defer unix.Close(fd)
	target := filepath.Join(m.dir(pod.UID), subPathsDir, name, containerName, strconv.Itoa(index))
	if err := m.bindFor(pod, name, fd, target); err != nil {
		m.cfg.Log.Debug("cannot mount subPath", "pod", pod.Namespace+"/"+pod.Name, "volume", name, "err", err)
		return "", fmt.Errorf("failed to prepare subPath for volumeMount %q of container %q", name, containerName)
	}
	return target, nil
}

// bindFor is bind for a volume of a pod.
func (m *Manager) bindFor(pod *corev1.Pod, volume string, fd int, target string) error {
	if err := m.bind(fd, target); err != nil || isBidirectional(pod, volume) {
		return err
	}
	return m.stopPropagation(target)
}

// stopPropagation keeps the disks that are mounted in a directory from being unmounted with a bind mount of it.
func (m *Manager) stopPropagation(target string) error {
	return m.cfg.Mounter.Mount("", target, "", unix.MS_SLAVE|unix.MS_REC, "")
}

// unbindBelow removes the mounts that bind has made below a directory.
func (m *Manager) unbindBelow(ctx context.Context, dir string) error {
	if _, err := os.Lstat(dir); errors.Is(err, unix.ENOENT) {
		return nil
	}
	_, err := call(ctx, &m.calls, "", dir, func(context.Context) (struct{}, error) {
		points, err := m.cfg.Mounter.MountsBelow(dir)
		if len(points) == 0 {
			return struct{}{}, err
		}
		for _, point := range points {
			// The paths of inner mounts lead through a pod's directories.
			if !slices.ContainsFunc(points, func(outer string) bool { return paths.Within(filepath.Dir(point), outer) }) {
				_ = m.stopPropagation(point) // a mount whose server is gone must still be removed
			}
		}
		return struct{}{}, unmountBelow(m.cfg.Mounter, dir)
	})
	return err
}

// isBidirectional reports whether what a pod mounts in a volume is meant to reach the node.
func isBidirectional(pod *corev1.Pod, volume string) bool {
	return slices.ContainsFunc(slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers), func(c corev1.Container) bool {
		return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool {
			return m.Name == volume && ptr.Deref(m.MountPropagation, "") == corev1.MountPropagationBidirectional
		})
	})
}

// bind mounts the open file or directory at target. It replaces the mount of an earlier start of
// the container.
func (m *Manager) bind(fd int, target string) error {
	var want, have unix.Stat_t
	if err := unix.Fstat(fd, &want); err != nil {
		return err
	}
	if is, err := m.cfg.Mounter.IsMountPoint(target); err != nil {
		return err
	} else if is {
		if unix.Stat(target, &have) == nil && have.Dev == want.Dev && have.Ino == want.Ino {
			return nil
		}
		if err := m.cfg.Mounter.Unmount(target); err != nil {
			return err
		}
	}
	// Never recursively: another mount of the volume may be left here. A copied data directory has files here.
	if err := os.Remove(target); err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ENOTEMPTY) && !errors.Is(err, unix.EBUSY) {
		return err
	}
	if want.Mode&unix.S_IFMT == unix.S_IFDIR {
		if err := os.MkdirAll(target, 0o750); err != nil {
			return err
		}
	} else {
		if err := os.MkdirAll(filepath.Dir(target), 0o750); err != nil {
			return err
		}
		// What is left here may be a mount of any file of the pod, so it is not opened.
		if err := unix.Mknod(target, unix.S_IFREG|0o640, 0); err != nil && !errors.Is(err, unix.EEXIST) {
			return err
		}
	}
	return m.cfg.Mounter.Mount("/proc/self/fd/"+strconv.Itoa(fd), target, "", unix.MS_BIND|unix.MS_REC, "")
}

// openWithin opens a path below root. Links in it must not lead out of root. They can be absolute, because an
// administrator may have made them for a hostPath volume. If necessary, user opens it.
func openWithin(root, sub string, user *owner) (int, error) {
	fd, err := openBeneath(root, sub, user)
	if err == nil || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EACCES) {
		return fd, err
	}
	resolved, err := filepath.EvalSymlinks(filepath.Join(root, sub))
	if err != nil {
		return -1, err
	}
	if root, err = filepath.EvalSymlinks(root); err != nil {
		return -1, err
	}
	if sub, err = filepath.Rel(root, resolved); err != nil {
		return -1, err
	}
	if !filepath.IsLocal(sub) {
		return -1, fmt.Errorf("%s is not below %s", resolved, root)
	}
	return openBeneath(root, sub, user) // a pod may have changed the links meanwhile
}

// openBeneath opens a path below root without absolute links.
func openBeneath(root, sub string, user *owner) (int, error) {
	dir, err := unix.Open(root, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	defer unix.Close(dir)
	fd := -1
	err = orAsUser(user, func() (err error) {
		fd, err = unix.Openat2(dir, sub, &unix.OpenHow{
			Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_MAGICLINKS,
		})
		return err
	})
	if !errors.Is(err, unix.ENOSYS) {
		return fd, err
	}
	return podfile.LocateSlowly(root, sub)
}

// makeWithin creates a directory below root, with root's mode. If necessary, user creates it.
func makeWithin(root, sub string, user *owner) error {
	info, err := os.Stat(root)
	if err != nil {
		return err
	}
	r, err := os.OpenRoot(root)
	if err != nil {
		return err
	}
	defer r.Close()
	return orAsUser(user, func() error {
		if err := r.MkdirAll(sub, info.Mode().Perm()); err != nil {
			return err
		}
		return r.Chmod(sub, info.Mode())
	})
}
