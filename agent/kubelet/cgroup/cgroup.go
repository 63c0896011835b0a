// Package cgroup manages the cgroups of pods through the cgroup file system. It supports cgroup v1
// and v2. There is one cgroup per quality-of-service (QoS) class and one per pod, below a
// configurable parent:
//
//	<parent>/kubepods                       guaranteed pods are directly below
//	<parent>/kubepods/burstable
//	<parent>/kubepods/besteffort/pod<UID>
//
// If the machine lacks a controller, its limits are not enforced, and a warning is logged once.
package cgroup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// Config is the configuration of a Manager.
type Config struct {
	// Root is the mount point of the cgroup file systems, "" for /sys/fs/cgroup.
	Root string
	// Name is the cgroup of all pods, as a path from the root of the hierarchy, "" for kubepods.
	// Several nodes on one machine need different names.
	Name string
	// Own is the cgroup to which this process moves if it is in the root, whose memory cannot be protected. "" means none.
	Own string
	// NoCPULimits disables CFS quotas.
	NoCPULimits bool
	// HasExclusiveCPUs, if not nil, reports whether a pod has CPUs of its own. It has no CFS quota then.
	HasExclusiveCPUs func(*corev1.Pod) bool
	// PodMaxPIDs limits the number of processes and threads of each pod. 0 or less means no limit.
	PodMaxPIDs int64
}

// podControllers are the controllers that are used for pods.
var podControllers = []string{"cpu", "cpuacct", "cpuset", "memory", "pids", "hugetlb", "blkio"}

// Manager creates and removes cgroups. Its state does not change after New.
type Manager struct {
	root string
	// kubePods is the path of the cgroup that holds all pods.
	kubePods string
	unified  bool
	noQuota  bool
	podPIDs  int64
	// exclusive is Config.HasExclusiveCPUs.
	exclusive func(*corev1.Pod) bool
	// dirs maps the controllers that are used for pods to their cgroup v1 mount points.
	dirs map[string]string
	// mounts are all mount points, because the container runtime also creates pod cgroups in
	// hierarchies that the kubelet does not use.
	mounts []string
	// missing are the controllers for limits that the kernel lacks.
	missing []string
	log     *slog.Logger
}

// New detects the machine's cgroup version and controllers. It returns an error only if no cgroup
// file system is mounted.
func New(cfg Config, log *slog.Logger) (*Manager, error) {
	m := &Manager{
		root: cmp.Or(cfg.Root, "/sys/fs/cgroup"), kubePods: path.Join("/", cmp.Or(cfg.Name, "kubepods")),
		noQuota: cfg.NoCPULimits, exclusive: cfg.HasExclusiveCPUs, podPIDs: max(cfg.PodMaxPIDs, 0), dirs: map[string]string{}, log: log,
	}
	if data, err := os.ReadFile(filepath.Join(m.root, "cgroup.controllers")); err == nil {
		m.unified, m.mounts = true, []string{m.root}
		m.reportMissing(strings.Fields(string(data)), []string{"cpu", "memory", "pids"})
		return m, nil
	}
	var have []string
	for _, controller := range podControllers {
		dir := filepath.Join(m.root, controller)
		if mounted(dir) {
			m.dirs[controller] = dir
			have = append(have, controller)
		}
	}
	if len(have) == 0 {
		return nil, fmt.Errorf("cgroup: no hierarchy is mounted below %s", m.root)
	}
	m.reportMissing(have, []string{"cpu", "memory", "pids"})
	entries, err := os.ReadDir(m.root)
	if err != nil {
		return nil, fmt.Errorf("cgroup: %w", err)
	}
	for _, e := range entries {
		if e.IsDir() { // the others are symbolic links
			m.mounts = append(m.mounts, filepath.Join(m.root, e.Name()))
		}
	}
	return m, nil
}

// mounted reports whether a directory is a hierarchy. systemd leaves empty directories for the
// controllers that it cannot mount.
func mounted(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, "cgroup.procs"))
	return err == nil
}

func (m *Manager) reportMissing(have, need []string) {
	var missing []string
	for _, controller := range need {
		if !slices.Contains(have, controller) {
			missing = append(missing, controller)
		}
	}
	if m.missing = missing; len(missing) > 0 {
		m.log.Warn("cgroup controllers are missing, their limits are not enforced", "controllers", strings.Join(missing, ","))
	}
}

// Unified reports whether the machine uses cgroup v2.
func (m *Manager) Unified() bool { return m.unified }

// qosPath returns the cgroup of a QoS class.
func (m *Manager) qosPath(qos corev1.PodQOSClass) string {
	switch qos {
	case corev1.PodQOSBurstable:
		return path.Join(m.kubePods, "burstable")
	case corev1.PodQOSBestEffort:
		return path.Join(m.kubePods, "besteffort")
	}
	return m.kubePods
}

// QOSPaths returns the cgroups of all pods and of the QoS classes, as paths from the root of the
// hierarchy.
func (m *Manager) QOSPaths() []string {
	return []string{m.kubePods, m.qosPath(corev1.PodQOSBurstable), m.qosPath(corev1.PodQOSBestEffort)}
}

// PodPath returns the path of a pod's cgroup from the root of the hierarchy. The CRI uses it as the
// cgroup parent of a sandbox.
func (m *Manager) PodPath(uid types.UID, qos corev1.PodQOSClass) string {
	return path.Join(m.qosPath(qos), "pod"+string(uid))
}

