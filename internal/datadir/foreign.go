package datadir

import (
	"os"
	"slices"
	"strings"
)

// expected are the names that may exist in a directory before the first start: files that users
// have put there for skiff, and files left by a command or an interrupted start.
var expected = []string{"bin", "images", "lock", "manifests", "registries", "registries.yaml", "static", "static-pods", "token", "version"}

// foreignNames returns the names in a directory without a marker that do not belong to skiff, so
// that `skiff uninstall` does not delete other files after a mistyped --data-dir. A directory that
// an older version has used has none.
func foreignNames(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var names []string
	for _, e := range entries {
		if e.Name() == "store" && e.IsDir() {
			return nil, nil
		}
		if !slices.Contains(expected, e.Name()) && !strings.HasPrefix(e.Name(), "quickstart.") {
			names = append(names, e.Name())
		}
	}
	return names, nil
}
