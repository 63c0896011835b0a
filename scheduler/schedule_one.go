package scheduler

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"skiff/scheduler/framework"
)

// fitError describes why a pod fits on no node.
type fitError struct {
	// nodes is the number of nodes in the cluster.
	nodes int
	// preFilter is set if the pod was rejected independently of a node, for example by PreFilter.
	preFilter *framework.Status
	// failed maps node names to the rejections by the filters.
	failed map[string]*framework.Status
	// postFilter is the message from PostFilter.
	postFilter string
	// nominated is the node on which preemption makes room, or "".
	nominated  string
	rejectedBy map[string]bool
}

// Error returns upstream's message, which counts the nodes for each reason.
func (f *fitError) Error() string {
	switch {
	case f.nodes == 0 && f.preFilter == nil:
		return "no nodes available to schedule pods"
	case f.nodes == 0: // rejected after a node was chosen
		return strings.Join(f.preFilter.Reasons, ", ")
	}
	var b strings.Builder
	fmt.Fprintf(&b, "0/%d nodes are available:", f.nodes)
	if f.preFilter != nil {
		fmt.Fprintf(&b, " %s.", strings.Join(f.preFilter.Reasons, ", "))
	} else if reasons := f.reasons(); len(reasons) > 0 {
		fmt.Fprintf(&b, " %s.", strings.Join(reasons, ", "))
	}
	if f.postFilter != "" {
		b.WriteString(" " + f.postFilter)
	}
	return b.String()
}

func (f *fitError) reasons() []string {
	counts := map[string]int{}
	for _, s := range f.failed {
		for _, r := range s.Reasons {
			counts[r]++
		}
	}
	var list []string
	for r, n := range counts {
		list = append(list, fmt.Sprintf("%d %s", n, r))
	}
	slices.Sort(list)
	return list
}

// errNoNodes is returned if the cluster has no nodes. Since no plugin rejected the pod, any event
// triggers a retry.
var errNoNodes = &fitError{rejectedBy: map[string]bool{"": true}}

// schedulePod returns the best node for the pod. The error is a *fitError if there is none.
func (s *Scheduler) schedulePod(ctx context.Context, state *framework.CycleState, pod *framework.PodInfo) (string, error) {
	snapshot := s.nominator.addNominatedPods(s.cache.Snapshot(), pod)
	defer s.cache.Release()
	if len(snapshot.Nodes) == 0 {
		return "", errNoNodes
	}
	feasible, err := s.findNodesThatFitPod(ctx, state, pod, snapshot)
	if err != nil {
		return "", err
	}
	if len(feasible) == 1 {
		return feasible[0].Node.Name, nil
	}
	scores, status := s.framework.Score(ctx, state, pod, snapshot, feasible)
	if !status.IsSuccess() {
		return "", statusError(status)
	}
	return selectHost(feasible, scores), nil
}

// findNodesThatFitPod returns feasible nodes, at least one. In a large cluster, it does not search
// for all of them.
func (s *Scheduler) findNodesThatFitPod(ctx context.Context, state *framework.CycleState, pod *framework.PodInfo, snapshot *framework.Snapshot) ([]*framework.NodeInfo, error) {
	only, status := s.framework.PreFilter(ctx, state, pod, snapshot)
	if status.IsRejected() {
		fit := &fitError{nodes: len(snapshot.Nodes), preFilter: status, rejectedBy: map[string]bool{status.Plugin: true}}
		s.postFilter(ctx, state, pod, snapshot, fit)
		return nil, fit
	}
	if !status.IsSuccess() {
		return nil, statusError(status)
	}
	if own := snapshot.Node(pod.Pod.Status.NominatedNodeName); own != nil && (only == nil || only[own.Node.Name]) &&
		s.framework.Filter(ctx, state, pod, own).IsSuccess() {
		return []*framework.NodeInfo{own}, nil // preemption made room for this pod
	}
	found, failed, err := s.findNodesThatPassFilters(ctx, state, pod, snapshot, s.candidates(snapshot, only))
	if err != nil || len(found) > 0 {
		return found, err
	}
	fit := &fitError{nodes: len(snapshot.Nodes), failed: failed, rejectedBy: map[string]bool{}}
	for _, status := range failed {
		fit.rejectedBy[status.Plugin] = true
	}
	if only != nil {
		fit.addAbsent(snapshot, only)
	}
	s.postFilter(ctx, state, pod, snapshot, fit)
	return nil, fit
}

