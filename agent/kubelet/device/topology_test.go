package device

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"

	pluginapi "k8s.io/kubelet/pkg/apis/deviceplugin/v1beta1"

	"skiff/agent/kubelet/topology"
)

func TestTopology(t *testing.T) {
	n := startNode(t, t.TempDir(), "boot")
	p := n.startPlugin(stick, "stick.sock", &fakePlugin{options: pluginapi.DevicePluginOptions{GetPreferredAllocationAvailable: true}, prefer: []string{"a", "e"}}, "a")
	n.until(stick, "1/1")
	hints := func(uid string, whole bool, containers ...string) string {
		pod := pod(uid, containers...)
		c := &pod.Spec.Containers[0]
		if whole {
			c = nil
		}
		hints, err := n.Hints(pod, c, 0b11)
		return fmt.Sprint(hints, err)
	}
	if got := hints("p", false, "app=1"); got != "[] <nil>" {
		t.Errorf("without NUMA nodes: %s", got)
	}

	list := devices("a", "b", "c", "d", "e", "f")
	for i, node := range []int64{0, 0, 1, 1, 1, 1 << 40} {
		list[i].Topology = &pluginapi.TopologyInfo{Nodes: []*pluginapi.NUMANode{{ID: node}}}
	}
	p.lists <- list
	n.until(stick, "6/6")
	allocate := func(uid, text string, nodes topology.Mask) string {
		pod := pod(uid, text)
		if err := n.AllocateContainer(t.Context(), pod, &pod.Spec.Containers[0], nodes); err != nil {
			return err.Error()
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		return fmt.Sprint(slices.Sorted(maps.Keys(n.pods[pod.UID]["app"][stick].Devices)))
	}
	for _, c := range []struct{ what, got, want string }{
		{"a container", hints("p", false, "app=2", "other=1"), "[[{1 true} {2 true} {3 false}]] <nil>"},
		{"the whole pod", hints("p", true, "app=2", "other=1"), "[[{2 true} {3 false}]] <nil>"},
		{"the plugin's wish counts on the node", allocate("p", "app=2", 0b10), "[c e]"},
		{"a container that has its devices", hints("p", false, "app=2"), "[[{2 true} {3 false}]] <nil>"},
		{"three were on one node", hints("q", false, "app=3"), "[[{3 false}]] <nil>"},
		{"too many", hints("q", false, "app=4"), "[[]] <nil>"},
		{"the node has too few", allocate("q", "app=2", 0b10), "[a d]"},
	} {
		if c.got != c.want {
			t.Errorf("%s: %s, want %s", c.what, c.got, c.want)
		}
	}

	n.stop()
	again := New(n.cfg)
	var soon interface{ Temporary() bool }
	if _, err := again.Hints(pod("r", "app=1"), nil, 0b11); !errors.As(err, &soon) {
		t.Errorf("before the plugin is back: %v", err)
	}
}
