// Package defaultpreemption provides the plugin that makes room for a pod that fits on no node. It
// deletes pods of lower priority on one node, as few and as unimportant ones as possible. The pod
// is nominated for that node and scheduled there when they are gone.
package defaultpreemption

import (
	"context"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes"
	policylisters "k8s.io/client-go/listers/policy/v1"
	"k8s.io/client-go/tools/cache"
	corev1helpers "k8s.io/component-helpers/scheduling/corev1"

	"skiff/internal/kube/informers"
	"skiff/scheduler/framework"
)

// Reasons in events, as upstream words them.
const (
	reasonNever       = "not eligible due to preemptionPolicy=Never."
	reasonTerminating = "not eligible due to a terminating pod on the nominated node."
	reasonNoVictims   = "No preemption victims found for incoming pod"
	reasonNoHelp      = "Preemption is not helpful for scheduling"
)

// Recorder writes events about pods.
type Recorder interface {
	Eventf(regarding runtime.Object, eventType, reason, action, format string, args ...any)
}

// Plugin is the DefaultPreemption plugin.
type Plugin struct {
	client    kubernetes.Interface
	recorder  Recorder
	budgets   policylisters.PodDisruptionBudgetLister
	synced    cache.DoneChecker
	framework *framework.Framework
}

// New returns the plugin, which deletes pods with client and writes events with recorder.
func New(client kubernetes.Interface, informers informers.Factory, recorder Recorder) *Plugin {
	budgets := informers.PodDisruptionBudgets()
	return &Plugin{client: client, recorder: recorder, budgets: budgets.Lister(), synced: budgets.Informer().HasSyncedChecker()}
}

// Name implements framework.Plugin.
func (*Plugin) Name() string { return "DefaultPreemption" }

// Caches implements framework.InformedPlugin.
func (p *Plugin) Caches() []cache.DoneChecker { return []cache.DoneChecker{p.synced} }

// SetFramework implements framework.FrameworkPlugin.
func (p *Plugin) SetFramework(f *framework.Framework) { p.framework = f }

// PostFilter implements framework.PostFilterPlugin.
func (p *Plugin) PostFilter(ctx context.Context, state *framework.CycleState, pod *framework.PodInfo, snapshot *framework.Snapshot, failed map[string]*framework.Status) (string, *framework.Status) {
	if policy := pod.Pod.Spec.PreemptionPolicy; policy != nil && *policy == corev1.PreemptNever {
		return "", refuse(reasonNever)
	}
	if node := snapshot.Node(pod.Pod.Status.NominatedNodeName); node != nil && !isUnresolvable(failed[node.Node.Name]) && hasTerminatingVictim(pod.Pod, node) {
		return node.Node.Name, refuse(reasonTerminating)
	}
	choices, err := p.findCandidates(ctx, state, pod, snapshot, failed)
	if err != nil {
		return "", framework.AsStatus(err)
	}
	if len(choices) == 0 {
		return "", refuse(explain(snapshot, failed))
	}
	best := slices.MinFunc(choices, compareCandidates)
	if err := p.evict(ctx, pod.Pod, best); err != nil {
		return "", framework.AsStatus(err)
	}
	return best.node, nil
}

func refuse(why string) *framework.Status {
	return framework.NewStatus(framework.Unschedulable, "preemption: "+why)
}

// isUnresolvable reports whether preemption on the node cannot help.
func isUnresolvable(s *framework.Status) bool {
	return s == nil || s.Code == framework.UnschedulableAndUnresolvable
}

// hasTerminatingVictim reports whether a preempted pod is already terminating on the node.
func hasTerminatingVictim(pod *corev1.Pod, node *framework.NodeInfo) bool {
	return slices.ContainsFunc(node.Pods, func(other *framework.PodInfo) bool {
		return other.Pod.DeletionTimestamp != nil && priority(other) < corev1helpers.PodPriority(pod) &&
			slices.ContainsFunc(other.Pod.Status.Conditions, func(c corev1.PodCondition) bool {
				return c.Type == corev1.DisruptionTarget && c.Reason == corev1.PodReasonPreemptionByScheduler
			})
	})
}

func priority(p *framework.PodInfo) int32 { return corev1helpers.PodPriority(p.Pod) }

// explain returns the number of nodes for each reason why preemption does not help.
func explain(snapshot *framework.Snapshot, failed map[string]*framework.Status) string {
	hopeless := 0
	for _, node := range snapshot.Nodes {
		if isUnresolvable(failed[node.Node.Name]) {
			hopeless++
		}
	}
	var reasons []string
	if n := len(snapshot.Nodes) - hopeless; n > 0 {
		reasons = append(reasons, fmt.Sprintf("%d %s", n, reasonNoVictims))
	}
	if hopeless > 0 {
		reasons = append(reasons, fmt.Sprintf("%d %s", hopeless, reasonNoHelp))
	}
	return fmt.Sprintf("0/%d nodes are available: %s.", len(snapshot.Nodes), strings.Join(reasons, ", "))
}
