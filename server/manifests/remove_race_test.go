package manifests

import (
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rogpeppe/go-internal/txtar"
)

// TestRemovalDuringReconcile removes a file just before a write of the reconcile that applies it. Once the overview no
// longer has it in Removing, nothing of it may be created.
func TestRemovalDuringReconcile(t *testing.T) {
	const manifest = "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}\n---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: b}}\n"
	for _, test := range []struct {
		name, key string
		waits     bool
	}{
		{"before its record", recordsPrefix + "web.yaml", false},
		{"before its first object", "configmaps/default/a", true},
		{"before its last object", "configmaps/default/b", true},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newScript(t, &txtar.Archive{})
				defer s.stopAll()
				removing := func() bool {
					o, err := s.overview(t.Context(), nil)
					if err != nil {
						t.Error(err)
					}
					return err == nil && len(o.Removing) > 0
				}
				var removed, waits atomic.Bool
				s.failing.before = func(key string) {
					if key == test.key && !removed.Swap(true) {
						if _, err := s.request(http.MethodDelete, Path+"?name=web.yaml"); err != nil {
							t.Error(err)
						}
						waits.Store(removing())
					} else if removed.Load() && !waits.Load() && strings.HasPrefix(key, "configmaps/default/") {
						t.Errorf("%s is written after the removal", key)
					}
				}
				if err := os.WriteFile(s.path("manifests", "web.yaml"), []byte(manifest), 0o600); err != nil {
					t.Fatal(err)
				}
				s.start()
				time.Sleep(time.Minute)
				left, err := s.table("configmaps", []string{"namespace", "name"})
				if !removed.Load() || waits.Load() != test.waits || removing() || err != nil || strings.Contains(left, "default") {
					t.Errorf("removed: %t, had to wait: %t, still has to: %t; left: %q, %v", removed.Load(), waits.Load(), removing(), left, err)
				}
			})
		})
	}
}
