package leaderelection

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/blang/semver/v4"
	coordinationv1 "k8s.io/api/coordination/v1"
)

// compareVersions compares versions that the API server has validated.
func compareVersions(a, b string) int {
	x, _ := semver.Parse(a)
	y, _ := semver.Parse(b)
	return x.Compare(y)
}

// strategyOf returns the strategy of the candidates with the newest binary, who must agree.
func strategyOf(candidates []*candidate) (coordinationv1.CoordinatedLeaseStrategy, error) {
	byBinary := func(a, b *candidate) int { return compareVersions(a.Spec.BinaryVersion, b.Spec.BinaryVersion) }
	newest := slices.MaxFunc(candidates, byBinary)
	for _, c := range candidates {
		if byBinary(c, newest) == 0 && c.Spec.Strategy != newest.Spec.Strategy {
			return "", fmt.Errorf("candidates %s and %s have the same version, but different strategies", c.Name, newest.Name)
		}
	}
	return newest.Spec.Strategy, nil
}

// oldestEmulationVersion returns the name of the candidate that the built-in strategy prefers, ""
// if none has an emulation version. During an upgrade, that keeps the old behavior until the last
// old candidate is gone.
func oldestEmulationVersion(candidates []*candidate) string {
	candidates = slices.DeleteFunc(slices.Clone(candidates), func(c *candidate) bool { return c.Spec.EmulationVersion == "" })
	if len(candidates) == 0 {
		return ""
	}
	return slices.MinFunc(candidates, func(a, b *candidate) int {
		return cmp.Or(
			compareVersions(a.Spec.EmulationVersion, b.Spec.EmulationVersion), compareVersions(a.Spec.BinaryVersion, b.Spec.BinaryVersion),
			a.CreationTimestamp.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name),
		)
	}).Name
}
