// Package framework defines the scheduler's plugin interfaces and runs an ordered list of plugins
// at the twelve extension points of a scheduling cycle:
//
//	QueueSort                                         order of the queue
//	PreFilter → Filter (per node) → PostFilter        find feasible nodes; PostFilter if none
//	PreScore → Score (per node) → NormalizeScore      rank the feasible nodes
//	Reserve → Permit                                  accept the decision before it is written
//	PreBind → Bind → PostBind                         bind the pod, in the background
//
// Plugins decide from an immutable Snapshot of the cluster and keep per-pod data in the cycle's
// CycleState. See KEP-624. They can save work between cycles with SignPlugin and Sums.
package framework

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
)

// Plugin is the common interface of all plugins. A plugin implements one or more of the extension
// points below.
type Plugin interface {
	// Name returns the plugin's upstream name, such as "NodeResourcesFit".
	Name() string
}

// PreEnqueuePlugin is called before a pod enters the active queue.
type PreEnqueuePlugin interface {
	Plugin
	// PreEnqueue returns a rejection to keep the pod out of the active queue.
	PreEnqueue(pod *corev1.Pod) *Status
}

// QueueSortPlugin orders the queue. There is exactly one.
type QueueSortPlugin interface {
	Plugin
	// Less reports whether a is scheduled before b.
	Less(a, b *QueuedPodInfo) bool
}

// PreFilterPlugin is called once per cycle, before Filter.
type PreFilterPlugin interface {
	Plugin
	// PreFilter prepares Filter. If it returns Skip, the plugin's Filter is not called. If the
	// returned set is not nil, only the nodes in it can be feasible.
	PreFilter(ctx context.Context, state *CycleState, pod *PodInfo, snapshot *Snapshot) (map[string]bool, *Status)
}

// PreFilterExtensions is implemented by a PreFilterPlugin whose state depends on the pods on the
// nodes. With it, preemption tries many sets of pods without another PreFilter for each, which
// would look at all pods of the cluster.
type PreFilterExtensions interface {
	PreFilterPlugin
	// UpdatePod updates the state after other was added to the node (by is 1) or removed (-1). The
	// state is a StateData.
	UpdatePod(state *CycleState, pod, other *PodInfo, node *corev1.Node, by int)
}

// FilterPlugin decides whether a pod fits on a node.
type FilterPlugin interface {
	Plugin
	Filter(ctx context.Context, state *CycleState, pod *PodInfo, node *NodeInfo) *Status
}

// FrameworkPlugin is a plugin that runs the others, to see how they decide in a
// hypothetical cluster.
type FrameworkPlugin interface {
	Plugin
	// SetFramework is called once, before the first cycle.
	SetFramework(*Framework)
}

// FrameworkPlugin is a plugin that runs other plugins, for example to test a pod against a
// hypothetical cluster.
type PostFilterPlugin interface {
	Plugin
	// PostFilter may make room for the pod, for example by preemption. It returns the node that the
	// pod is nominated for, or "". A rejection with a node means that victims on that node are
	// already terminating.
	PostFilter(ctx context.Context, state *CycleState, pod *PodInfo, snapshot *Snapshot, failed map[string]*Status) (string, *Status)
}

// PreScorePlugin is called once per cycle, before Score.
type PreScorePlugin interface {
	Plugin
	// PreScore prepares Score. If it returns Skip, the plugin's Score is not called.
	PreScore(ctx context.Context, state *CycleState, pod *PodInfo, snapshot *Snapshot, nodes []*NodeInfo) *Status
}

// MaxScore is the highest score that a plugin can give a node, after NormalizeScore.
const MaxScore int64 = 100

// ScorePlugin ranks feasible nodes.
type ScorePlugin interface {
	Plugin
	// Score rates a node. Without NormalizeScore, the score must be between 0 and MaxScore.
	Score(ctx context.Context, state *CycleState, pod *PodInfo, node *NodeInfo) (int64, *Status)
}

// NormalizeScorePlugin scales a ScorePlugin's scores to the range from 0 to MaxScore.
type NormalizeScorePlugin interface {
	ScorePlugin
	// NormalizeScore changes scores, which has one element per feasible node, in place.
	NormalizeScore(ctx context.Context, state *CycleState, pod *PodInfo, scores []int64) *Status
}

// ReservePlugin reserves and releases resources that a pod needs on the chosen node.
type ReservePlugin interface {
	Plugin
	Reserve(ctx context.Context, state *CycleState, pod *PodInfo, node string) *Status
	// Unreserve undoes Reserve. It is also called if Reserve failed.
	Unreserve(ctx context.Context, state *CycleState, pod *PodInfo, node string)
}

// PermitPlugin can delay or prevent the binding of a pod.
type PermitPlugin interface {
	Plugin
	// Permit returns Success, a rejection, or Wait with a timeout. After Wait, the plugin must call
	// release once: with nil to bind the pod, or with a rejection.
	Permit(ctx context.Context, state *CycleState, pod *PodInfo, node string, release func(*Status)) (*Status, time.Duration)
}

// PreBindPlugin does work that must be complete before the pod is bound. It runs in the background.
type PreBindPlugin interface {
	Plugin
	// PreBind starts the work. If others have to complete it, PreBind returns wait, which blocks until
	// they have. The number of pods that wait is not limited.
	PreBind(ctx context.Context, state *CycleState, pod *PodInfo, node string) (wait func(context.Context) *Status, status *Status)
}

// BindPlugin binds the pod. The first plugin that does not return Skip handles it.
type BindPlugin interface {
	Plugin
	Bind(ctx context.Context, state *CycleState, pod *PodInfo, node string) *Status
}

// PostBindPlugin is called after a pod was bound.
type PostBindPlugin interface {
	Plugin
	PostBind(ctx context.Context, state *CycleState, pod *PodInfo, node string)
}
