// Package featuregate has the list of upstream's feature gates, gates.txt, with Skiff's state for each.
package featuregate

import (
	_ "embed"
	"strings"
)

//go:embed gates.txt
var list string

// Gates is the list, for libraries that ask for feature gates.
type Gates struct{}

// Enabled reports whether Skiff implements all of a gate's feature. Unknown gates are off.
func (Gates) Enabled(name string) bool {
	_, rest, _ := strings.Cut(list, "\n"+name+" ")
	line, _, _ := strings.Cut(rest, "\n")
	columns := strings.Fields(line)
	return len(columns) > 1 && columns[1] == "on"
}
