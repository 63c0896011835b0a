package image

import (
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/record"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/protocol/imageshare"
	fakert "skiff/runtime/cri/fake"
)

func TestInherited(t *testing.T) {
	for name, c := range map[string]struct {
		image Inherited
		// created and now are relative to the move.
		created, now      time.Duration
		noFallback        bool
		kept, collectable bool
	}{
		"a pod that came along":  {image: Inherited{Everyone: true}, created: -time.Hour, now: time.Minute, kept: true, collectable: true},
		"an imported image":      {image: Inherited{Imported: true}, created: -time.Hour, kept: true},
		"a new pod":              {image: Inherited{Everyone: true}, created: time.Second, now: time.Minute, collectable: true},
		"later":                  {image: Inherited{Everyone: true}, created: -time.Hour, now: 2 * time.Hour, collectable: true},
		"with AlwaysPullImages":  {image: Inherited{Everyone: true}, created: -time.Hour, noFallback: true, collectable: true},
		"somebody else's secret": {image: Inherited{Secrets: []imageshare.Secret{{UID: "1"}}}, created: -time.Hour, collectable: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			synctest.Test(t, func(t *testing.T) {
				const app = "docker.io/library/app"
				rt, spec := fakert.New(fakert.Options{Registry: []string{app + ":1"}}), &runtimeapi.ImageSpec{Image: app + ":1"}
				pulled, err := rt.PullImage(t.Context(), &runtimeapi.PullImageRequest{Image: spec})
				if err != nil {
					t.Fatal(err)
				}
				c.image.ID, c.image.Repository = pulled.ImageRef, app
				if err := Inherit(dir, []Inherited{c.image}); err != nil {
					t.Fatal(err)
				}
				pod := &corev1.Pod{CreationTimestamp: metav1.NewTime(time.Now().Add(c.created))}
				time.Sleep(c.now)
				m := New(rt, record.NewFakeRecorder(10), Config{RecordFile: RecordFile(dir), Fallback: func() bool { return !c.noFallback }})
				if kept := m.inherited(t.Context(), Request{Pod: pod, Image: spec.Image}, spec) != nil; kept != c.kept {
					t.Errorf("kept: %v", kept)
				}
				if _, collectable := m.records.pulledAt(pulled.ImageRef); collectable != c.collectable {
					t.Errorf("collectable: %v", collectable)
				}
			})
		})
	}
}
