package volume

import (
	"fmt"
	"os"
	"path/filepath"

	corev1 "k8s.io/api/core/v1"

	"skiff/agent/kubelet/container"
	"skiff/internal/files/paths"
	"skiff/internal/host/mounts"
)

// hostPath returns where a hostPath volume is.
func (m *Manager) hostPath(path string) (v container.Volume, err error) {
	if m.cfg.HostPath != nil {
		if path, err = m.cfg.HostPath(path); err != nil {
			return v, err
		}
	}
	return m.guard(path)
}

// checkHostPath checks that the path on the node has the expected type, and creates it if the type
// is one of the OrCreate types. noLinks is as in container.Volume.
func checkHostPath(h *corev1.HostPathVolumeSource, noLinks bool) error {
	info, err := os.Stat(h.Path)
	exists := err == nil
	if !exists { // without a type, the runtime creates it
		if err := mounts.CheckPresent(h.Path); err != nil {
			return err
		}
	}
	if h.Type == nil || *h.Type == corev1.HostPathUnset {
		return nil
	}
	switch *h.Type {
	case corev1.HostPathDirectoryOrCreate:
		if !exists {
			return makeDir(h.Path, noLinks)
		}
		return expect(info.IsDir(), "%s is not a directory", h.Path)
	case corev1.HostPathDirectory:
		return expect(exists && info.IsDir(), "%s is not a directory", h.Path)
	case corev1.HostPathFileOrCreate:
		if !exists {
			return makeFile(h.Path, noLinks)
		}
		return expect(info.Mode().IsRegular(), "%s is not a file", h.Path)
	case corev1.HostPathFile:
		return expect(exists && info.Mode().IsRegular(), "%s is not a file", h.Path)
	case corev1.HostPathSocket:
		return expect(exists && info.Mode()&os.ModeSocket != 0, "%s is not a socket file", h.Path)
	case corev1.HostPathCharDev:
		return expect(exists && info.Mode()&os.ModeCharDevice != 0, "%s is not a character device", h.Path)
	case corev1.HostPathBlockDev:
		return expect(exists && info.Mode()&os.ModeDevice != 0 && info.Mode()&os.ModeCharDevice == 0, "%s is not a block device", h.Path)
	}
	return fmt.Errorf("%s is an invalid volume type", *h.Type)
}

func expect(ok bool, format, path string) error {
	if ok {
		return nil
	}
	return fmt.Errorf("hostPath type check failed: "+format, path)
}

func makeDir(path string, noLinks bool) error {
	if noLinks {
		return paths.MkdirAll(path)
	}
	if err := os.MkdirAll(path, 0o755); err != nil {
		return err
	}
	return os.Chmod(path, 0o755)
}

func makeFile(path string, noLinks bool) error {
	if _, err := os.Stat(filepath.Dir(path)); err != nil {
		return err
	}
	if noLinks {
		dir, err := paths.Hold(filepath.Dir(path))
		if err != nil {
			return err
		}
		defer dir.Close()
		path = filepath.Join(dir.Path(), filepath.Base(path))
	}
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_RDONLY, 0o644)
	if info, statErr := os.Stat(path); err != nil && statErr == nil && info.Mode().IsRegular() {
		return nil // for another pod, a moment ago
	}
	if err != nil {
		return err
	}
	return f.Close()
}
