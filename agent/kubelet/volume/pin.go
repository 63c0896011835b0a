package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/container"
	"skiff/internal/files/paths"
	"skiff/internal/host/mounts"
)

// pinsDir is like subPathsDir, for volumes with NoLinks. Those are folders of the user, which a deletion of the data
// directory must not reach, so they are only mounted here while a container starts.
const pinsDir = "volume-pins"

var errLink = errors.New("is a symbolic link that a container may have made: if it is yours, mount its target instead")

// guard returns the volume for a path of the node. It has NoLinks if other containers can change where that leads.
func (m *Manager) guard(path string) (container.Volume, error) {
	if m.cfg.Exposed == nil {
		return container.Volume{Path: path}, nil
	}
	target, err := m.cfg.Exposed(path)
	return container.Volume{Path: cmp.Or(target, path), NoLinks: target != "", IsOfNode: true}, err
}

// toPin returns the path that SubPath must open without following links, "" if sub is an ordinary subPath.
func (m *Manager) toPin(v container.Volume, sub string) (string, error) {
	at := container.Volume{Path: filepath.Join(v.Path, sub), NoLinks: v.NoLinks}
	if v.IsOfNode {
		var err error // would reveal the node's files to the pod
		if at, err = m.guard(at.Path); err != nil || at.NoLinks && !paths.Within(at.Path, paths.Resolve(v.Path)) {
			return "", fmt.Errorf("a part of subPath %s %w", sub, errLink)
		}
	}
	if !at.NoLinks && !v.NoLinks {
		return "", nil
	}
	return at.Path, checkCreatable(v, at.Path)
}

// checkCreatable keeps an application from starting on an empty directory in place of a folder or a disk that has gone
// since its volume was set up.
func checkCreatable(v container.Volume, path string) error {
	if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := mounts.CheckPresent(path); err != nil {
		return err
	}
	if v.IsOfNode && path == v.Path { // the runtime would create it too
		return nil
	}
	_, err := os.Lstat(v.Path)
	return err
}

// pin is SubPath for a volume with NoLinks.
func (m *Manager) pin(pod *corev1.Pod, name, containerName string, index int, path string) (string, error) {
	fd := -1
	err := orAsUser(userOf(pod, containerName), func() (err error) {
		fd, err = openWithoutLinks(path)
		return err
	})
	target := filepath.Join(m.dir(pod.UID), pinsDir, containerName, strconv.Itoa(index))
	if err == nil {
		defer unix.Close(fd)
		err = m.bindFor(pod, name, fd, target)
	}
	if err != nil {
		return "", fmt.Errorf("cannot mount volume %q in container %q: %w", name, containerName, err)
	}
	return target, nil
}

// Unpin removes the mounts that SubPath has only made for the start of a container. Call it after each attempt.
func (m *Manager) Unpin(ctx context.Context, pod types.UID, containerName string) error {
	dir := filepath.Join(m.dir(pod), pinsDir, containerName)
	pins, _ := os.ReadDir(dir) // most containers have none
	if len(pins) == 0 {
		return nil
	}
	err := m.unbindBelow(ctx, dir)
	for _, p := range pins { // a start that comes late must fail, and not get an empty directory
		err = cmp.Or(err, os.Remove(filepath.Join(dir, p.Name())))
	}
	return err
}

// openWithoutLinks opens an absolute, clean path with O_PATH. What is missing becomes a directory, as in Docker.
func openWithoutLinks(path string) (int, error) {
	fd, at := unix.AT_FDCWD, ""
	for name := range strings.SplitSeq(path, "/") {
		name = cmp.Or(name, "/")
		next, err := openEntry(fd, name)
		unix.Close(fd)
		if fd, at = next, filepath.Join(at, name); errors.Is(err, errLink) {
			return -1, fmt.Errorf("%s %w", at, err)
		} else if err != nil {
			return -1, &os.PathError{Op: "open", Path: at, Err: err}
		}
	}
	return fd, nil
}

func openEntry(dir int, name string) (int, error) {
	const flags = unix.O_PATH | unix.O_NOFOLLOW | unix.O_CLOEXEC
	fd, err := unix.Openat(dir, name, flags|unix.O_DIRECTORY, 0) // which triggers an automount
	if errors.Is(err, unix.ENOENT) {
		if err := unix.Mkdirat(dir, name, 0o755); err != nil && !errors.Is(err, unix.EEXIST) {
			return -1, err
		}
	} else if !errors.Is(err, unix.ENOTDIR) {
		return fd, err
	}
	if fd, err = unix.Openat(dir, name, flags, 0); err != nil {
		return -1, err
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil || st.Mode&unix.S_IFMT == unix.S_IFLNK {
		unix.Close(fd)
		return -1, cmp.Or(err, errLink)
	}
	return fd, nil
}
