package rules

import (
	"fmt"
	"maps"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/health"
)

// versions finds boxes with another version of Skiff, unless an upgrade is about to change that.
func versions(c *Cluster) {
	if slices.ContainsFunc(c.Upgrades, func(u *Custom) bool { return u.Status.Phase != "Complete" }) {
		return
	}
	own := c.Boxes[c.Self].Version
	for _, name := range slices.Sorted(maps.Keys(c.Boxes)) {
		if theirs := c.Boxes[name].Version; theirs != own && own != "" && theirs != "" {
			f := c.report(health.Object{}, metav1.Time{}, warning.Problem("VersionsDiffer", fmt.Sprintf("%s runs Skiff %s, but %s runs %s", name, theirs, c.Self, own),
				"bring all boxes to the newer version; see `skiff upgrade --help`")).needing(health.Node(name))
			f.Objects, f.Expected = []health.Object{health.Node(name)}, true // somebody may be going from box to box
		}
	}
}
