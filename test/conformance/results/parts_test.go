package results

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestParts(t *testing.T) {
	const conformance, dra = "[sig-node] [DRA] CRUD [Conformance]", "[sig-node] [DRA] kubelet"
	specs := Specs{{Name: conformance}, {Name: clock}, {Name: dra}, {Name: probe}, {Name: cloud}}
	for name, want := range map[string][]string{
		"conformance:1/1": {conformance}, "dra:1/1": {dra}, "others:1/2": {clock, cloud}, "others:2/2": {probe},
		"others": nil, "others:0/2": nil, "others:3/2": nil, "other:1/1": nil,
	} {
		part, err := specs.Part(name)
		if diff := cmp.Diff(want, part.Specs.Names()); diff != "" || (err != nil) != (want == nil) {
			t.Errorf("%s: %v\n%s", name, err, diff)
		}
	}
}

func TestWithout(t *testing.T) {
	run := Specs{{Name: clock, State: Failed}, {Name: probe, State: Missing}}
	if diff := cmp.Diff([]string{probe, cloud}, (Specs{{Name: clock}, {Name: probe}, {Name: cloud}}).Without(run).Names()); diff != "" {
		t.Error(diff)
	}
}
