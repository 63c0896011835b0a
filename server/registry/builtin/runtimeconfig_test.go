package builtin

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/equality"
	"sigs.k8s.io/yaml"

	"skiff/server/registry"
)

func TestParseRuntimeConfig(t *testing.T) {
	for values, want := range map[string]string{
		"coordination.k8s.io/v1beta1": "[coordination.k8s.io/v1beta1/leasecandidates]",
		"certificates.k8s.io/v1beta1/podcertificaterequests=false,certificates.k8s.io/v1beta1=true": "[certificates.k8s.io/v1beta1/clustertrustbundles]",
		"api/all=true,api/beta=false,api/alpha=false,batch/v1=true,batch/v2alpha1=false":            "[]",
		"batch/v1=false":                 "stable APIs cannot be turned off",
		"api/all=false":                  "stable APIs cannot be turned off",
		"api/alpha=true":                 "unknown or not implemented",
		"resource.k8s.io":                "unknown or not implemented",
		"scheduling.k8s.io/v1beta1=true": "unknown or not implemented",
		"api/beta=perhaps":               "must be true or false",
	} {
		c, err := ParseRuntimeConfig(strings.Split(values, ","))
		got := fmt.Sprint(c)
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", values, got, want)
		}
	}
}

func TestBetaConversions(t *testing.T) {
	c, err := ParseRuntimeConfig([]string{"api/beta"})
	if err != nil {
		t.Fatal(err)
	}
	table := Resources(Deps{RuntimeConfig: c})
	for _, tc := range []struct{ plural, beta, stable string }{
		{"clustertrustbundles", `{metadata: {name: a}, spec: {signerName: a.b/c}}`, `{metadata: {name: a}, spec: {signerName: a.b/c}}`},
		{
			"resourceslices", `spec: {devices: [{name: a, basic: {attributes: {big: {int: 9007199254740993}}}}, {name: b}]}`,
			`spec: {devices: [{name: a, attributes: {big: {int: 9007199254740993}}}, {name: b}]}`,
		},
		{
			"resourceclaims", `spec: {devices: {requests: [{name: a, deviceClassName: c, count: 2}, {name: b, firstAvailable: [{name: s}]}]}}`,
			`spec: {devices: {requests: [{name: a, exactly: {deviceClassName: c, count: 2}}, {name: b, firstAvailable: [{name: s}]}]}}`,
		},
		{
			"resourceclaimtemplates", `spec: {spec: {devices: {requests: [{name: a, deviceClassName: c}]}}}`,
			`spec: {spec: {devices: {requests: [{name: a, exactly: {deviceClassName: c}}]}}}`,
		},
	} {
		versions := find(table, tc.plural).Versions
		v := versions[slices.IndexFunc(versions, func(v registry.Version) bool { return v.Name == "v1beta1" })]
		beta, stable := v.New(), versions[0].New()
		if err := errors.Join(yaml.UnmarshalStrict([]byte(tc.beta), beta), yaml.UnmarshalStrict([]byte(tc.stable), stable)); err != nil {
			t.Fatal(err)
		}
		if got, err := v.ToHub(beta); err != nil || !equality.Semantic.DeepEqual(got, stable) {
			t.Errorf("%s to v1: %v\n%s", tc.plural, err, cmp.Diff(stable, got))
		}
		if got, err := v.FromHub(stable.(registry.Object)); err != nil || !equality.Semantic.DeepEqual(got, beta) {
			t.Errorf("%s from v1: %v\n%s", tc.plural, err, cmp.Diff(beta, got))
		}
		if !strings.Contains(v.Deprecated, "unavailable in") {
			t.Errorf("%s has the warning %q", tc.plural, v.Deprecated)
		}
	}
}
