package fence

import (
	"cmp"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/rest"

	"skiff/internal/host/freezer"
	"skiff/internal/protocol/volumedata"
)

// TestAdmit gives a node that has rebooted an outdated volume, which does not ask for permits. Only a quorum lets its pod run.
func TestAdmit(t *testing.T) {
	for name, c := range map[string]struct {
		fence, node, warning string
		status               int
		runs                 bool
	}{
		"granted":             {fence: volumedata.Granted, runs: true},
		"turned off":          {runs: true},
		"revoked":             {fence: volumedata.Revoked},
		"moved":               {fence: volumedata.Granted, node: "other"},
		"moved and off":       {node: "other"},
		"no quorum":           {fence: volumedata.Granted, warning: `299 - "out of date"`},
		"no quorum and off":   {warning: `299 - "out of date"`},
		"its pods were taken": {status: http.StatusForbidden},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				w.Header().Set("Warning", c.warning)
				w.WriteHeader(cmp.Or(c.status, http.StatusOK))
				fmt.Fprintf(w, `{"metadata": {"annotations": {%q: %q, "node": %q}}}`, volumedata.AnnotationFence, c.fence, c.node)
			}))
			defer server.Close()
			cfg := Config{
				Dir: t.TempDir(), Program: func() (string, error) { return exec.LookPath("true") }, Renewed: func() {}, Log: slog.Default(),
				API: corev1client.NewForConfigOrDie(&rest.Config{Host: server.URL}).RESTClient(), IsHere: func(v *corev1.PersistentVolume) bool { return v.Annotations["node"] == "" },
				Cgroup: func(types.UID) (freezer.Cgroup, error) { return freezer.Cgroup(t.TempDir()), nil },
				Mark:   func(string, bool) error { return nil }, IsMarked: func(string) bool { return true },
			}
			err := New(cfg).Admit(t.Context(), "pod", &corev1.PersistentVolume{Name: "volume"}, "/path")
			if afterRestart := New(cfg).Check("pod", ""); (err == nil) != c.runs || (afterRestart == nil) != c.runs {
				t.Errorf("got %v, and %v after a restart", err, afterRestart)
			}
		})
	}
}
