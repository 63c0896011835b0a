package framework

import (
	"context"
	"fmt"
	"slices"
	"time"
	"weak"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"
)

// Weighted is a plugin with the weight of its score.
type Weighted struct {
	Plugin Plugin
	// Weight multiplies the plugin's score. It has an effect only for a ScorePlugin.
	Weight int64
}

// Framework runs a list of plugins. The steps from PreFilter to Score must run for one pod at a time;
// the others are safe for concurrent use.
type Framework struct {
	list []Weighted

	enqueue    []PreEnqueuePlugin
	queueSort  QueueSortPlugin
	preFilter  []PreFilterPlugin
	extensions []PreFilterExtensions
	filter     []FilterPlugin
	postFilter []PostFilterPlugin
	preScore   []PreScorePlugin
	score      []scorer
	reserve    []ReservePlugin
	permit     []PermitPlugin
	preBind    []PreBindPlugin
	bind       []BindPlugin
	postBind   []PostBindPlugin
	observers  []ObserverPlugin
	hints      map[string]QueueingHintPlugin

	signers []SignPlugin
	// signedFilter is the number of SignPlugins with which filter begins. Later ones are not reused,
	// because the first rejection counts.
	signedFilter int
	// batch is weak, so that an idle scheduler does not keep outdated nodes and pods in memory.
	batch weak.Pointer[batch]
	// totals and scores are buffers for Score.
	totals, scores []int64
}

type scorer struct {
	ScorePlugin
	weight int64
	signed bool
}

// New groups the plugins by extension point and keeps their order. It returns an error unless there
// is exactly one QueueSort plugin and at least one Bind plugin.
func New(list []Weighted) (*Framework, error) {
	f := &Framework{list: list, hints: map[string]QueueingHintPlugin{}}
	for _, w := range list {
		if sort, ok := w.Plugin.(QueueSortPlugin); ok {
			if f.queueSort != nil {
				return nil, fmt.Errorf("scheduler plugins %s and %s both sort the queue", f.queueSort.Name(), sort.Name())
			}
			f.queueSort = sort
		}
		if p, ok := w.Plugin.(ScorePlugin); ok {
			f.score = append(f.score, scorer{p, w.Weight, isSigned(p)})
		}
		if p, ok := w.Plugin.(QueueingHintPlugin); ok {
			f.hints[p.Name()] = p
		}
	}
	f.enqueue = plugins[PreEnqueuePlugin](list)
	f.preFilter = plugins[PreFilterPlugin](list)
	f.extensions = plugins[PreFilterExtensions](list)
	f.filter = plugins[FilterPlugin](list)
	f.postFilter = plugins[PostFilterPlugin](list)
	f.preScore = plugins[PreScorePlugin](list)
	f.reserve = plugins[ReservePlugin](list)
	f.permit = plugins[PermitPlugin](list)
	f.preBind = plugins[PreBindPlugin](list)
	f.bind = plugins[BindPlugin](list)
	f.postBind = plugins[PostBindPlugin](list)
	f.observers = plugins[ObserverPlugin](list)
	f.signers = plugins[SignPlugin](list)
	for f.signedFilter < len(f.filter) && isSigned(f.filter[f.signedFilter]) {
		f.signedFilter++
	}
	if f.queueSort == nil || len(f.bind) == 0 {
		return nil, fmt.Errorf("scheduler plugins: expected one QueueSort plugin and at least one Bind plugin")
	}
	for _, p := range plugins[FrameworkPlugin](list) {
		p.SetFramework(f)
	}
	return f, nil
}

func plugins[P Plugin](list []Weighted) (found []P) {
	for _, w := range list {
		if p, ok := w.Plugin.(P); ok {
			found = append(found, p)
		}
	}
	return found
}

// Less reports whether a is scheduled before b.
func (f *Framework) Less(a, b *QueuedPodInfo) bool { return f.queueSort.Less(a, b) }

// PreEnqueue returns the first rejection, or nil if the pod may be scheduled.
func (f *Framework) PreEnqueue(pod *corev1.Pod) *Status {
	for _, p := range f.enqueue {
		if s := p.PreEnqueue(pod).withPlugin(p.Name()); !s.IsSuccess() {
			return s
		}
	}
	return nil
}

// IsSchedulableAfter reports whether ev may make the pod pass one of the plugins that rejected it.
func (f *Framework) IsSchedulableAfter(pod *QueuedPodInfo, ev ClusterEvent) bool {
	if len(pod.RejectedBy) == 0 {
		return true
	}
	for name := range pod.RejectedBy {
		p, ok := f.hints[name]
		if !ok || p.IsSchedulableAfter(pod.PodInfo, ev) {
			return true
		}
	}
	return false
}

