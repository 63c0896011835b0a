package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"
)

// Upstream changes the group of a volume's files when it mounts the volume for a pod, and its mounts tell it later that
// this is done, and who else has the volume. Local volumes are used in place here, so a symbolic link stands for
// the mount: <pods>/<UID>/mounted/NAME points to MountsID and the volume's location.
const mountedDir = "mounted"

// MountsID changes when the mounts that drivers have made disappear: after a reboot, and in a new mount
// namespace, as a container has after a restart.
var MountsID = sync.OnceValue(func() string {
	boot, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	ns, _ := os.Readlink("/proc/self/ns/mnt")
	return strings.TrimSpace(string(boot)) + "/" + ns
})

// handOverAll gives the pod's new volumes to its fsGroup. That takes as long as it takes, unless ctx ends.
func (m *Manager) handOverAll(ctx context.Context, pod *corev1.Pod) error {
	for i := range pod.Spec.Volumes {
		name := pod.Spec.Volumes[i].Name
		v, _ := m.driven.get(pod.UID, name)
		s := v.ungrouped
		if s == nil {
			continue
		}
		_, err := call(ctx, &m.calls, pod.Namespace, s.Dir, func(ctx context.Context) (struct{}, error) { return struct{}{}, m.handOver(ctx, s, v) })
		if err != nil && ctx.Err() != nil {
			return ctx.Err()
		} else if err != nil {
			return &MountError{Message: fmt.Sprintf("MountVolume.SetUp failed for volume %q : %v", s.volumeName(), err)}
		}
		v.ungrouped = nil
		m.driven.add(s, v)
	}
	return nil
}

// handOver changes the group once per pod and boot. Like upstream, it leaves a local volume alone that another
// pod has, and changes others for each pod.
func (m *Manager) handOver(ctx context.Context, s *Source, v drivenVolume) error {
	location, group := s.Dir, FSGroup(s.Pod)
	if s.Volume != nil && s.Volume.Spec.Local != nil {
		location = filepath.Clean(s.Volume.Spec.Local.Path)
	}
	link, mark := filepath.Join(m.dir(s.Pod.UID), mountedDir, s.Name), MountsID()+":"+location
	had, err := os.Readlink(link)
	if strings.HasPrefix(had, MountsID()+":") {
		return nil
	}
	// The link is missing if an older version has started the pod, or if the disk was full.
	if err == nil || !hasStartedWith(s.Pod, s.Name) {
		unlock, err := m.handovers.Lock(ctx, location)
		if err != nil {
			return err
		}
		defer unlock()
		switch {
		case group == nil:
		case m.isMountedElsewhere(s, mark):
			m.warnOfOtherGroup(s, v.Path, *group)
		case !v.ReadOnly:
			now, err := m.guardAgain(v.Volume)
			if err == nil {
				err = withDir(now, func(dir string) error { return m.changeGroup(ctx, s, dir, *group) })
			}
			if err != nil {
				return err
			}
		}
	}
	if err := replaceLink(mark, link); err != nil {
		m.cfg.Log.Warn("cannot record that a pod has a volume", "pod", s.Pod.Namespace+"/"+s.Pod.Name, "volume", s.Name, "err", err)
	}
	return nil
}

func replaceLink(target, link string) error {
	if err := os.Mkdir(filepath.Dir(link), 0o750); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	_ = os.Remove(link) // Symlink fails if it stays
	return os.Symlink(target, link)
}

// hasStartedWith reports whether a container that mounts the volume has ever been started.
func hasStartedWith(pod *corev1.Pod, volume string) bool {
	statuses := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	return slices.ContainsFunc(slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers), func(c corev1.Container) bool {
		return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == volume }) &&
			slices.ContainsFunc(statuses, func(s corev1.ContainerStatus) bool { return s.Name == c.Name && s.ContainerID != "" })
	})
}

// isMountedElsewhere reports whether another pod has a link with the mark.
func (m *Manager) isMountedElsewhere(s *Source, mark string) bool {
	pods, _ := m.Pods() // what cannot be read has been torn down
	for _, pod := range pods {
		dir := filepath.Join(m.dir(pod), mountedDir)
		links, _ := os.ReadDir(dir)
		for _, link := range links {
			if target, _ := os.Readlink(filepath.Join(dir, link.Name())); target == mark && pod != s.Pod.UID {
				return true
			}
		}
	}
	return false
}

func (m *Manager) warnOfOtherGroup(s *Source, dir string, group int64) {
	var st unix.Stat_t
	if unix.Stat(dir, &st) == nil && int64(st.Gid) != group {
		m.cfg.Node.Warn(s.Pod, "AlreadyMountedVolume",
			fmt.Sprintf("The requested fsGroup is %d, but the volume %s has GID %d. The volume may not be shareable.", group, s.volumeName(), st.Gid))
	}
}

func (m *Manager) changeGroup(ctx context.Context, s *Source, dir string, group int64) error {
	o := newOwnership(group, false)
	done := make(chan error, 1)
	go func() { done <- o.change(ctx, dir, policy(s.Pod)) }()
	err := m.awaitChange(s, o, done)
	if o.refused != nil {
		m.cfg.Log.Warn("cannot apply fsGroup to all files of a volume", "pod", s.Pod.Namespace+"/"+s.Pod.Name, "volume", s.Name, "err", o.refused)
	}
	return err
}

// awaitChange returns the result of a change, and reports its progress with upstream's events.
func (m *Manager) awaitChange(s *Source, o *ownership, done <-chan error) error {
	dir := strings.TrimPrefix(s.Dir, m.cfg.PodsDir+"/")
	for first, delay := true, 30*time.Second; ; first, delay = false, time.Minute {
		select {
		case err := <-done:
			return err
		case <-time.After(delay):
		}
		message := fmt.Sprintf("Setting volume ownership for %s, processed %d files.", dir, o.visited.Load())
		if first {
			message = "Setting volume ownership for " + dir + " is taking longer than expected, consider using OnRootMismatch - " +
				"https://kubernetes.io/docs/tasks/configure-pod-container/security-context/#configure-volume-permission-and-ownership-change-policy-for-pods"
		}
		m.cfg.Node.Warn(s.Pod, "VolumePermissionChangeInProgress", message)
	}
}
