package config

import (
	"reflect"
	"slices"
	"testing"
)

// TestDisabledPartsAreShared checks that a server that joins runs the same parts, in whatever order they are named.
func TestDisabledPartsAreShared(t *testing.T) {
	first := Config{ClusterDomain: "cluster.local", Disable: []string{"proxy", "pod-network"}}
	first.completeParts()
	for _, tt := range []struct {
		disable, unset []string
		conflict       bool
	}{{unset: []string{"disable"}}, {disable: []string{"pod-network", "proxy", "proxy"}}, {disable: []string{"proxy"}, conflict: true}} {
		own := Config{ClusterDomain: "cluster.local", Disable: tt.disable}
		own.completeParts()
		a := settingsMerge{unset: tt.unset}
		own.mergeSharedSettings(&a, first.SharedSettings())
		info := own.ClusterInfo()
		if slices.ContainsFunc(a.errs, func(err error) bool { return err != nil }) != tt.conflict || !info.DisableProxy || info.DisablePodNetwork == tt.conflict {
			t.Errorf("%v: %v, %+v", tt.disable, a.errs, own.Disabled)
		}
	}
}

// TestPartsTakeNothingAlong checks that each part has a switch of its own.
func TestPartsTakeNothingAlong(t *testing.T) {
	for _, part := range Parts {
		switches, off := reflect.ValueOf(switchesOf([]string{part})), 0
		for _, field := range switches.Fields() {
			if field.Bool() {
				off++
			}
		}
		if off != 1 {
			t.Errorf("%s turns off %d parts", part, off)
		}
	}
}
