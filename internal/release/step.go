package release

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// CheckVersion returns an error unless v can be the version of a release: a semantic version after a v.
func CheckVersion(v string) error {
	if _, err := version.ParseSemantic(v); err != nil || !strings.HasPrefix(v, "v") || strings.TrimSpace(v) != v {
		return fmt.Errorf("%.40q is not a version like v0.3.0", v)
	}
	return nil
}

// Compare returns -1, 0 or 1 if version a is older than b, the same, or newer. A text that is not a version
// counts as older.
func Compare(a, b string) int {
	x, err := version.ParseSemantic(a)
	if err != nil {
		return -1
	}
	order, err := x.Compare(b)
	if err != nil {
		return 1
	}
	return order
}

// CheckStep returns an error that says what to do unless one version can be upgraded to another: to a
// later one of its own minor version, or to any of the next. Only these run together in one cluster, and read
// each other's data. The same rule applies to versions of Kubernetes.
func CheckStep(from, to string) error {
	for _, v := range []string{from, to} {
		if err := CheckVersion(v); err != nil {
			return err
		}
	}
	a, b := version.MustParseSemantic(from), version.MustParseSemantic(to)
	switch {
	case b.LessThan(a):
		return fmt.Errorf("%s is older than %s, whose data it may not be able to read: choose a newer version, or restore a backup with the older one", to, from)
	case b.Major() == a.Major() && b.Minor() <= a.Minor()+1, b.Major() == a.Major()+1 && b.Minor() == 0:
		return nil
	}
	return fmt.Errorf("%s is too far ahead of %s: upgrade by one minor version at a time, to v%d.%d first", to, from, a.Major(), a.Minor()+1)
}
