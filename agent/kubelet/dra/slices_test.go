package dra

import (
	"errors"
	"os"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"skiff/agent/kubelet/pluginwatcher"
)

func TestSlicesOfDriverThatIsGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, failures := newNode(t), 1
		n.client.PrependReactor("delete-collection", "resourceslices", func(clienttesting.Action) (bool, runtime.Object, error) {
			if failures--; failures >= 0 {
				return true, nil, errors.New("the server is down")
			}
			return true, nil, nil
		})
		after := func(d time.Duration, want ...string) {
			t.Helper()
			synctest.Sleep(d)
			var got []string
			for _, a := range n.client.Actions() {
				selector := a.(clienttesting.DeleteCollectionAction).GetListRestrictions().Fields
				node, _ := selector.RequiresExactMatch("spec.nodeName")
				driver, _ := selector.RequiresExactMatch("spec.driver")
				got = append(got, node+"/"+driver)
			}
			if n.client.ClearActions(); !slices.Equal(got, want) {
				t.Fatalf("deleted %q, want %q", got, want)
			}
		}
		n.want(os.WriteFile(n.cfg.RecordFile, []byte(`{"drivers": ["gone", "back"]}`), 0o600), "")
		n.restart("first")
		after(wipeDelay - time.Second)
		back := &plugin{driver: "back", stop: func() {}}
		n.mu.Lock()
		n.drivers["back"].plugins = []*plugin{back}
		n.mu.Unlock()
		n.setConnected(back, true)
		after(time.Second, "box/gone")
		after(time.Hour, "box/gone")

		// A plugin that was killed leaves its socket.
		n.setConnected(back, false)
		after(wipeDelay - time.Second)
		after(time.Hour, "box/back")
		n.Deregister(t.Context(), pluginwatcher.Plugin{Name: "back"})
		n.restart("first")
		after(time.Hour)
	})
}