// Observe passes an event about a claim or volume to the plugins that need it.
func (f *Framework) Observe(ev ClusterEvent) {
	for _, p := range f.observers {
		p.Observe(ev)
	}
}

// Caches returns what tells when the plugins' informers have synced.
func (f *Framework) Caches() (all []cache.DoneChecker) {
	for _, p := range plugins[InformedPlugin](f.list) {
		all = append(all, p.Caches()...)
	}
	return all
}

// PreFilter runs the PreFilter plugins. If the returned set is not nil, only the nodes in it can be
// feasible.
func (f *Framework) PreFilter(ctx context.Context, state *CycleState, pod *PodInfo, snapshot *Snapshot) (map[string]bool, *Status) {
	var only map[string]bool
	for _, p := range f.preFilter {
		names, s := p.PreFilter(ctx, state, pod, snapshot)
		if s.IsSkip() {
			state.skipFilter = append(state.skipFilter, p.Name())
			continue
		}
		if !s.IsSuccess() {
			return nil, s.withPlugin(p.Name())
		}
		only = intersect(only, names)
	}
	return only, nil
}

// UpdatePod updates the state from PreFilter after other was added to the node (by is 1) or removed
// (-1).
func (f *Framework) UpdatePod(state *CycleState, pod, other *PodInfo, node *corev1.Node, by int) {
	for _, p := range f.extensions {
		if !slices.Contains(state.skipFilter, p.Name()) {
			p.UpdatePod(state, pod, other, node, by)
		}
	}
}

func intersect(a, b map[string]bool) map[string]bool {
	if a == nil {
		return b
	}
	if b == nil {
		return a
	}
	both := map[string]bool{}
	for name := range a {
		if b[name] {
			both[name] = true
		}
	}
	return both
}

// Filter runs the Filter plugins for one node until one rejects it.
func (f *Framework) Filter(ctx context.Context, state *CycleState, pod *PodInfo, node *NodeInfo) *Status {
	if state.filter == nil {
		state.filter = state.filters(f.filter)
	}
	return runFilters(ctx, state.filter, state, pod, node)
}

func runFilters(ctx context.Context, filters []FilterPlugin, state *CycleState, pod *PodInfo, node *NodeInfo) *Status {
	for _, p := range filters {
		if s := p.Filter(ctx, state, pod, node); !s.IsSuccess() {
			return s.withPlugin(p.Name())
		}
	}
	return nil
}

// PostFilter runs the PostFilter plugins until one succeeds. Otherwise, it returns the reasons of all.
func (f *Framework) PostFilter(ctx context.Context, state *CycleState, pod *PodInfo, snapshot *Snapshot, failed map[string]*Status) (string, *Status) {
	nominated, last := "", NewStatus(Unschedulable)
	for _, p := range f.postFilter {
		node, s := p.PostFilter(ctx, state, pod, snapshot, failed)
		if s.IsSuccess() || s.Code == Error {
			return node, s.withPlugin(p.Name())
		}
		nominated, last = node, NewStatus(s.Code, append(last.Reasons, s.Reasons...)...).withPlugin(p.Name())
	}
	return nominated, last
}

// Score runs PreScore, Score and NormalizeScore for the feasible nodes and returns the weighted sum
// for each node. The sums are valid until the next call.
func (f *Framework) Score(ctx context.Context, state *CycleState, pod *PodInfo, snapshot *Snapshot, nodes []*NodeInfo) ([]int64, *Status) {
	for _, p := range f.preScore {
		s := p.PreScore(ctx, state, pod, snapshot, nodes)
		if s.IsSkip() {
			state.skipScore = append(state.skipScore, p.Name())
		} else if !s.IsSuccess() {
			return nil, s.withPlugin(p.Name())
		}
	}
	totals, scores := slices.Grow(f.totals[:0], len(nodes))[:len(nodes)], slices.Grow(f.scores[:0], len(nodes))[:len(nodes)]
	f.totals, f.scores = totals, scores
	clear(totals)
	reuse := state.batch != nil && slices.Equal(state.batch.feasible, nodes)
	for column, p := range f.score {
		if slices.Contains(state.skipScore, p.Name()) {
			continue
		}
		var s *Status
		if reuse && p.signed {
			s = state.batch.score(ctx, p.ScorePlugin, column, len(f.score), state, pod, scores)
		} else {
			s = scoreNodes(ctx, p.ScorePlugin, state, pod, nodes, scores)
		}
		if n, ok := p.ScorePlugin.(NormalizeScorePlugin); ok && s.IsSuccess() {
			s = n.NormalizeScore(ctx, state, pod, scores)
		}
		if !s.IsSuccess() {
			return nil, s.withPlugin(p.Name())
		}
		for i, score := range scores {
			totals[i] += score * p.weight
		}
	}
	return totals, nil
}

