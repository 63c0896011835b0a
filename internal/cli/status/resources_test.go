package status

import (
	"slices"
	"testing"
)

func TestResources(t *testing.T) {
	o := &Options{Client: api(t, map[string]any{
		"/skiff/v1/manifests": `{"problems": [
			{"what": "the manifest web.yaml cannot be applied", "detail": "document 2: has no kind", "do": "correct it"},
			{"what": "two has a stale copy", "do": "delete it"}]}`,
		"/apis/helm.cattle.io/v1/helmcharts": `{"items": [
			{"metadata": {"namespace": "a", "name": "good"}, "status": {"conditions": [{"type": "Failed", "status": "False"}]}},
			{"metadata": {"namespace": "a", "name": "bad"}, "status": {"conditions": [{"type": "Failed", "status": "True", "message": "no archive"}]}}]}`,
		"/apis/upgrade.skiff.io/v1/upgrades": `{"items": [{"status": {"phase": "Complete"}}, {"status": {"phase": "Blocked", "message": "two is down"}}]}`,
	})}
	want := []Problem{
		{"the manifest web.yaml cannot be applied: document 2: has no kind", "correct it"},
		{"two has a stale copy", "delete it"},
		{"the Helm chart a/bad has failed: no archive", "skiff kubectl describe helmchart bad --namespace a"},
		{"the upgrade is blocked: two is down", "`skiff upgrade` shows the details"},
	}
	if got := join(t.Context(), o, nil, []source{manifestFiles, charts, upgrades}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := join(t.Context(), &Options{Client: api(t, nil)}, nil, []source{manifestFiles, charts, upgrades}); len(got) > 0 {
		t.Errorf("without the resources: %q", got)
	}
}
