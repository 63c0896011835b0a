package framework_test

import (
	"errors"
	"runtime"
	"slices"
	"testing"

	"skiff/scheduler/framework"
)

// signer signs a pod with its CPU request.
type signer struct{ *plugin }

func (signer) Sign(_ *framework.CycleState, pod *framework.PodInfo, _ *framework.Snapshot) any {
	return pod.Requests.MilliCPU
}

func TestOnlyResultsOfSignPluginsAreReused(t *testing.T) {
	var calls []string
	signed := &plugin{name: "S", calls: &calls, filter: map[string]*framework.Status{"c": rejected()}, scores: map[string]int64{"a": 1, "b": 2}}
	other := &plugin{name: "O", calls: &calls, scores: map[string]int64{"a": 10, "b": 20}}
	f, err := framework.New([]framework.Weighted{{Plugin: sorter{}}, {Plugin: signer{signed}, Weight: 1}, {Plugin: other, Weight: 1}})
	if err != nil {
		t.Fatal(err)
	}
	snapshot := framework.NewSnapshot(nodes("a", "b", "c"), nil)
	var kept []*framework.CycleState // or the garbage collector may free the results
	cycle := func(milliCPU int64, wantCalls string, wantScores ...int64) {
		t.Helper()
		state, pod := framework.NewCycleState(), &framework.PodInfo{Requests: framework.Resource{MilliCPU: milliCPU}}
		calls, kept = nil, append(kept, state)
		result, _ := f.FindFeasible(t.Context(), state, pod, snapshot, framework.Search{Nodes: snapshot.Nodes, Enough: 3})
		if scores, _ := f.Score(t.Context(), state, pod, snapshot, result.Feasible); !slices.Equal(scores, wantScores) {
			t.Errorf("scores %v, want %v", scores, wantScores)
		}
		expectCalls(t, calls, wantCalls)
	}
	cycle(1, "S.filter O.filter S.filter O.filter S.filter", 11, 22)
	signed.scores, other.scores = map[string]int64{"a": 3, "b": 4}, map[string]int64{"a": 30, "b": 40}
	cycle(1, "O.filter O.filter", 31, 42)
	snapshot.Nodes[1] = snapshot.Nodes[1].Clone()
	cycle(1, "O.filter S.filter O.filter", 31, 44)
	signed.filter["a"] = framework.AsStatus(errors.New("broken"))
	cycle(2, "S.filter")
	delete(signed.filter, "a")
	cycle(2, "S.filter O.filter S.filter O.filter S.filter", 33, 44)
	runtime.KeepAlive(kept)
}

func TestSearchWrapsAroundAndStopsWhenItHasEnough(t *testing.T) {
	var calls []string
	f := build(t, &calls, &plugin{filter: map[string]*framework.Status{"d": rejected()}})
	snapshot := framework.NewSnapshot(nodes("a", "b", "c", "d"), nil)
	got, _ := f.FindFeasible(t.Context(), framework.NewCycleState(), pod, snapshot, framework.Search{Nodes: snapshot.Nodes, Start: 6, Enough: 2})
	if want := []*framework.NodeInfo{snapshot.Node("c"), snapshot.Node("a")}; !slices.Equal(got.Feasible, want) || got.Checked != 3 {
		t.Errorf("got %+v, want c and a after three nodes", got)
	}
}