func scoreNodes(ctx context.Context, p ScorePlugin, state *CycleState, pod *PodInfo, nodes []*NodeInfo, scores []int64) *Status {
	for i, node := range nodes {
		score, s := p.Score(ctx, state, pod, node)
		if !s.IsSuccess() {
			return s
		}
		scores[i] = score
	}
	return nil
}

// Reserve runs the Reserve plugins. If one fails, it calls Unreserve for all of them.
func (f *Framework) Reserve(ctx context.Context, state *CycleState, pod *PodInfo, node string) *Status {
	for _, p := range f.reserve {
		if s := p.Reserve(ctx, state, pod, node); !s.IsSuccess() {
			f.Unreserve(ctx, state, pod, node)
			return s.withPlugin(p.Name())
		}
	}
	return nil
}

// Unreserve calls the Reserve plugins' Unreserve in reverse order.
func (f *Framework) Unreserve(ctx context.Context, state *CycleState, pod *PodInfo, node string) {
	for _, v := range slices.Backward(f.reserve) {
		v.Unreserve(ctx, state, pod, node)
	}
}

// Permit runs the Permit plugins. If wait is not nil, the caller must call it before binding; it
// blocks until all plugins that returned Wait have released the pod.
func (f *Framework) Permit(ctx context.Context, state *CycleState, pod *PodInfo, node string) (wait func(context.Context) *Status, status *Status) {
	var waits []func(context.Context) *Status
	for _, p := range f.permit {
		released := make(chan *Status, 1)
		s, longest := p.Permit(ctx, state, pod, node, func(s *Status) { released <- s.withPlugin(p.Name()) })
		switch {
		case s.IsSuccess():
		case s.Code == Wait:
			waits = append(waits, waitFor(p.Name(), released, longest))
		default:
			return nil, s.withPlugin(p.Name())
		}
	}
	return waitForAll(waits), nil
}

func waitFor(plugin string, released <-chan *Status, longest time.Duration) func(context.Context) *Status {
	deadline := time.Now().Add(longest)
	return func(ctx context.Context) *Status {
		timer := time.NewTimer(time.Until(deadline))
		defer timer.Stop()
		select {
		case s := <-released:
			return s
		case <-timer.C:
			return NewStatus(Unschedulable, "timeout waiting on permit").withPlugin(plugin)
		case <-ctx.Done():
			return AsStatus(ctx.Err()).withPlugin(plugin)
		}
	}
}

// PreBind runs the PreBind plugins. If wait is not nil, the caller must call it before Bind; it blocks
// until the pod can be bound.
func (f *Framework) PreBind(ctx context.Context, state *CycleState, pod *PodInfo, node string) (wait func(context.Context) *Status, status *Status) {
	var waits []func(context.Context) *Status
	for _, p := range f.preBind {
		w, s := p.PreBind(ctx, state, pod, node)
		if !s.IsSuccess() {
			return nil, s.withPlugin(p.Name())
		}
		if w != nil {
			waits = append(waits, func(ctx context.Context) *Status { return w(ctx).withPlugin(p.Name()) })
		}
	}
	return waitForAll(waits), nil
}

// waitForAll returns a function that calls all of them until one fails, or nil if there are none.
func waitForAll(waits []func(context.Context) *Status) func(context.Context) *Status {
	if len(waits) == 0 {
		return nil
	}
	return func(ctx context.Context) *Status {
		for _, w := range waits {
			if s := w(ctx); !s.IsSuccess() {
				return s
			}
		}
		return nil
	}
}

// Bind runs Bind and PostBind.
func (f *Framework) Bind(ctx context.Context, state *CycleState, pod *PodInfo, node string) *Status {
	for _, p := range f.bind {
		s := p.Bind(ctx, state, pod, node)
		if s.IsSkip() {
			continue
		}
		if !s.IsSuccess() {
			return s.withPlugin(p.Name())
		}
		break
	}
	for _, p := range f.postBind {
		p.PostBind(ctx, state, pod, node)
	}
	return nil
}
