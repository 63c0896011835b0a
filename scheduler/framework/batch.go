package framework

import (
	"context"
	"reflect"
	"weak"
)

// SignPlugin is a plugin whose results may be reused for the next pod, because pods often come in
// batches of replicas. Other plugins run for each pod. See KEP-5598.
type SignPlugin interface {
	Plugin
	// Sign returns everything except the NodeInfo that Filter and Score depend on, directly or
	// through PreFilter and PreScore. It is called after PreFilter. Signatures are compared with
	// reflect.DeepEqual, and must not be modified afterwards.
	Sign(state *CycleState, pod *PodInfo, snapshot *Snapshot) any
}

func isSigned(p Plugin) bool {
	_, ok := p.(SignPlugin)
	return ok
}

// batch contains the results of the SignPlugins for consecutive pods with the same signature. A
// node that changes gets a new NodeInfo, so a result is valid for as long as the pointer is the same.
type batch struct {
	signature []any
	// generation is incremented for each new signature, which invalidates all results at once.
	generation int
	// results has the same order as the searched nodes.
	results []nodeResults
	// scores has a row for each element of results, and a column for each ScorePlugin.
	scores []int64
	// feasible contains the nodes that the last search found, positions their indexes in results.
	feasible  []*NodeInfo
	positions []int
	rejected  []rejection
}

type nodeResults struct {
	node       *NodeInfo
	generation int
	// filter is the result of the leading filters that are SignPlugins.
	filter *Status
	// scored has a bit for each valid column of batch.scores.
	scored uint64
}

type rejection struct {
	node   *NodeInfo
	status *Status
}

// batchOf returns the pod's batch, with room for this number of nodes.
func (f *Framework) batchOf(state *CycleState, pod *PodInfo, snapshot *Snapshot, nodes int) *batch {
	b := f.batch.Value()
	if b == nil {
		b = &batch{}
		f.batch = weak.Make(b)
	}
	signature := make([]any, len(f.signers))
	for i, p := range f.signers {
		signature[i] = p.Sign(state, pod, snapshot)
	}
	if !reflect.DeepEqual(signature, b.signature) {
		b.signature = signature
		b.generation++
	}
	if more := nodes - len(b.results); more > 0 {
		b.results = append(b.results, make([]nodeResults, more)...)
		b.scores = append(b.scores, make([]int64, more*len(f.score))...)
	}
	b.feasible, b.positions, b.rejected = b.feasible[:0], b.positions[:0], b.rejected[:0]
	return b
}

// Search describes a search for feasible nodes.
type Search struct {
	// Nodes are nodes of the cycle's snapshot. The search begins at the index Start, and wraps around.
	Nodes []*NodeInfo
	Start int
	// Enough is the number of feasible nodes after which the search stops.
	Enough int
}

// SearchResult is the result of a Search.
type SearchResult struct {
	// Feasible is valid until the next search.
	Feasible []*NodeInfo
	// Checked is the number of nodes that were filtered.
	Checked int
	// Failed maps node names to their rejections. It is set only if no node is feasible.
	Failed map[string]*Status
}

// FindFeasible decides like Filter for each node, but reuses results for earlier pods. So does a
// later call of Score for the feasible nodes.
func (f *Framework) FindFeasible(ctx context.Context, state *CycleState, pod *PodInfo, snapshot *Snapshot, search Search) (SearchResult, *Status) {
	b := f.batchOf(state, pod, snapshot, len(search.Nodes))
	signed, others := state.filters(f.filter[:f.signedFilter]), state.filters(f.filter[f.signedFilter:])
	checked, i := 0, search.Start%max(len(search.Nodes), 1)
	for ; checked < len(search.Nodes) && len(b.feasible) < search.Enough; checked, i = checked+1, i+1 {
		if i == len(search.Nodes) {
			i = 0
		}
		node, known := search.Nodes[i], &b.results[i]
		if known.node != node || known.generation != b.generation {
			*known = nodeResults{node: node, generation: b.generation, filter: runFilters(ctx, signed, state, pod, node)}
		}
		status := known.filter
		if status == nil {
			status = runFilters(ctx, others, state, pod, node)
		}
		switch {
		case status == nil:
			b.feasible, b.positions = append(b.feasible, node), append(b.positions, i)
		case status.IsRejected():
			b.rejected = append(b.rejected, rejection{node, status})
		default:
			known.node = nil // an error may not happen again
			return SearchResult{}, status
		}
	}
	state.batch = b
	result := SearchResult{Feasible: b.feasible, Checked: checked}
	if len(b.feasible) == 0 {
		result.Failed = make(map[string]*Status, len(b.rejected))
		for _, r := range b.rejected {
			result.Failed[r.node.Node.Name] = r.status
		}
	}
	return result, nil
}

// score sets the scores of the feasible nodes for a SignPlugin, which is one of columns ScorePlugins.
func (b *batch) score(ctx context.Context, p ScorePlugin, column, columns int, state *CycleState, pod *PodInfo, scores []int64) *Status {
	bit := uint64(1) << column // 0 if there are too many plugins, so that nothing is reused
	for i, position := range b.positions {
		known, score := &b.results[position], &b.scores[position*columns+column]
		if known.scored&bit == 0 {
			var s *Status
			if *score, s = p.Score(ctx, state, pod, known.node); !s.IsSuccess() {
				return s
			}
			known.scored |= bit
		}
		scores[i] = *score
	}
	return nil
}