// Setup creates the cgroups of the QoS classes, and limits all pods together to the node's
// allocatable resources. Zero values of allocatable are not enforced.
func (m *Manager) Setup(allocatable Resources) error {
	if m.unified {
		if err := m.leaveRoot(); err != nil {
			m.log.Warn("the limits of pods are not enforced", "err", err)
		}
	}
	allocatable.CPUPeriod, allocatable.CPUQuota = 0, 0
	if err := m.ensure(m.kubePods, allocatable); err != nil {
		return err
	}
	if err := m.ensure(m.qosPath(corev1.PodQOSBurstable), Resources{CPUShares: minShares}); err != nil {
		return err
	}
	return m.ensure(m.qosPath(corev1.PodQOSBestEffort), Resources{CPUShares: minShares})
}

// SetBurstableShares sets the CPU weight of all burstable pods together. milliCPU is the sum of
// their requests.
func (m *Manager) SetBurstableShares(milliCPU int64) error {
	return m.apply(m.qosPath(corev1.PodQOSBurstable), Resources{CPUShares: MilliCPUToShares(milliCPU)})
}

// EnsurePod creates the pod's cgroup and sets its limits. It is idempotent.
func (m *Manager) EnsurePod(pod *corev1.Pod, qos corev1.PodQOSClass) error {
	r := m.podResources(pod, qos)
	// Don't change the PID limit of a running pod: it may have started with a higher one.
	if !m.Exists(pod.UID, qos) {
		r.PIDs = m.podPIDs
	}
	return m.ensure(m.PodPath(pod.UID, qos), r)
}

// podResources returns the limits of a pod's cgroup that this node enforces.
func (m *Manager) podResources(pod *corev1.Pod, qos corev1.PodQOSClass) Resources {
	r := PodResources(pod, qos)
	if m.noQuota {
		r.CPUQuota = 0
	} else if m.exclusive != nil && m.exclusive(pod) {
		r.CPUQuota = NoQuota
	}
	return r
}

// Exists reports whether the pod's cgroup exists.
func (m *Manager) Exists(uid types.UID, qos corev1.PodQOSClass) bool {
	_, err := os.Stat(m.anyDir(m.PodPath(uid, qos)))
	return err == nil
}

// anyDir returns the directory of a cgroup in one of the hierarchies.
func (m *Manager) anyDir(cg string) string {
	for _, controller := range podControllers {
		if dir := m.Dir(controller, cg); dir != "" {
			return dir
		}
	}
	return ""
}

// Dir returns the directory of a cgroup in a controller's hierarchy, "" if there is no such
// controller.
func (m *Manager) Dir(controller, cg string) string {
	if m.unified {
		return filepath.Join(m.root, cg)
	}
	if dir := m.dirs[controller]; dir != "" {
		return filepath.Join(dir, cg)
	}
	return ""
}

func (m *Manager) ensure(cg string, r Resources) error {
	if m.unified {
		if err := m.createV2(cg); err != nil {
			return err
		}
	} else if err := m.createV1(cg); err != nil {
		return err
	}
	return m.apply(cg, r)
}

// createV1 creates a cgroup in every v1 hierarchy. It starts at the top, because a new cpuset is
// empty until it gets its parent's CPUs and memory nodes.
func (m *Manager) createV1(cg string) error {
	for controller, mount := range m.dirs {
		dir := mount
		for part := range strings.SplitSeq(strings.Trim(cg, "/"), "/") {
			parent := dir
			dir = filepath.Join(dir, part)
			if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
				return fmt.Errorf("cgroup: %w", err)
			}
			if controller == "memory" {
				// Before Linux 5.11, a limit only includes the cgroups below if this is set, as systemd does, but not OpenRC. It
				// cannot be changed while there are any, so after an upgrade that waits for a reboot.
				_ = write(dir, "memory.use_hierarchy", "1")
			}
			if controller == "cpuset" {
				if err := inheritCpuset(parent, dir); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func inheritCpuset(parent, dir string) error {
	for _, name := range []string{"cpuset.cpus", "cpuset.mems"} {
		own, err := os.ReadFile(filepath.Join(dir, name))
		if err == nil && strings.TrimSpace(string(own)) != "" {
			continue
		}
		value, err := os.ReadFile(filepath.Join(parent, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return fmt.Errorf("cgroup: %w", err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), value, 0o644); err != nil {
			return fmt.Errorf("cgroup: %w", err)
		}
	}
	return nil
}

// createV2 creates a cgroup and enables the controllers in all its ancestors. A cgroup only has the
// controllers that its parent enables.
func (m *Manager) createV2(cg string) error {
	dir := m.root
	for part := range strings.SplitSeq(strings.Trim(cg, "/"), "/") {
		m.enableControllers(dir)
		dir = filepath.Join(dir, part)
		if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("cgroup: %w", err)
		}
	}
	m.enableControllers(dir)
	return nil
}

// enableControllers enables all available controllers for dir's children. Failures are only logged
// at debug level, since New has already reported missing controllers.
func (m *Manager) enableControllers(dir string) {
	data, err := os.ReadFile(filepath.Join(dir, "cgroup.controllers"))
	if err != nil {
		return
	}
	enabled, _ := os.ReadFile(filepath.Join(dir, "cgroup.subtree_control"))
	on := strings.Fields(string(enabled))
	for controller := range strings.FieldsSeq(string(data)) {
		if slices.Contains(on, controller) {
			continue
		}
		if err := os.WriteFile(filepath.Join(dir, "cgroup.subtree_control"), []byte("+"+controller), 0o644); err != nil {
			m.log.Debug("cgroup controller cannot be enabled", "controller", controller, "cgroup", dir, "err", err)
		}
	}
}
