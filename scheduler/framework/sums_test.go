package framework_test

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"skiff/scheduler/framework"
)

func TestSumsVisitOnlyChangedNodes(t *testing.T) {
	n := nodes("a", "b", "c", "d")
	a, b, c, d, newB := n[0], n[1], n[2], n[3], n[1].Clone()
	var sums framework.Sums[int]
	var kept []*int // or the garbage collector may free them
	for _, step := range []struct {
		key    string
		nodes  []*framework.NodeInfo
		visits string
	}{
		{"x", []*framework.NodeInfo{a, b, d}, "+1a +1b +1d"},
		{"x", []*framework.NodeInfo{a, b, d}, ""},
		{"y", []*framework.NodeInfo{a, b}, "+1a +1b"},
		{"x", []*framework.NodeInfo{a, newB, d}, "-1b +1b"},
		{"x", []*framework.NodeInfo{newB, c, d}, "-1a +1c"},
		{"y", nil, "-1a -1b"},
	} {
		var visits []string
		sum := sums.Get(step.key, step.nodes, func(sum *int, node *framework.NodeInfo, by int) {
			*sum += by
			visits = append(visits, fmt.Sprintf("%+d%s", by, node.Node.Name))
		})
		if got := strings.Join(visits, " "); got != step.visits || *sum != len(step.nodes) {
			t.Errorf("key %s: sum %d after %q, want %d after %q", step.key, *sum, got, len(step.nodes), step.visits)
		}
		kept = append(kept, sum)
	}
	runtime.KeepAlive(kept)
}
