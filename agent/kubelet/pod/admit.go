package pod

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
)

// rejection is the reason that a pod cannot run on this node.
type rejection struct{ reason, message string }

// admit decides whether the pod may run on this node. The scheduler made the same checks, but pods
// can bypass it, and two schedulers may decide concurrently.
func (w *worker) admit() bool {
	w.m.admitting.Lock()
	defer w.m.admitting.Unlock()
	// A pod that already runs was admitted before the kubelet restarted.
	if len(w.runtime.containers)+len(w.runtime.sandboxes) == 0 && !w.hasRunHere() {
		if w.m.shuttingDown.Load() {
			return false
		}
		node, err := w.m.cfg.GetNode()
		if err != nil {
			w.wake(time.Now().Add(time.Second))
			return false
		}
		if r := w.m.checkAdmission(w.pod, node); r != nil {
			if w.m.fitsSoon(w.pod, node, r) {
				w.wake(time.Now().Add(roomRetry))
			} else {
				w.reject(r)
			}
			return false
		}
	}
	w.admitted = true
	w.publish() // the next admission must count this pod
	return true
}

// hasRunHere reports whether the pod has had containers on this box, even if the runtime has lost them.
func (w *worker) hasRunHere() bool {
	if !slices.ContainsFunc(w.pod.Status.ContainerStatuses, func(s corev1.ContainerStatus) bool { return s.ContainerID != "" }) {
		return false
	}
	_, err := os.Stat(w.m.cfg.Node.PodDir(w.uid))
	return err == nil
}

// reject ends a pod that has not been started.
func (w *worker) reject(r *rejection) {
	w.event(corev1.EventTypeWarning, r.reason, r.message)
	w.termination = &termination{phase: corev1.PodFailed, reason: r.reason, message: "Pod was rejected: " + r.message}
}

// checkAdmission checks the pod against the node and the pods already admitted to it.
func (m *Manager) checkAdmission(pod *corev1.Pod, node *corev1.Node) *rejection {
	if m.cfg.Pressure != nil {
		if message := m.cfg.Pressure(pod); message != "" {
			return &rejection{reasonEvicted, message}
		}
	}
	if os, ok := pod.Labels[corev1.LabelOSStable]; ok && os != runtime.GOOS {
		return &rejection{"PodOSSelectorNodeLabelDoesNotMatch", "Failed to admit pod as the `kubernetes.io/os` label doesn't match node label"}
	}
	if pod.Spec.OS != nil && string(pod.Spec.OS.Name) != runtime.GOOS {
		return &rejection{"PodOSNotSupported", "Failed to admit pod as the OS field doesn't match node OS"}
	}
	if err := checkSysctls(pod, m.cfg.AllowedUnsafeSysctls); err != nil {
		return &rejection{"SysctlForbidden", "forbidden sysctl: " + err.Error()}
	}
	if r := checkAppArmor(pod); r != nil {
		return r
	}
	others := m.admittedPods(pod)
	if r := m.fits(pod, node, others); r != nil {
		return r
	}
	if pod.Spec.NodeName != "" && pod.Spec.NodeName != node.Name {
		return predicate("NodeName", "node(s) didn't match the requested node name")
	}
	if match, err := nodeaffinity.GetRequiredNodeAffinity(pod).Match(node); err != nil || !match {
		return predicate("NodeAffinity", "node(s) didn't match Pod's node affinity/selector")
	}
	if portsTaken(pod, others) || m.portsReserved(pod) {
		return predicate("NodePorts", "node(s) didn't have free ports for the requested pod ports")
	}
	if !isStatic(pod) && hasUntoleratedTaint(pod, node) {
		return predicate("TaintToleration", "node(s) had taints that the pod didn't tolerate")
	}
	return nil
}

func predicate(name, text string) *rejection {
	return &rejection{name, fmt.Sprintf("Predicate %s failed: %s", name, text)}
}

// admittedPods returns the other pods that currently hold node resources.
func (m *Manager) admittedPods(pod *corev1.Pod) []*corev1.Pod {
	var out []*corev1.Pod
	m.eachWorker(func(w *worker) {
		if s := w.snapshot.Load(); s != nil && s.admitted && !s.done && s.pod.UID != pod.UID {
			out = append(out, s.pod)
		}
	})
	return out
}

// hasUntoleratedTaint reports whether the node has a NoExecute taint that the pod does not
// tolerate.
func hasUntoleratedTaint(pod *corev1.Pod, node *corev1.Node) bool {
	for i := range node.Spec.Taints {
		t := &node.Spec.Taints[i]
		if t.Effect == corev1.TaintEffectNoExecute && !tolerates(pod.Spec.Tolerations, t) {
			return true
		}
	}
	return false
}

func tolerates(tolerations []corev1.Toleration, taint *corev1.Taint) bool {
	for _, t := range tolerations {
		if t.Effect != "" && t.Effect != taint.Effect || t.Key != "" && t.Key != taint.Key {
			continue
		}
		if t.Operator == corev1.TolerationOpExists || t.Key == "" && t.Operator == "" || t.Value == taint.Value {
			return true
		}
	}
	return false
}

// checkAppArmor rejects a pod that requests an AppArmor profile if the kernel has AppArmor
// disabled.
func checkAppArmor(pod *corev1.Pod) *rejection {
	wants := func(p *corev1.AppArmorProfile) bool {
		return p != nil && p.Type != corev1.AppArmorProfileTypeUnconfined
	}
	asked := pod.Spec.SecurityContext != nil && wants(pod.Spec.SecurityContext.AppArmorProfile)
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			asked = asked || list[i].SecurityContext != nil && wants(list[i].SecurityContext.AppArmorProfile)
		}
	}
	if !asked {
		return nil
	}
	if data, err := os.ReadFile("/sys/module/apparmor/parameters/enabled"); err == nil && strings.HasPrefix(string(data), "Y") {
		return nil
	}
	return &rejection{"AppArmor", "Cannot enforce AppArmor: AppArmor is not enabled on the host"}
}
