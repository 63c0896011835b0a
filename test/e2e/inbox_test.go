package e2e

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"

	"skiff/internal/cli/status"
	"skiff/internal/protocol/health"
	"skiff/server/notify"
	"skiff/test/e2e/host"
)

// inbox is a webhook that gets notifications.
type inbox struct {
	url      string
	mu       sync.Mutex
	messages []notify.Message
	// page returns the names of the problems that a browser shows.
	page func() []string
}

// openDashboard opens that of a server in a browser on another host, or on the same one. It returns what the page shows: the
// names of its problems, or "offline".
func openDashboard(t *testing.T, server, on *host.Host) (shown func() []string) {
	browser := inBrowser(t, on, "problems.js")
	browser.Env, browser.Stderr = append(browser.Env, "SERVER="+server.URL(), "ADMIN="+server.Kubeconfig), t.Output()
	in, lines := sure(browser.StdinPipe()), bufio.NewScanner(sure(browser.StdoutPipe()))
	browser.Cancel = in.Close
	if err := browser.Start(); err != nil || !lines.Scan() {
		t.Fatalf("the browser does not start: %v", err)
	}
	var last atomic.Value
	var reading sync.WaitGroup
	last.Store(lines.Text())
	reading.Go(func() {
		for lines.Scan() {
			last.Store(lines.Text())
		}
		_ = browser.Wait() // it ends with the test
	})
	t.Cleanup(reading.Wait)
	return func() []string { return strings.Fields(last.Load().(string)) }
}

func newInbox(t *testing.T, h *host.Host) *inbox {
	var l net.Listener
	if err := h.Inside(func() (err error) {
		l, err = net.Listen("tcp", net.JoinHostPort(h.Addrs()[0].String(), "0"))
		return err
	}); err != nil {
		t.Fatal(err)
	}
	in := &inbox{url: "http://" + l.Addr().String() + "/planted-token"}
	s := &httptest.Server{Listener: l, Config: &http.Server{Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var m notify.Message
		if body, _ := io.ReadAll(r.Body); json.Unmarshal(body, &m) != nil || bytes.Contains(body, []byte("planted")) {
			t.Errorf("a message is invalid, or has a secret: %s", body)
		}
		in.mu.Lock()
		defer in.mu.Unlock()
		in.messages = append(in.messages, m)
	})}}
	s.Start()
	t.Cleanup(s.Close)
	return in
}

func labelOf(p health.Problem) string {
	return strings.TrimSpace(p.Name + " " + cmp.Or(p.Subject.Namespace, p.Subject.Name))
}

// open returns the problems that were announced and not resolved. One that was announced twice is there twice.
func (in *inbox) open() (list []string) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, m := range in.messages {
		for _, n := range m.Problems {
			list = append(list, labelOf(n.Problem))
		}
		for _, n := range m.Resolved {
			if i := slices.Index(list, labelOf(n.Problem)); i >= 0 {
				list = slices.Delete(list, i, i+1)
			}
		}
	}
	return list
}

// agree waits until the status on a host, the dashboard and the webhook have exactly these problems.
func (in *inbox) agree(t *testing.T, h *host.Host, want ...string) {
	t.Helper()
	same := func(a, b []string) bool {
		return slices.Equal(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)))
	}
	var names []string
	for _, label := range want {
		names = append(names, strings.Fields(label)[0])
	}
	began := time.Now()
	err := wait.PollUntilContextTimeout(t.Context(), 3*time.Second, 5*time.Minute, true, func(context.Context) (bool, error) {
		if !same(in.open(), want) || !same(in.page(), names) {
			return false, nil
		}
		var report status.Report
		var shown []string
		err := json.Unmarshal([]byte(h.Run("skiff", "status", "-o", "json").Stdout), &report)
		for _, p := range report.Problems {
			shown = append(shown, labelOf(p))
		}
		return same(shown, want), err
	})
	t.Logf("after %s:\n%s", time.Since(began).Round(time.Second), h.Run("skiff", "status", "--all").Stdout)
	if err != nil {
		t.Fatalf("want %q; the webhook has %q, and the dashboard %q: %v", want, in.open(), in.page(), err)
	}
}

// expectSilence checks that there has been no message.
func (in *inbox) expectSilence(t *testing.T) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, m := range in.messages {
		t.Errorf("a healthy cluster has sent: %s", m.Text)
	}
}
