package topology

import (
	"slices"
	"testing"
)

func nodes(n int) *Machine {
	m := &Machine{}
	for id := range n {
		m.Nodes = append(m.Nodes, Node{ID: id})
	}
	return m
}

func TestMerge(t *testing.T) {
	either, second := []Hint{{0b01, true}, {0b10, true}, {0b11, false}}, []Hint{{0b10, true}, {0b11, false}}
	first, both := []Hint{{0b01, true}}, []Hint{{0b11, true}}
	rejected := Hint{}
	for name, c := range map[string]struct {
		resources                      [][]Hint
		bestEffort, restricted, single Hint
	}{
		"no preferences":       {nil, Hint{0b11, true}, Hint{0b11, true}, Hint{0, true}},
		"the lowest node":      {[][]Hint{either, either}, Hint{0b01, true}, Hint{0b01, true}, Hint{0b01, true}},
		"the common node":      {[][]Hint{either, second}, Hint{0b10, true}, Hint{0b10, true}, Hint{0b10, true}},
		"all need two nodes":   {[][]Hint{both, both}, Hint{0b11, true}, Hint{0b11, true}, rejected},
		"one needs two nodes":  {[][]Hint{both, either}, Hint{0b11, false}, rejected, rejected},
		"different nodes":      {[][]Hint{first, second}, Hint{0b01, false}, rejected, rejected},
		"nothing in common":    {[][]Hint{first, second[:1]}, Hint{0b11, false}, rejected, rejected},
		"one is not available": {[][]Hint{second, {}}, Hint{0b10, false}, rejected, rejected},
	} {
		for policy, want := range map[PolicyName]Hint{BestEffort: c.bestEffort, Restricted: c.restricted, SingleNUMANode: c.single} {
			p, err := NewPolicy(nodes(2), Options{Policy: policy})
			if err != nil {
				t.Fatal(err)
			}
			if got, ok := p.Merge(c.resources); got != want || ok != (want != rejected) {
				t.Errorf("%s, %s: %+v, %v, want %+v", name, policy, got, ok, want)
			}
		}
	}
}

func TestHints(t *testing.T) {
	for name, c := range map[string]struct {
		supplies map[Mask]Supply
		want     []Hint
	}{
		"one node is in use":      {map[Mask]Supply{1: {Total: 2, Free: 1}, 2: {Total: 2, Free: 2}}, []Hint{{2, true}, {3, false}}},
		"no node is large enough": {map[Mask]Supply{1: {Total: 1, Free: 1}, 2: {Total: 1, Free: 1}}, []Hint{{3, true}}},
		"an init container's":     {map[Mask]Supply{1: {Total: 2, Free: 1, Owned: 1}, 2: {Total: 2, Free: 2}}, []Hint{{1, true}, {3, false}}},
		"attached to two nodes":   {map[Mask]Supply{3: {Total: 1, Free: 1}, 2: {Total: 1, Free: 1}}, []Hint{{2, true}, {3, false}}},
		"too few":                 {map[Mask]Supply{1: {Total: 4, Free: 1}}, nil},
	} {
		if got := Hints(c.supplies, 2); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestSubsets(t *testing.T) {
	for n, want := range map[int]int{1: 1, 8: 255, 10: 1023, 16: 16 + 120 + 560 + 13*14/2, 64: 64 * 65 / 2} {
		all, _ := nodes(n).Mask()
		if got := all.Subsets(); len(got) != want || got[len(got)-1] != all {
			t.Errorf("%d nodes: %d subsets, want %d, and all nodes last", n, len(got), want)
		}
	}
}

// TestManyNodes has more choices of hints than could ever be tried.
func TestManyNodes(t *testing.T) {
	if _, err := NewPolicy(nodes(9), Options{Policy: BestEffort}); err == nil {
		t.Error("9 nodes are accepted by default")
	}
	if _, err := NewPolicy(nodes(65), Options{Policy: BestEffort, MaxNUMANodes: 100}); err == nil {
		t.Error("65 nodes are accepted")
	}
	if _, err := NewPolicy(nodes(2), Options{Policy: BestEffort, PreferClosest: true}); err == nil {
		t.Error("the closest nodes are preferred without distances")
	}
	p, err := NewPolicy(nodes(34), Options{Policy: BestEffort, MaxNUMANodes: 34})
	if err != nil {
		t.Fatal(err)
	}
	supplies := map[Mask]Supply{}
	for id := range 34 {
		supplies[MaskOf(id)] = Supply{Total: 4, Free: 1}
	}
	if got, ok := p.Merge(slices.Repeat([][]Hint{Hints(supplies, 5)}, 6)); !ok || got != (Hint{Nodes: 0b11111}) {
		t.Errorf("got %+v, %v, want the first five nodes", got, ok)
	}
}
