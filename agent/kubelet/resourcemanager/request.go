package resourcemanager

import (
	"slices"

	corev1 "k8s.io/api/core/v1"
	resourcehelper "k8s.io/component-helpers/resource"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/topology"
)

// request is what a container is to get for itself.
type request struct {
	container *corev1.Container
	// init is true if the container ends before the next one starts.
	init   bool
	cpus   int
	memory topology.Amounts
}

// Manages reports whether the pod may get CPUs or memory of its own. Like upstream by default, this excludes pods with
// resources for the whole pod.
func (o Options) Manages(pod *corev1.Pod) bool {
	return (o.CPU.Static || o.Memory.Static) && container.QOS(pod) == corev1.PodQOSGuaranteed && !resourcehelper.IsPodLevelResourcesSet(pod)
}

// HasExclusiveCPUs reports whether one of the pod's containers gets CPUs of its own.
func (o Options) HasExclusiveCPUs(pod *corev1.Pod) bool {
	return o.CPU.Static && slices.ContainsFunc(o.requests(pod), func(r request) bool { return r.cpus > 0 })
}

// Manages is Options.Manages.
func (m *Manager) Manages(pod *corev1.Pod) bool { return m.cfg.Manages(pod) }

// requests returns the requests of the pod's containers, in the order in which these start.
func (o Options) requests(pod *corev1.Pod) []request {
	var out []request
	for i := range pod.Spec.InitContainers {
		c := &pod.Spec.InitContainers[i]
		out = append(out, request{container: c, init: !container.IsSidecar(c)})
	}
	for i := range pod.Spec.Containers {
		out = append(out, request{container: &pod.Spec.Containers[i]})
	}
	if !o.Manages(pod) {
		return out
	}
	for i := range out {
		list := out[i].container.Resources.Requests
		if cpu := list.Cpu(); o.CPU.Static && cpu.Value()*1000 == cpu.MilliValue() {
			out[i].cpus = int(min(cpu.Value(), 1<<20)) // more than any box has, and an int on all of them
		}
		if o.Memory.Static {
			out[i].memory = topology.AmountsOf(list)
		}
	}
	return out
}

// peak follows how much the containers of a pod need at the same time, while one starts after the other.
type peak struct{ lasting, most int64 }

func (p *peak) add(n int64, init bool) {
	p.most = max(p.most, p.lasting+n)
	if !init {
		p.lasting += n
	}
}

// together returns what the containers need at most at the same time.
func together(requests []request) (cpus int, memory topology.Amounts) {
	var cpu peak
	peaks, memory := map[corev1.ResourceName]peak{}, topology.Amounts{}
	for _, r := range requests {
		cpu.add(int64(r.cpus), r.init)
		for name, n := range r.memory {
			p := peaks[name]
			p.add(n, r.init)
			peaks[name], memory[name] = p, p.most
		}
	}
	return int(cpu.most), memory
}
