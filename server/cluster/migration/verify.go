package migration

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/handover"
	"skiff/internal/protocol/health"
)

// verify compares the applications with what was ready in k3s, for the box that is moving. While other boxes wait, any
// application may need one of them, so the box has only failed at those of which it cannot even start a container.
func (s *Service) verify(name string) (answer handover.Response, _ error) {
	if n, _ := s.Nodes.Get(name); n != nil && !nodeutil.IsReady(n) { // a server without an agent has none
		answer.Failed = append(answer.Failed, "node "+name+" is not Ready")
	}
	nodes := s.cachedNodes()
	answer.Waiting = names(nodes, name, handover.IsHeld)
	for _, n := range nodes {
		if n.Name != name && handover.PhaseOf(n) != handover.Moved {
			continue
		}
		plan, err := handover.PlanOf(n)
		if err != nil {
			return answer, err
		}
		for workload, pods := range s.workloadsOn(n.Name) {
			want := min(plan.Ready[workload], len(pods)) // it may have been scaled down
			if count(pods, isReady) >= want {
				continue
			}
			text := fmt.Sprintf("%s on %s: %s", workload, n.Name, whyNotReady(pods))
			if n.Name == name && (len(answer.Waiting) == 0 || count(pods, hasStarted) < want) {
				answer.Failed = append(answer.Failed, text)
			} else {
				answer.NotReady = append(answer.NotReady, text)
			}
		}
	}
	slices.Sort(answer.Failed)
	slices.Sort(answer.NotReady)
	return answer, nil
}

func (s *Service) podsOn(node string) []*corev1.Pod {
	all, _ := s.Pods.List(labels.Everything()) // a cache does not fail
	return slices.DeleteFunc(all, func(p *corev1.Pod) bool { return p.Spec.NodeName != node })
}

func (s *Service) workloadsOn(node string) map[string][]*corev1.Pod {
	all := map[string][]*corev1.Pod{}
	for _, p := range s.podsOn(node) {
		if p.DeletionTimestamp == nil && p.Status.Phase != corev1.PodSucceeded {
			all[handover.Workload(p)] = append(all[handover.Workload(p)], p)
		}
	}
	return all
}

func count(pods []*corev1.Pod, is func(*corev1.Pod) bool) (n int) {
	for _, p := range pods {
		if is(p) {
			n++
		}
	}
	return n
}

func isReady(p *corev1.Pod) bool {
	return slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue })
}

// hasStarted reports whether every container has run whose turn has come.
func hasStarted(p *corev1.Pod) bool {
	for _, c := range p.Status.InitContainerStatuses {
		if !hasRun(c) {
			return false
		}
		if !c.Ready {
			return true // the others wait for it
		}
	}
	all := p.Status.ContainerStatuses
	return handover.IsActive(p) && len(all) > 0 && !slices.ContainsFunc(all, func(c corev1.ContainerStatus) bool { return !hasRun(c) })
}

func hasRun(c corev1.ContainerStatus) bool {
	ended := cmp.Or(c.State.Terminated, c.LastTerminationState.Terminated)
	return c.State.Running != nil || ended != nil && ended.Reason != "StartError"
}

func whyNotReady(pods []*corev1.Pod) string {
	p := pods[slices.IndexFunc(pods, func(p *corev1.Pod) bool { return !isReady(p) })]
	reason := cmp.Or(p.Status.Reason, "not ready")
	for _, c := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		if c.State.Waiting != nil {
			reason = c.State.Waiting.Reason
			break
		}
	}
	return health.Line("pod " + p.Name + ": " + reason)
}
