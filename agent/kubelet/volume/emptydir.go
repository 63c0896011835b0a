package volume

import (
	"fmt"
	"os"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	resourcehelper "k8s.io/component-helpers/resource"

	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/container"
	"skiff/internal/kube/quantity"
)

// setUpEmptyDir creates a world-writable directory on disk, in memory or on huge pages.
func (m *Manager) setUpEmptyDir(pod *corev1.Pod, v *corev1.Volume) error {
	dir := m.path(pod.UID, v)
	fresh := false
	if _, err := os.Stat(dir); os.IsNotExist(err) {
		fresh = true
	}
	if err := os.MkdirAll(dir, 0o750); err != nil {
		return err
	}
	medium, mode := v.EmptyDir.Medium, os.FileMode(0o777)
	switch {
	case medium == corev1.StorageMediumDefault:
	case medium == corev1.StorageMediumMemory:
		mode |= os.ModeSticky // as in upstream; some programs refuse a /tmp without it
		is, err := m.cfg.Mounter.IsMountPoint(dir)
		if err != nil {
			return err
		}
		if !is {
			fresh = true
			if err := tmpfs(m.cfg.Mounter, dir, m.memoryOptions(pod, v)); err != nil {
				return err
			}
		}
	case strings.HasPrefix(string(medium), string(corev1.StorageMediumHugePages)):
		if is, err := m.cfg.Mounter.IsMountPoint(dir); is || err != nil {
			return err
		}
		fresh = true
		size, err := hugepageSize(pod, medium)
		if err != nil {
			return err
		}
		if err := m.cfg.Mounter.Mount("nodev", dir, "hugetlbfs", 0, "pagesize="+size); err != nil {
			return err
		}
	default:
		return fmt.Errorf("unknown storage medium %q", medium)
	}
	if !fresh {
		return nil
	}
	// The mode of MkdirAll is subject to the umask.
	if err := os.Chmod(dir, mode); err != nil {
		return err
	}
	return setVolumeOwnership(dir, FSGroup(pod), false)
}

// memoryOptions returns the mount options that limit the size of a tmpfs to the volume's size
// limit, the pod's memory limit or the node's allocatable memory, whichever is smallest.
func (m *Manager) memoryOptions(pod *corev1.Pod, v *corev1.Volume) string {
	size := int64(0)
	lower := func(n int64) {
		if n > 0 && (size == 0 || n < size) {
			size = n
		}
	}
	if m.cfg.Node != nil {
		allocatable := m.cfg.Node.Allocatable()
		lower(allocatable.Memory().Value())
	}
	lower(cgroup.PodResources(pod, container.QOS(pod)).Memory)
	if v.EmptyDir.SizeLimit != nil {
		lower(v.EmptyDir.SizeLimit.Value())
	}
	if size == 0 {
		return ""
	}
	return "size=" + strconv.FormatInt(size, 10)
}

// hugepageSize returns the medium's huge page size, or else the only size that the pod requests. The pod must request it,
// because not all kernels can limit huge pages, and it would take those of others.
func hugepageSize(pod *corev1.Pod, medium corev1.StorageMedium) (string, error) {
	var wanted, found int64
	if size, ok := strings.CutPrefix(string(medium), string(corev1.StorageMediumHugePagesPrefix)); ok {
		q, err := quantity.Parse(size)
		if err != nil {
			return "", fmt.Errorf("huge page size %q: %w", size, err)
		}
		wanted = q.Value()
	}
	for name := range resourcehelper.PodRequests(pod, resourcehelper.PodResourcesOptions{ExcludeOverhead: true}) {
		size, ok := strings.CutPrefix(string(name), corev1.ResourceHugePagesPrefix)
		if !ok {
			continue
		}
		q, err := quantity.Parse(size)
		switch {
		case err != nil:
			return "", fmt.Errorf("huge page size %q: %w", size, err)
		case medium != corev1.StorageMediumHugePages && q.Value() != wanted:
		case found != 0 && found != q.Value():
			return "", fmt.Errorf("medium: %s can't be used if container requests multiple huge page sizes", medium)
		default:
			found = q.Value()
		}
	}
	if found == 0 {
		return "", fmt.Errorf("medium %s: hugePages storage requested, but there is no resource request for huge pages", medium)
	}
	return strconv.FormatInt(found, 10), nil
}
