package rules

import (
	"fmt"
	"maps"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"skiff/internal/protocol/health"
)

// maxOffset leaves room for the time until the renewal of a lease is seen.
const maxOffset = time.Minute

// clocks finds nodes whose clock differs from this server's. If most do, it is this server's that is wrong.
func clocks(c *Cluster) {
	var off []string
	for _, name := range slices.Sorted(maps.Keys(c.ClockOffsets)) {
		if c.ClockOffsets[name].Abs() > maxOffset {
			off = append(off, name)
		}
	}
	add := func(node, other string, offset time.Duration) {
		way := "ahead of"
		if offset < 0 {
			way = "behind"
		}
		c.reportNode(node, metav1.Time{}, warning.Problem("ClockWrong",
			fmt.Sprintf("the clock of %s is about %s %s that of %s", node, duration.ShortHumanDuration(offset.Abs().Round(time.Minute)), way, other),
			"run an NTP client on both; until then, certificates and tokens may be refused, and jobs run at the wrong time")).needing(health.Node(node))
	}
	if len(off) > 1 && 2*len(off) > len(c.ClockOffsets) {
		add(c.Self, off[0], -c.ClockOffsets[off[0]])
		return
	}
	for _, name := range off {
		add(name, c.Self, c.ClockOffsets[name])
	}
}
