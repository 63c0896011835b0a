package api_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/chans"
	"skiff/internal/kube/apiclient"
	"skiff/server/api"
	"skiff/store"
	"skiff/store/mvcc"
)

// selector returns a label selector with a number of values.
func selector(values int) string {
	list := make([]string, values)
	for i := range list {
		list[i] = fmt.Sprint(i)
	}
	return "&labelSelector=" + url.QueryEscape("a notin ("+strings.Join(list, ",")+")")
}

// TestWatchesTakeMemory checks that the memory for watches is limited per user, and that larger
// selectors count more.
func TestWatchesTakeMemory(t *testing.T) {
	f := newFixture(t, func(c *api.Config) {
		c.MaxMemory = 8 << 20
		c.Authenticator = authenticator.RequestFunc(bearer)
	})
	if code, body := do(t, f, http.MethodGet, maps+"?watch=1"+selector(1001), "", "Authorization", "Bearer u"); code != http.StatusBadRequest {
		t.Errorf("selector with too many values: %d %.200s", code, body)
	}
	for name, query := range map[string]string{"short": "", "long": selector(1000)} {
		open := 0
		for ; open < 200; open++ {
			resp := begin(t, f, maps+"?watch=1"+query, name)
			if resp.StatusCode != http.StatusOK {
				break
			}
		}
		want := map[string]int{"short": 127, "long": 11}[name]
		if open != want {
			t.Errorf("%d watches with a %s selector, want %d", open, name, want)
		}
	}
	if resp := begin(t, f, maps+"?watch=1", "other"); resp.StatusCode != http.StatusOK {
		t.Errorf("another user: %s", resp.Status)
	}
}

// listMeter records the size in bytes of the largest list that was read from a store.
type listMeter struct {
	store.Store
	most *atomic.Int64
}

func (m listMeter) List(ctx context.Context, prefix string, opts store.ListOptions) (store.ListResult, error) {
	list, err := m.Store.List(ctx, prefix, opts)
	var size int64
	for _, item := range list.Items {
		size += int64(len(item.Value))
	}
	m.most.Store(max(m.most.Load(), size))
	return list, err
}

// TestListsTakeMemory checks that a user gets one list of any size at a time, and that further ones are refused before they are read.
func TestListsTakeMemory(t *testing.T) {
	var most atomic.Int64
	f := newFixture(t, func(c *api.Config) {
		c.MaxMemory = 8 << 20
		c.Authenticator = authenticator.RequestFunc(bearer)
		c.Store = listMeter{c.Store, &most}
	})
	for i := range 40 {
		body := fmt.Sprintf(`{"metadata":{"name":"m%d","labels":{"a":"b"}},"data":{"a":%q}}`, i, strings.Repeat("a", 200_000))
		if code, answer := do(t, f, http.MethodPost, maps, body, "Authorization", "Bearer admin", "Content-Type", "application/json"); code != http.StatusCreated {
			t.Fatalf("%d %.200s", code, answer)
		}
	}
	if code, body := do(t, f, http.MethodGet, maps+"?labelSelector=a", "", "Authorization", "Bearer alone"); code != http.StatusOK {
		t.Fatalf("the only list of a user: %d %.200s", code, body)
	}
	// A list that is not read stays in memory.
	stuck := &silent{header: http.Header{}, reset: make(chan struct{}), writing: make(chan struct{}, 1)}
	req := httptest.NewRequest(http.MethodGet, maps+"?labelSelector=a", nil)
	req.Header.Set("Authorization", "Bearer u")
	go f.http.Config.Handler.ServeHTTP(stuck, req)
	defer stuck.SetWriteDeadline(time.Unix(1, 0))
	<-stuck.writing
	for _, query := range []string{"", "&limit=500", "&watch=1&sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"} {
		most.Store(0)
		if resp := begin(t, f, maps+"?labelSelector=a"+query, "u"); resp.StatusCode != http.StatusTooManyRequests || most.Load() > 300_000 {
			t.Errorf("another list with %q: %s, after reading %d bytes", query, resp.Status, most.Load())
		}
	}
}

// begin opens a stream as the user.
func begin(t *testing.T, f *fixture, path, name string) *http.Response {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, f.http.URL+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+name)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

// silent is a client that reads nothing until its stream is reset.
type silent struct {
	header http.Header
	reset  chan struct{}
	// writing, if not nil, is notified of writes.
	writing chan struct{}
}

func (s *silent) Header() http.Header { return s.header }
func (s *silent) WriteHeader(int)     {}

func (s *silent) Write([]byte) (int, error) {
	chans.Notify(s.writing)
	<-s.reset
	return 0, io.ErrClosedPipe
}

func (s *silent) SetWriteDeadline(t time.Time) error {
	if !t.IsZero() && t.Before(time.Now()) {
		close(s.reset)
	}
	return nil
}

// TestSilentWatcher checks that the server ends a watch whose client does not read. It runs in
// virtual time.
func TestSilentWatcher(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		st := mvcc.NewStore()
		srv, err := api.New(api.Config{Store: st, Resources: testResources()})
		if err != nil {
			t.Fatal(err)
		}
		c := kubernetes.NewForConfigOrDie(apiclient.InProcess(srv, &user.DefaultInfo{Name: "test"}))
		if _, err := c.CoreV1().ConfigMaps("default").Create(t.Context(), configMap("a"), metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		srv.ServeHTTP(&silent{header: http.Header{}, reset: make(chan struct{})}, httptest.NewRequestWithContext(t.Context(), http.MethodGet, maps+"?watch=1", nil))
		if took := time.Since(start); took != 2*time.Minute {
			t.Errorf("the watch ended after %v", took)
		}
		_ = st.Close()
	})
}
