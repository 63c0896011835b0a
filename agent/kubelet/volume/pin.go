package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/container"
	"skiff/internal/files/paths"
	"skiff/internal/host/mounts"
)

// pinsDir is like subPathsDir, for volumes with NoLinks. Those are folders of the user, which a deletion of the data
// directory must not reach, so they are only mounted here while a container starts.
const pinsDir = "volume-pins"

// guard returns the volume for a path of the node. It has NoLinks if other containers can change where that leads.
func (m *Manager) guard(path string) (container.Volume, error) {
	if m.cfg.Exposed == nil {
		return container.Volume{Path: path}, nil
	}
	target, err := m.cfg.Exposed(path)
	return container.Volume{Path: cmp.Or(target, path), NoLinks: target != "", IsOfNode: true}, err
}

// guardAgain guards a volume that was set up earlier. Its path may have become part of a tree since.
func (m *Manager) guardAgain(v container.Volume) (container.Volume, error) {
	if !v.IsOfNode {
		return v, nil
	}
	now, err := m.guard(cmp.Or(v.Device, v.Path))
	if v.Device != "" {
		return v, cmp.Or(err, checkDevice(now))
	}
	v.Path, v.NoLinks = now.Path, v.NoLinks || now.NoLinks
	return v, err
}

// checkDevice refuses the path of a disk if containers can put a device node there, for any disk of the box.
func checkDevice(v container.Volume) error {
	if v.NoLinks && !paths.Within(v.Path, "/dev") {
		return fmt.Errorf("the device %s is in a directory that containers write to: name it by its path in /dev", v.Path)
	}
	return nil
}

// withDir calls use with a path of the volume's directory that no container can redirect meanwhile.
func withDir(v container.Volume, use func(dir string) error) error {
	if !v.NoLinks {
		return use(v.Path)
	}
	held, err := paths.Hold(v.Path)
	if err != nil {
		return err
	}
	defer held.Close()
	return use(held.Dir())
}

// toPin returns the path that SubPath must open without following links, "" if sub is an ordinary subPath.
func (m *Manager) toPin(v container.Volume, sub string) (string, error) {
	at := container.Volume{Path: filepath.Join(v.Path, sub), NoLinks: v.NoLinks}
	if v.IsOfNode {
		var err error // would reveal the node's files to the pod
		if at, err = m.guard(at.Path); err != nil || at.NoLinks && !paths.Within(at.Path, paths.Resolve(v.Path)) {
			return "", fmt.Errorf("a part of subPath %s %w", sub, paths.ErrPlanted)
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
	var held paths.Held
	err := orAsUser(userOf(pod, containerName), func() (err error) {
		held, err = paths.HoldOrCreate(path) // as in Docker
		return err
	})
	target := filepath.Join(m.dir(pod.UID), pinsDir, containerName, strconv.Itoa(index))
	if err == nil {
		defer held.Close()
		err = m.bindFor(pod, name, int(held), target)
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
