package audit

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	auditv1 "k8s.io/apiserver/pkg/apis/audit/v1"
)

func lines(t *testing.T, path string) []string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.TrimSuffix(string(b), "\n"), "\n")
}

// TestFile checks the file's permissions, and that logging continues after an incomplete last line.
func TestFile(t *testing.T) {
	for _, size := range []int{0, 1} {
		path := filepath.Join(t.TempDir(), "audit", "audit.log")
		for i := range 3 {
			l, err := Open(Config{Path: path, MaxSize: size})
			if err != nil {
				t.Fatal(err)
			}
			l.take(event())
			if err := l.Close(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := lines(t, path); len(got) != 2*i+1 || !json.Valid([]byte(got[2*i])) {
				t.Fatalf("after run %d: %q", i, got)
			}
			f, err := os.OpenFile(path, os.O_APPEND|os.O_WRONLY, 0)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = f.WriteString(`{"kind":`)
			f.Close()
		}
		for p, mode := range map[string]os.FileMode{path: 0o600, filepath.Dir(path): 0o700 | os.ModeDir} {
			if info, err := os.Stat(p); err != nil || info.Mode() != mode {
				t.Errorf("%s: %v, %v", p, info.Mode(), err)
			}
		}
	}
}

// TestRotation checks that rotated files are compressed and that their number is limited.
func TestRotation(t *testing.T) {
	dir := t.TempDir()
	l, err := Open(Config{Path: filepath.Join(dir, "audit.log"), MaxSize: 1, MaxBackups: 2, Compress: true})
	if err != nil {
		t.Fatal(err)
	}
	for range 12_000 { // about 7 MB
		ev := event()
		ev.User.Groups = []string{"system:masters"}
		l.take(ev)
		if len(l.queues[0].pending) > 5000 {
			l.queues[0].run()
		}
	}
	if err := l.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if lost := l.queues[0].lost; lost > 0 {
		t.Errorf("%d events are lost", lost)
	}
	settled := func() bool {
		old, err := filepath.Glob(filepath.Join(dir, "audit-*"))
		return err == nil && len(old) == 2 && strings.HasSuffix(old[0], ".log.gz") && strings.HasSuffix(old[1], ".log.gz")
	}
	for deadline := time.Now().Add(30 * time.Second); !settled(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			names, _ := filepath.Glob(filepath.Join(dir, "*"))
			t.Fatalf("got files %q", names)
		}
	}
}

func TestMistakes(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const head = "apiVersion: audit.k8s.io/v1\nkind: Policy\n"
	for want, c := range map[string]Config{
		"audit-log-maxsize: -1 is too small":       {MaxSize: -1},
		`audit-log-format: unknown format "xml"`:   {Format: "xml"},
		"audit-policy-file: open ":                 {PolicyFile: filepath.Join(dir, "none")},
		`rules[0].level: Unsupported value: "All"`: {PolicyFile: write("level", head+"rules: [{level: All}]")},
		// Without its condition, this rule would drop everything.
		`unknown field "rules[0].verb"`:          {PolicyFile: write("misspelled", head+"rules: [{level: None, verb: [get]}, {level: Metadata}]")},
		"loaded illegal policy with 0 rules":     {PolicyFile: write("empty", head)},
		"kubeconfig: current-context is missing": {Webhook: WebhookConfig{ConfigFile: write("kubeconfig", "{}"), BufferSize: 1, MaxBatchSize: 1}},
	} {
		errs := c.Validate()
		if len(errs) != 1 || !strings.Contains(errs[0].Error(), want) || strings.Contains(errs[0].Error(), "\n") {
			t.Errorf("want %q: %v", want, errs)
		}
	}
}

// TestWebhook checks that event lists are sent with the credentials from the kubeconfig.
func TestWebhook(t *testing.T) {
	got := make(chan auditv1.EventList, 1)
	s := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var list auditv1.EventList
		b, _ := io.ReadAll(r.Body)
		if err := json.Unmarshal(b, &list); err != nil || r.Header.Get("Authorization") != "Bearer secret" || r.URL.Path != "/events" {
			t.Errorf("%s %v: %v\n%s", r.URL, r.Header, err, b)
		}
		got <- list
	}))
	defer s.Close()
	config := filepath.Join(t.TempDir(), "config")
	text := `{"clusters":[{"name":"a","cluster":{"server":"` + s.URL + `/events","insecure-skip-tls-verify":true}}],"users":[{"name":"a","user":{"token":"secret"}}],
"contexts":[{"name":"a","context":{"cluster":"a","user":"a"}}],"current-context":"a"}`
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	l, err := Open(Config{Webhook: WebhookConfig{ConfigFile: config, BufferSize: 10, MaxBatchSize: 2, MaxBatchWait: time.Hour, InitialBackoff: time.Hour}})
	if err != nil {
		t.Fatal(err)
	}
	l.take(event())
	l.take(event())
	if list := <-got; len(list.Items) != 2 || list.Items[1].User.Username != "alice" || list.Kind != "EventList" {
		t.Errorf("%+v", list)
	}
	if err := l.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// TestReload checks that a changed policy takes effect, and that an invalid one is ignored.
func TestReload(t *testing.T) {
	path := filepath.Join(t.TempDir(), "policy.yaml")
	write := func(level string) {
		t.Helper()
		text := "apiVersion: audit.k8s.io/v1\nkind: Policy\nrules: [{level: " + level + "}]"
		if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".new", path); err != nil {
			t.Fatal(err)
		}
	}
	write("None")
	l, err := Open(Config{Path: filepath.Join(t.TempDir(), "audit.log"), PolicyFile: path})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- l.Run(ctx) }()
	for _, level := range []string{"Metadata", "Nonsense", "Request"} {
		write(level)
		if level == "Nonsense" {
			continue
		}
		for deadline := time.Now().Add(30 * time.Second); !strings.Contains(l.policy.Load().text, level); time.Sleep(time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("the policy is still %s", l.policy.Load().text)
			}
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if err := l.Close(t.Context()); err != nil {
		t.Error(err)
	}
}
