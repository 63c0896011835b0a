package host

import (
	"path/filepath"
	"slices"
	"strings"

	"skiff/runtime/instance"
)

// HeldByPods lists everything that pods on the host use on the machine, one item per line:
// processes and their links, mounts, cgroups, addresses, sockets, and records of sandboxes,
// containers and volumes. Without pods, it is empty.
func (h *Host) HeldByPods() []string {
	h.t.Helper()
	var held []string
	pids, err := h.place.processes()
	if err != nil {
		h.t.Error(err)
	}
	for _, pid := range pids {
		if h.process == nil || pid != h.PID() {
			held = append(held, describeProcess(pid))
		}
	}
	for _, line := range h.State().Minus(h.empty) {
		if strings.HasPrefix(line, "link ") && strings.HasSuffix(line, "(veth)") {
			held = append(held, line)
		}
	}
	in := instance.Of(h.DataDir)
	// The node keeps these directories mounted until it stops, so that the mounts below them propagate.
	root := filepath.Join(h.DataDir, "kubelet")
	ofNode := []string{filepath.Join(h.DataDir, "pods"), root, filepath.Join(root, "pods")}
	for _, point := range h.mounts(in) {
		if !slices.Contains(ofNode, point) {
			held = append(held, "mount "+point)
		}
	}
	patterns := []string{
		filepath.Join(h.DataDir, "pods/*"), filepath.Join(h.DataDir, "logs/pods/*"),
		filepath.Join(in.RunDir(), "cni/[0-9]*"), filepath.Join(in.RunDir(), "s/*"),
		filepath.Join(in.RunDir(), "containerd/*/k8s.io/*"), filepath.Join(in.RunDir(), "containerd/*/netns/*"),
		filepath.Join(in.RunDir(), "containerd/tasks/*"), filepath.Join(in.RunDir(), "containerd/tasks/*/exec/*"),
		filepath.Join(in.RunDir(), "containerd/*/sandboxes/*"), filepath.Join(h.DataDir, "containerd/*/sandboxes/*"),
		filepath.Join(h.DataDir, "containerd/*/containers/*"), filepath.Join(h.DataDir, "containerd/*/k8s.io/*"),
	}
	for _, dir := range cgroups(in) {
		patterns = append(patterns, dir+"/pod*", dir+"/*/pod*")
	}
	for _, pattern := range patterns {
		found, err := filepath.Glob(pattern)
		if err != nil {
			h.t.Error(err)
		}
		held = append(held, found...)
	}
	slices.Sort(held)
	return held
}
