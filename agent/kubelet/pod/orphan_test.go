package pod

import (
	"context"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/cri"
	"skiff/runtime/cri/fake"
)

// slowLook is a runtime that calls meanwhile while sandboxes are listed.
type slowLook struct {
	cri.Runtime
	meanwhile func()
}

func (s slowLook) ListPodSandbox(ctx context.Context, req *runtimeapi.ListPodSandboxRequest) (*runtimeapi.ListPodSandboxResponse, error) {
	resp, err := s.Runtime.ListPodSandbox(ctx, req)
	s.meanwhile()
	return resp, err
}

// TestObjectComesWhileLooking checks that a pod is not treated as an orphan if the runtime reports
// it first, and its object arrives while the worker lists the pod's containers.
func TestObjectComesWhileLooking(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		defer w.rt.Close()
		if err := w.create([]byte("metadata: {name: web}\nspec: {containers: [{name: main}]}\n")); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		w.halt()
		pod, err := w.client.CoreV1().Pods("default").Get(t.Context(), "web", metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}

		cfg := w.m.cfg
		var second *Manager
		cfg.Runtime = slowLook{w.rt, sync.OnceFunc(func() {
			second.Update(pod)
			second.SourcesReady()
		})}
		second = NewManager(cfg)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			second.Run(ctx)
		}()
		second.worker(pod.UID).post(nil)
		synctest.Wait()
		cancel()
		<-done

		list, err := w.rt.ListContainers(t.Context(), &runtimeapi.ListContainersRequest{})
		if err != nil {
			t.Fatal(err)
		}
		if len(list.Containers) != 1 || list.Containers[0].State != stateRunning {
			t.Errorf("containers: %v", list.Containers)
		}
	})
}

// listedDevices lists pods with a function.
type listedDevices struct {
	noDevices
	pods func() []types.UID
}

func (d listedDevices) Pods() []types.UID { return d.pods() }

// TestLeftovers checks when the files of a pod are removed that was not known at the start.
func TestLeftovers(t *testing.T) {
	for name, tc := range map[string]struct{ runs, arrives, returns, kept bool }{
		"the pod is gone": {},
		"it runs, but the runtime has not been listed":   {runs: true, kept: true},
		"it arrives while the node is searched":          {arrives: true, kept: true},
		"it returns after an attempt to remove it fails": {returns: true, kept: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				defer w.rt.Close()
				if err := w.create([]byte(`
metadata: {name: web}
spec:
  containers: [{name: main, volumeMounts: [{name: data, mountPath: /data}]}]
  volumes: [{name: data, emptyDir: {medium: Memory}}]`)); err != nil {
					t.Fatal(err)
				}
				synctest.Wait()
				w.halt()
				pod, err := w.client.CoreV1().Pods("default").Get(t.Context(), "web", metav1.GetOptions{})
				if err != nil {
					t.Fatal(err)
				}
				data := filepath.Join(w.dir, "pods", string(pod.UID), "volumes", "kubernetes.io~empty-dir", "data", "file")
				if err := os.WriteFile(data, nil, 0o600); err != nil {
					t.Fatal(err)
				}

				cfg := w.m.cfg
				if !tc.runs {
					empty := fake.New(fake.Options{Images: []string{"busybox"}})
					defer empty.Close()
					cfg.Runtime = empty
				}
				var m *Manager
				cfg.Devices = listedDevices{pods: func() []types.UID {
					if tc.arrives {
						m.Update(pod)
					}
					return []types.UID{pod.UID}
				}}
				m = NewManager(cfg)
				defer m.wg.Wait()
				defer m.shutdown()
				w.mounter.Stuck = tc.returns
				m.SourcesReady()
				synctest.Wait()
				if w.mounter.Stuck = false; tc.returns {
					m.Update(pod)
				}
				time.Sleep(time.Minute)
				if _, err := os.Stat(data); (err == nil) != tc.kept {
					t.Errorf("the file in the pod's volume: %v, want it kept: %t", err, tc.kept)
				}
			})
		})
	}
}
