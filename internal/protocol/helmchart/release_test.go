package helmchart

import (
	"slices"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

// release returns that of a spec and a config's spec. The only Secret is called s.
func release(t *testing.T, spec, overrides, secret string) (*Release, error) {
	t.Helper()
	var chart Chart
	var config Config
	for text, into := range map[string]any{"spec: {" + spec + "}": &chart, "spec: { " + overrides + "}": &config} {
		if err := yaml.UnmarshalStrict([]byte(text), into); err != nil {
			t.Fatal(err)
		}
	}
	return NewRelease(&chart, config.Spec, func(_, name string) (map[string][]byte, error) {
		if name != "s" {
			return nil, ErrMissing
		}
		return map[string][]byte{"a": []byte(secret + "a"), "b": []byte(secret + "b")}, nil
	})
}

func TestOrder(t *testing.T) {
	r, err := release(t,
		`chart: c, valuesSecrets: [{name: s, keys: [b, a]}, {name: none}, {name: none, keys: [a], ignoreUpdates: true}], values: {x: 1}, valuesContent: first, forceConflicts: true, serverSide: "true"`,
		`valuesSecrets: [{name: s, keys: [a]}], valuesContent: later, forceConflicts: false, failurePolicy: abort`, "")
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, v := range r.Values {
		got = append(got, string(v.YAML))
	}
	if want := []string{"first", `{"x":1}`, "b", "a", "later", "a"}; !slices.Equal(got, want) {
		t.Errorf("values %q, want %q", got, want)
	}
	if r.ForceConflicts || r.FailurePolicy != "abort" || r.ServerSide != "true" {
		t.Errorf("the config must override what it sets, and nothing else: %+v", r)
	}
}

func TestInvalid(t *testing.T) {
	for spec, want := range map[string]string{
		``:                          "set spec.chart",
		`chart: c, helmVersion: v2`: "spec.helmVersion",
		`chart: c, timeout: soon`:   "spec.timeout",
		`chart: c, valuesSecrets: [{name: none, keys: [a]}]`: "Secret none: does not exist",
		`chart: c, valuesSecrets: [{name: s, keys: [c]}]`:    "the key c does not exist",
	} {
		if _, err := release(t, spec, "", ""); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", spec, err, want)
		}
	}
}

func TestHash(t *testing.T) {
	const watched, ignored = `chart: c, valuesSecrets: [{name: s, keys: [a]}]`, `chart: c, valuesSecrets: [{name: s, keys: [a], ignoreUpdates: true}]`
	for _, c := range []struct {
		before, after string
		upgrade       bool
	}{
		{watched, watched, true},
		{ignored, ignored, false},
		{`chart: c`, `chart: c, version: "2"`, true},
		{`chart: c`, `chart: c, set: {a: 1}`, true},
		{`chart: c`, `chart: c, timeout: 1h, failurePolicy: abort, repoCA: pem`, false},
	} {
		before, _ := release(t, c.before, "", "old")
		after, _ := release(t, c.after, "", "new")
		if got := before.Hash() != after.Hash(); got != c.upgrade {
			t.Errorf("from %s to %s: upgrade %t", c.before, c.after, got)
		}
	}
}
