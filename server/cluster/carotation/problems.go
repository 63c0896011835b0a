package carotation

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"skiff/internal/protocol/health"
)

// Check finds a replacement of keys that is not finished, and settings that differ among servers.
func (m *Manager) Check(ctx context.Context) (health.Result, error) {
	r := health.Result{Period: 25 * time.Second}
	s, err := m.Status(ctx)
	if err != nil {
		return r, err
	}
	if s.Phase.IsReplacing() {
		r.Problems = append(r.Problems, health.Critical.Problem("KeyReplacementUnfinished", "the replacement of all keys is not finished", "skiff certificate replace-all"))
	}
	for _, key := range slices.Sorted(maps.Keys(s.Differences)) {
		var groups []string
		for _, servers := range s.Differences[key] {
			groups = append(groups, strings.Join(servers, " and "))
		}
		severity, risk := health.Warning, "its effect depends on which server handles the request or is the leader"
		if key == "disable" {
			severity, risk = health.Critical, "each election turns these parts on or off for all agents, which for pod-network stops their pods"
		}
		r.Problems = append(r.Problems, severity.Problem("SettingsDiffer", fmt.Sprintf("the setting %s is not the same on %s", key, strings.Join(groups, " as on ")),
			"set it on every server, and restart them; until then, "+risk).Of(key))
	}
	return r, nil
}

// Problems returns that of this server's certificates, which are renewed much earlier.
func (m *Manager) Problems(context.Context) []health.Problem {
	for _, c := range m.cfg.PKI.Leaves() {
		if time.Until(c.Until) < 14*24*time.Hour {
			return []health.Problem{health.Critical.Problem("CertificateExpiring",
				fmt.Sprintf("the certificate %s is only valid until %s", c.Name, c.Until.Format(time.DateOnly)), "check the clock and the disk, and restart the server to renew it")}
		}
	}
	return nil
}
