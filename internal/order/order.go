// Package order has the comparisons that package cmp lacks.
package order

// TrueFirst compares like cmp.Compare, and sorts true before false.
func TrueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}
