package halt

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// recorder is a runtime that records what is done to its containers.
type recorder struct {
	Runtime
	mu      sync.Mutex
	running []*runtimeapi.Container
	calls   []string
}

func (r *recorder) record(call ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = append(r.calls, strings.TrimSpace(fmt.Sprintln(call...)))
}

func (r *recorder) ListContainers(context.Context, *runtimeapi.ListContainersRequest) (*runtimeapi.ListContainersResponse, error) {
	return &runtimeapi.ListContainersResponse{Containers: slices.Clone(r.running)}, nil
}

func (r *recorder) ExecSync(_ context.Context, req *runtimeapi.ExecSyncRequest) (*runtimeapi.ExecSyncResponse, error) {
	r.record("exec", req.GetCmd())
	return &runtimeapi.ExecSyncResponse{ExitCode: 3}, nil
}

func (r *recorder) StopContainer(_ context.Context, req *runtimeapi.StopContainerRequest) (*runtimeapi.StopContainerResponse, error) {
	r.record("stop", req.GetContainerId(), (req.GetTimeout()+30)/60, "min")
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running = slices.DeleteFunc(r.running, func(c *runtimeapi.Container) bool { return c.GetId() == req.GetContainerId() })
	return nil, nil
}

func (r *recorder) PodSandboxStatus(context.Context, *runtimeapi.PodSandboxStatusRequest) (*runtimeapi.PodSandboxStatusResponse, error) {
	return nil, nil
}

func (r *recorder) ListPodSandbox(context.Context, *runtimeapi.ListPodSandboxRequest) (*runtimeapi.ListPodSandboxResponse, error) {
	return nil, nil
}

// TestStopPods has a database on a volume that another pod serves.
func TestStopPods(t *testing.T) {
	r, dir := &recorder{}, t.TempDir()
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, req *http.Request) { r.record("get", req.URL) }))
	defer server.Close()
	if err := os.MkdirAll(filepath.Join(dir, "pods/db/volumes/kubernetes.io~csi/data"), 0o755); err != nil {
		t.Fatal(err)
	}
	r.running = []*runtimeapi.Container{
		{Id: "storage", Annotations: map[string]string{
			annotationGrace: "120", annotationPreStop: `{"httpGet":{"path":"/quit","port":"admin"}}`,
			annotationPorts: fmt.Sprintf(`[{"name":"admin","containerPort":%d}]`, server.Listener.Addr().(*net.TCPAddr).Port),
		}},
		{
			Id: "db", Labels: map[string]string{labelUID: "db", labelNamespace: "shop", labelPod: "db-0"},
			Annotations: map[string]string{annotationGrace: "1800", annotationPreStop: `{"exec":{"command":["checkpoint"]}}`},
		},
	}
	if err := StopPods(t.Context(), r, dir, func(note string) { r.record(note) }); err != nil {
		t.Fatal(err)
	}
	want := []string{"exec [checkpoint]", "the preStop hook of pod shop/db-0 has failed: exit code 3", "stop db 30 min", "get /quit", "stop storage 2 min"}
	if !slices.Equal(r.calls, want) {
		t.Errorf("got  %q\nwant %q", r.calls, want)
	}
}

// TestStopClientsBeforeFileServer has a server of NFS that has a volume of a driver itself. Writes of its clients would be lost with it.
func TestStopClientsBeforeFileServer(t *testing.T) {
	r, dir := &recorder{}, t.TempDir()
	for _, uid := range []string{"driver", "server", "client"} {
		r.running = append(r.running, &runtimeapi.Container{Id: uid, Labels: map[string]string{labelUID: uid}})
	}
	for _, uid := range []string{"server", "client"} {
		if err := os.MkdirAll(filepath.Join(dir, "pods", uid, "volumes/kubernetes.io~csi/data"), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	s := stopper{Runtime: r}
	err := s.stopPods(t.Context(), dir, []string{dir + "/moved-pods/client/volumes/kubernetes.io~csi/data/mount"})
	if want := []string{"stop client 1 min", "stop server 1 min", "stop driver 1 min"}; err != nil || !slices.Equal(r.calls, want) {
		t.Errorf("got %q, %v", r.calls, err)
	}
}

func TestUnmountGivesUp(t *testing.T) {
	if err := within(0, func() error { <-t.Context().Done(); return nil }); !errors.Is(err, errHangs) {
		t.Errorf("got %v", err)
	}
}
