package rules

import (
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/health"
)

// upgrades finds one that does not get on.
func upgrades(c *Cluster) {
	const advice = "`skiff upgrade` shows the details"
	for _, u := range c.Upgrades {
		switch u.Status.Phase {
		case "Failed":
			c.report(u.ref(), metav1.Time{}, critical.Problem("UpgradeFailed", "the upgrade has failed", advice).Quoting(u.Status.Message))
		case "Blocked":
			f := c.report(u.ref(), metav1.Time{}, warning.Problem("UpgradeBlocked", "the upgrade is blocked", advice).Quoting(u.Status.Message))
			for word := range strings.FieldsSeq(f.Detail) {
				f.needing(health.Node(strings.Trim(word, ",:;"))).advises = true
			}
		}
	}
}
