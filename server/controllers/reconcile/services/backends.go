package services

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/record"

	"skiff/server/controllers/reconcile/pods"
)

// Backends finds the pods of a service.
type Backends struct {
	Pods corelisters.PodLister
	// IsServer reports whether a node runs one of the cluster's servers.
	IsServer func(node string) bool
	// Events, if not nil, is told if pods are left out because there are too many.
	Events record.EventRecorder
}

// List returns the pods that the service selects. It includes mirror pods only from servers,
// because other nodes could create mirror pods with arbitrary labels and take over the traffic of
// any service.
func (b Backends) List(svc *corev1.Service) ([]*corev1.Pod, error) {
	selected, err := b.Pods.Pods(svc.Namespace).List(labels.Set(svc.Spec.Selector).AsSelectorPreValidated())
	return b.limit(svc, slices.DeleteFunc(selected, func(p *corev1.Pod) bool {
		_, mirror := p.Annotations[corev1.MirrorPodAnnotationKey]
		return mirror && !b.IsServer(p.Spec.NodeName)
	})), err
}

// maxCombinations limits the product of a service's ports and pods, which controllers form after each change.
// Nodes have no rules for more.
const maxCombinations = 150_000

// limit returns as many pods as maxCombinations allows, ready ones first.
func (b Backends) limit(svc *corev1.Service, all []*corev1.Pod) []*corev1.Pod {
	var named, longest int64
	for i := range svc.Spec.Ports {
		if svc.Spec.Ports[i].TargetPort.Type == intstr.String {
			named++
		}
	}
	for i := 0; named > 0 && i < len(all); i++ {
		longest = max(longest, containerPorts(all[i]))
	}
	// Finding a named port takes a comparison with each port of the pod, and these are cheap.
	most := int(maxCombinations / max(1, int64(len(svc.Spec.Ports))+named*longest/256))
	if len(all) <= most {
		return all
	}
	if b.Events != nil {
		b.Events.Eventf(svc, corev1.EventTypeWarning, "TooManyEndpoints", "Only %d of the selected pods become endpoints, because the Service has so many ports", most)
	}
	rank := func(p *corev1.Pod) int {
		if pods.IsReady(p) && p.DeletionTimestamp == nil {
			return 0
		}
		return 1
	}
	slices.SortFunc(all, func(one, other *corev1.Pod) int {
		return cmp.Or(rank(one)-rank(other), cmp.Compare(one.Name, other.Name))
	})
	return all[:most]
}

func containerPorts(p *corev1.Pod) (n int64) {
	for _, containers := range [][]corev1.Container{p.Spec.Containers, p.Spec.InitContainers} {
		for i := range containers {
			n += int64(len(containers[i].Ports))
		}
	}
	return n
}
