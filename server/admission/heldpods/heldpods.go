// Package heldpods implements the admission plugin HeldPods. While a cluster moves in from k3s, the boxes that have not
// moved yet still run their pods, although their nodes look lost. This plugin is the one place that keeps such a pod from
// getting a successor on another node, whoever asks for it: a controller, an operator or a person.
package heldpods

import (
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apiserver/pkg/authentication/user"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/protocol/handover"
	"skiff/server/admission"
)

// byWorkload indexes the held nodes by what k3s runs there. The index is empty unless there is a move.
const byWorkload = "skiff.held-workload"

// Plugin is the admission plugin HeldPods.
type Plugin struct {
	nodes cache.Indexer
	pods  corelisters.PodLister
}

// New returns the plugin. It adds an index to nodes.
func New(nodes cache.Indexer, pods corelisters.PodLister) *Plugin {
	_ = nodes.AddIndexers(cache.Indexers{byWorkload: heldWorkloads}) // fails only if it is there
	return &Plugin{nodes: nodes, pods: pods}
}

func heldWorkloads(obj any) ([]string, error) {
	n, ok := obj.(*corev1.Node)
	if !ok || !handover.IsHeld(n) {
		return nil, nil
	}
	plan, _ := handover.PlanOf(n) // an error would stop the informer
	return slices.Collect(maps.Keys(plan.Pods)), nil
}

// Name implements admission.Plugin.
func (*Plugin) Name() string { return "HeldPods" }

// Admit implements admission.Mutator. If a held node has fewer pods of a workload than k3s runs there, the next one is
// bound to it. That happens after a box has gone back, or if its kubelet has failed a pod.
func (p *Plugin) Admit(_ context.Context, a *admission.Attributes) error {
	pod, ok := a.Object.(*corev1.Pod)
	if !ok || a.Operation != admission.Create || !a.Is("", "pods", "") || pod.Spec.NodeName != "" || len(pod.Spec.SchedulingGates) > 0 {
		return nil
	}
	workload := workloadOf(a, pod)
	for _, n := range p.holders(workload) {
		if plan, _ := handover.PlanOf(n); len(p.podsOn(n, a.Namespace, workload)) < plan.Pods[workload] {
			pod.Spec.NodeName = n.Name
			break
		}
	}
	return nil
}

// Validate implements admission.Validator.
func (p *Plugin) Validate(_ context.Context, a *admission.Attributes) error {
	switch {
	case a.Resource.Group == "" && a.Resource.Resource == "nodes":
		return checkNode(a)
	case a.Is("batch", "jobs", "") && a.Operation == admission.Delete: // a CronJob that replaces it would use another name
		workload := handover.WorkloadName("Job", a.Namespace, a.Name)
		if held := p.holders(workload); len(held) > 0 {
			return refuse(a, workload, held[0])
		}
	case a.Is("", "pods", "") && a.Operation == admission.Create:
		return p.checkNew(a)
	case a.Is("", "pods", "eviction"):
		if pod, err := p.pods.Pods(a.Namespace).Get(a.Name); err == nil {
			return p.checkEnd(a, pod)
		}
	case a.Resource.Group == "" && a.Resource.Resource == "pods":
		if old, ok := a.OldObject.(*corev1.Pod); ok {
			return p.checkEnd(a, old)
		}
	}
	return nil
}

// checkNode protects the record of the move, which admits boxes and holds the pods of all namespaces.
func checkNode(a *admission.Attributes) error {
	node, ok := a.Object.(*corev1.Node)
	if !ok || slices.Contains(a.User.GetGroups(), user.SystemPrivilegedGroup) {
		return nil
	}
	var before map[string]string
	if old, ok := a.OldObject.(*corev1.Node); ok {
		before = old.Annotations
	}
	for _, key := range []string{handover.PhaseAnnotation, handover.PlanAnnotation, handover.SecretAnnotation} {
		if node.Annotations[key] != before[key] {
			return a.Forbidden(fmt.Errorf("only an administrator may change the annotation %s", key))
		}
	}
	return nil
}

// checkEnd refuses what makes a controller stop counting a held pod.
func (p *Plugin) checkEnd(a *admission.Attributes, old *corev1.Pod) error {
	n := p.heldNode(old.Spec.NodeName)
	if n == nil || !handover.IsReplaceable(old) || a.User.GetName() == "system:node:"+n.Name { // its kubelet runs only if k3s does not
		return nil
	}
	if pod, ok := a.Object.(*corev1.Pod); ok && handover.IsActive(pod) && isCountedAlike(pod, old) {
		return nil
	}
	return refuse(a, "it", n)
}

func isCountedAlike(pod, old *corev1.Pod) bool {
	return labels.SelectorFromValidatedSet(old.Labels).Matches(labels.Set(pod.Labels)) &&
		equality.Semantic.DeepEqual(metav1.GetControllerOfNoCopy(pod), metav1.GetControllerOfNoCopy(old))
}

// checkNew refuses a pod whose controller does not count the held pods of its workload: the next ReplicaSet of a
// rollout, or a workload that was created again. Other replicas come and go as usual.
func (p *Plugin) checkNew(a *admission.Attributes) error {
	pod, ok := a.Object.(*corev1.Pod)
	if !ok || pod.Spec.NodeName != "" && slices.Contains(a.User.GetGroups(), user.SystemPrivilegedGroup) { // the move itself
		return nil
	}
	workload := workloadOf(a, pod)
	held := p.holders(workload)
	if slices.ContainsFunc(held, func(n *corev1.Node) bool { return n.Name == pod.Spec.NodeName }) {
		return nil
	}
	for _, n := range held {
		if !slices.ContainsFunc(p.podsOn(n, a.Namespace, workload), func(other *corev1.Pod) bool { return isSibling(pod, other) }) {
			return refuse(a, workload, n)
		}
	}
	return nil
}

func isSibling(a, b *corev1.Pod) bool {
	x, y := metav1.GetControllerOfNoCopy(a), metav1.GetControllerOfNoCopy(b)
	return x != nil && y != nil && x.UID == y.UID
}

func workloadOf(a *admission.Attributes, pod *corev1.Pod) string {
	if pod.Namespace == "" {
		named := *pod
		named.Namespace, pod = a.Namespace, &named
	}
	return handover.Workload(pod)
}

func (p *Plugin) heldNode(name string) *corev1.Node {
	obj, _, _ := p.nodes.GetByKey(name) // a cache does not fail
	if n, ok := obj.(*corev1.Node); ok && handover.IsHeld(n) {
		return n
	}
	return nil
}

// holders returns the held nodes on which k3s runs a workload.
func (p *Plugin) holders(workload string) (nodes []*corev1.Node) {
	all, _ := p.nodes.ByIndex(byWorkload, workload) // New has added the index
	for _, obj := range all {
		nodes = append(nodes, obj.(*corev1.Node))
	}
	return nodes
}

func (p *Plugin) podsOn(n *corev1.Node, namespace, workload string) []*corev1.Pod {
	all, _ := p.pods.Pods(namespace).List(labels.Everything()) // a cache does not fail
	return slices.DeleteFunc(all, func(pod *corev1.Pod) bool {
		return pod.Spec.NodeName != n.Name || !handover.IsActive(pod) || pod.DeletionTimestamp != nil || handover.Workload(pod) != workload
	})
}

func refuse(a *admission.Attributes, what string, n *corev1.Node) error {
	return a.Forbidden(fmt.Errorf("k3s may still be running %s on node %s: move that box first, `skiff status` says how", what, n.Name))
}