// postFilter lets the PostFilter plugins make room for the pod.
func (s *Scheduler) postFilter(ctx context.Context, state *framework.CycleState, pod *framework.PodInfo, snapshot *framework.Snapshot, fit *fitError) {
	var status *framework.Status
	if fit.nominated, status = s.framework.PostFilter(ctx, state, pod, snapshot, fit.failed); !status.IsSuccess() {
		fit.postFilter = strings.Join(status.Reasons, ", ")
	}
}

// addAbsent counts the nodes that PreFilter excluded, so that the reasons add up to the number of
// nodes.
func (f *fitError) addAbsent(snapshot *framework.Snapshot, only map[string]bool) {
	f.failed = maps.Clone(f.failed)
	if f.failed == nil {
		f.failed = map[string]*framework.Status{}
	}
	for _, node := range snapshot.Nodes {
		if !only[node.Node.Name] {
			f.failed[node.Node.Name] = framework.NewStatus(framework.UnschedulableAndUnresolvable, "node(s) didn't satisfy plugin(s) [NodeAffinity]")
		}
	}
	f.rejectedBy["NodeAffinity"] = true
}

func (s *Scheduler) candidates(snapshot *framework.Snapshot, only map[string]bool) []*framework.NodeInfo {
	if only == nil {
		return snapshot.Nodes
	}
	var nodes []*framework.NodeInfo
	for _, name := range slices.Sorted(maps.Keys(only)) {
		if n := snapshot.Node(name); n != nil {
			nodes = append(nodes, n)
		}
	}
	return nodes
}

// findNodesThatPassFilters filters nodes until it has found enough feasible ones. It starts where
// the previous search ended.
func (s *Scheduler) findNodesThatPassFilters(ctx context.Context, state *framework.CycleState, pod *framework.PodInfo, snapshot *framework.Snapshot, nodes []*framework.NodeInfo) (found []*framework.NodeInfo, failed map[string]*framework.Status, err error) {
	search := framework.Search{Nodes: nodes, Start: s.nextStartNodeIndex, Enough: numFeasibleNodesToFind(len(nodes))}
	result, status := s.framework.FindFeasible(ctx, state, pod, snapshot, search)
	if !status.IsSuccess() {
		return nil, nil, statusError(status)
	}
	if result.Checked < len(nodes) {
		s.nextStartNodeIndex = (s.nextStartNodeIndex + result.Checked) % len(nodes)
	}
	return result.Feasible, result.Failed, nil
}

const (
	minFeasibleNodesToFind           = 100
	minFeasibleNodesPercentageToFind = 5
)

// numFeasibleNodesToFind returns the number of feasible nodes after which the search stops: all in
// a small cluster, and a share that falls from 50 % to 5 % as the cluster grows. This is upstream's
// default for percentageOfNodesToScore.
func numFeasibleNodesToFind(all int) int {
	if all < minFeasibleNodesToFind {
		return all
	}
	percentage := max(50-all/125, minFeasibleNodesPercentageToFind)
	return max(all*percentage/100, minFeasibleNodesToFind)
}

// selectHost returns a random node among those with the highest score.
func selectHost(nodes []*framework.NodeInfo, scores []int64) string {
	best, ties := slices.Max(scores), 0
	for _, score := range scores {
		if score == best {
			ties++
		}
	}
	chosen := -1
	for skip := rand.IntN(ties); skip >= 0; skip-- {
		chosen += 1 + slices.Index(scores[chosen+1:], best)
	}
	return nodes[chosen].Node.Name
}
