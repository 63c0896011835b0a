package localvolume_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/record"

	"skiff/internal/protocol/volumeapi"
	"skiff/server/controllers/localvolume"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

// nodes are fake nodes. "small" refuses all volumes, "far" is not connected, "old" has no trash, and that of "full" is full
// for namespaces with a quota. The others need two requests to copy a volume. Volumes with "files" in their path are not
// empty. Pods on "busy" still use a volume at the first two requests to delete it. "restored" has volumes in its trash.
// What "witness" is told to delete becomes an event.
type nodes struct {
	mu       *sync.Mutex
	requests map[string]int
	events   record.EventRecorder
}

func (n nodes) Request(_ context.Context, node, method, path string, body []byte) (*http.Response, error) {
	switch {
	case node == "far":
		return nil, fmt.Errorf("node %q is not connected", node)
	case node == "small":
		return answer(volumeapi.StatusRefused, "no volumes here"), nil
	case node == "old":
		return answer(http.StatusNotFound, "404 page not found"), nil
	case method == http.MethodGet && node == "restored":
		return answer(http.StatusOK, `{"volumes":[{"name":"live"},{"name":"bound","deleted":"1999-01-01T00:00:00Z"},`+
			`{"name":"elsewhere","deleted":"1999-01-01T00:00:00Z"},{"name":"gone","deleted":"1999-01-01T00:00:00Z"}]}`), nil
	case method == http.MethodGet, path == volumeapi.UndeletePath:
		return answer(http.StatusOK, `{}`), nil
	case path == volumeapi.DeletePath:
		var d volumeapi.Deletion
		err := json.Unmarshal(body, &d)
		return n.delete(node, d), err
	}
	var req volumeapi.Request
	if err := json.Unmarshal(body, &req); err != nil {
		return nil, err
	}
	if node == "full" && req.Quota > 0 {
		return answer(volumeapi.StatusTrashFull, fmt.Sprintf("more than %d bytes in the trash", req.Quota)), nil
	}
	if req.Source != "" && n.count(req.Name) == 1 {
		return answer(http.StatusOK, `{"copying":true}`), nil
	}
	return answer(http.StatusOK, `{"path":"`+cmp.Or(req.Parent, "/volumes")+"/"+req.Name+`"}`), nil
}

func (n nodes) delete(node string, d volumeapi.Deletion) *http.Response {
	switch count := n.count(d.Path); {
	case node == "busy" && count < 3:
		return answer(volumeapi.StatusBusy, "a pod uses the volume")
	case d.OnlyEmpty && strings.Contains(d.Path, "files"):
		return answer(volumeapi.StatusNotEmpty, "directory not empty")
	case node == "witness" && count == 1:
		ref := &corev1.ObjectReference{APIVersion: "v1", Kind: "PersistentVolume", Name: d.Volume.Name}
		n.events.Eventf(ref, corev1.EventTypeNormal, "Deleted", "skips the trash: %v", d.SkipTrash)
	}
	return answer(http.StatusOK, "")
}

// count returns how often it has been called with a key.
func (n nodes) count(key string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.requests[key]++
	return n.requests[key]
}

func answer(code int, body string) *http.Response {
	return &http.Response{StatusCode: code, Body: io.NopCloser(bytes.NewReader([]byte(body)))}
}

func build(e controllertest.Env) ([]reconcile.Controller, error) {
	list := localvolume.New(e.Client, e.Informers, e.Events, nodes{new(sync.Mutex), map[string]int{}, e.Events}, localvolume.Data{})
	return append(list, localvolume.NewClasses(e.Client, e.Informers)), nil
}

func TestScripts(t *testing.T) { controllertest.Script(t, build) }

func TestFaults(t *testing.T) { controllertest.Faults(t, build, 2, 3) }
