package status

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/internal/cli/check"
	"skiff/internal/cli/install"
	"skiff/internal/files/datadir"
	"skiff/internal/host/initsystem/initsystemtest"
	"skiff/internal/host/runstate"
	"skiff/internal/protocol/health"
)

var now = time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)

// api serves objects as JSON by path, and returns a client for them.
func api(t *testing.T, objects map[string]any) kubernetes.Interface {
	t.Helper()
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch o := objects[r.URL.Path].(type) {
		case nil:
			http.NotFound(w, r)
		case string:
			if strings.Contains(o, "[-]") {
				w.WriteHeader(http.StatusInternalServerError)
			}
			_, _ = w.Write([]byte(o))
		default:
			w.Header().Set("Content-Type", "application/json")
			_ = json.NewEncoder(w).Encode(o)
		}
	}))
	t.Cleanup(srv.Close)
	client, err := kubernetes.NewForConfig(&rest.Config{Host: srv.URL})
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func running(role datadir.Role) Instance {
	return Instance{
		Marker: &datadir.Marker{Role: role, Node: "box"}, Running: true, Log: "journalctl -u skiff",
		State: &runstate.State{Phase: runstate.Ready, Role: role, Version: "v0.1.0", Since: now.Add(-72 * time.Hour), URL: "https://192.0.2.1:6443", Node: "box"},
	}
}

func text(t *testing.T, r *Report) string {
	t.Helper()
	var b strings.Builder
	if err := r.Write(&b, now); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// TestServer checks how the engine's report is shown, and what is said if there is none.
func TestServer(t *testing.T) {
	lost := health.Critical.Problem("NodeLost", "server two is unreachable", "check its power")
	lost.Since, lost.Pods, lost.Applications = now.Add(-time.Hour), 2, []string{"shop/web"}
	lost.Symptoms = []health.Problem{health.Critical.Problem("VolumeUnreachable", "PVC shop/data is on it", "restore it").Quoting("timeout")}
	report := &health.Report{
		Cluster:  health.Summary{Nodes: 3, ReadyNodes: 2, Pods: 3, Servers: 3, ReachableServers: 2, Leader: "box", TrashedVolumes: 2, TrashBytes: 3 << 30},
		Problems: slices.Repeat([]health.Problem{lost}, maxProblems+1),
	}
	objects := map[string]any{"/readyz": "ok", health.Path: report}
	o := Options{Instance: running(datadir.Server), Client: api(t, objects), Now: now}
	const head = `server    v0.1.0, ready for 3d, at https://192.0.2.1:6443
node      box
cluster   2 of 3 nodes ready, 3 pods, 2 of 3 servers reachable (leader: box)
trash     2 volumes, 3.0 GiB: skiff volume list --deleted

5 problems:
  server two is unreachable
    check its power
    (NodeLost, critical, for 60m, 2 pods; affects shop/web)
    - PVC shop/data is on it: timeout
        restore it
`
	r := Look(t.Context(), o)
	if out := text(t, r); !strings.HasPrefix(out, head) || !strings.HasSuffix(out, "\n  and 1 more: skiff status --all\n") || r.ExitCode() != ExitProblems {
		t.Errorf("exit code %d, text:\n%s", r.ExitCode(), out)
	}
	o.Public = true
	if out := text(t, Look(t.Context(), o)); strings.Contains(out, "timeout") || strings.Count(out, "NodeLost") != len(report.Problems) {
		t.Errorf("for the public:\n%s", out)
	}

	*report = health.Report{Cluster: health.Summary{Nodes: 1, ReadyNodes: 1, Servers: 1}}
	if r = Look(t.Context(), o); r.ExitCode() != ExitOK || !strings.HasSuffix(text(t, r), "cluster   1 of 1 node ready, 0 pods\n\nNothing is wrong.\n") {
		t.Errorf("a healthy server: exit code %d\n%s", r.ExitCode(), text(t, r))
	}
	delete(objects, health.Path)
	if r = Look(t.Context(), o); !r.Unknown || strings.Contains(text(t, r), "Nothing is wrong") {
		t.Errorf("a server of an earlier version:\n%s", text(t, r))
	}
	delete(objects, "/readyz")
	if r = Look(t.Context(), o); len(r.Problems) != 1 || r.Cluster != nil {
		t.Errorf("without the API: %+v", r.Problems)
	}
	objects["/readyz"] = "[+]ping ok\n[-]informer-sync failed: 2 informers have not synced\nreadyz check failed\n"
	if r = Look(t.Context(), o); len(r.Problems) != 1 || r.Problems[0].Cause != "the API is not ready: informer-sync failed: 2 informers have not synced" {
		t.Errorf("a server that is not ready: %+v", r.Problems)
	}
}

// TestNoLeader checks that no node counts as ready while that is not known.
func TestNoLeader(t *testing.T) {
	r := Look(t.Context(), Options{Instance: running(datadir.Server), Now: now, Client: api(t, map[string]any{
		"/readyz": "ok", health.Path: health.Report{
			Unknown: true, Cluster: health.Summary{Nodes: 2, Servers: 2, ReachableServers: 1}, Problems: down("QuorumLost", "there is no quorum", "start the other servers"),
		},
	})})
	if out := text(t, r); !strings.Contains(out, "state of 2 nodes and their pods unknown, 1 of 2 servers reachable; quorum needs both\n") {
		t.Errorf("text:\n%s", out)
	}
	if r.Cluster.Etcd = true; strings.Contains(text(t, r), "needs both") {
		t.Error("servers with etcd do not vote")
	}
}

// TestAgent checks that an agent says where to follow advice, and when it is alone.
func TestAgent(t *testing.T) {
	report := &health.Report{Cluster: health.Summary{Nodes: 1, Pods: 1}, Problems: down("ContainerCrashing", "pod shop/x crashes", "skiff kubectl logs x")}
	o := Options{Instance: running(datadir.Agent), Client: api(t, map[string]any{"/readyz": "ok", health.Path: report}), Now: now}
	out := text(t, Look(t.Context(), o))
	if !strings.HasPrefix(out, "agent   v0.1.0, ready for 3d, of https://192.0.2.1:6443\nnode    box, 1 pod\n") || !strings.Contains(out, "logs x (on a server)") {
		t.Errorf("text:\n%s", out)
	}
	*report = health.Report{}
	if r := Look(t.Context(), o); len(r.Problems) != 1 || r.Problems[0].Name != "NodeDeleted" {
		t.Errorf("without its node: %+v", r.Problems)
	}

	gone, err := kubernetes.NewForConfig(&rest.Config{Host: "http://127.0.0.1:1"})
	if err != nil {
		t.Fatal(err)
	}
	server := check.Check{Name: "server", Look: func(context.Context) check.Result { return check.Result{Verdict: check.Fail, Found: "refused"} }}
	r := Look(t.Context(), Options{Instance: running(datadir.Agent), Client: gone, Checks: []check.Check{server}, Now: now})
	if len(r.Problems) != 1 || r.Problems[0].Cause != "no server is responding: dial tcp 127.0.0.1:1: connect: connection refused" {
		t.Errorf("without the server: %+v", r.Problems)
	}
}

// TestPhases checks the report while the API server cannot be asked.
func TestPhases(t *testing.T) {
	failed := &runstate.Failure{Error: "port 6443 is in use", Count: 3}
	for _, tc := range []struct {
		name    string
		running bool
		state   *runstate.State
		code    int
		text    string
		problem string
	}{
		{"starting", true, &runstate.State{Phase: runstate.Starting, Since: now.Add(-3 * time.Second), Steps: []runstate.Step{{Name: "store"}}}, ExitDown, "starting for 3s; last step: store", ""},
		{"stuck", true, &runstate.State{Phase: runstate.Starting, Since: now.Add(-time.Hour)}, ExitDown, "starting for 60m", "the start has not finished"},
		{"starting again", true, &runstate.State{Phase: runstate.Starting, Before: failed}, ExitDown, "starting", "the last start failed: port 6443 is in use"},
		{"failed", false, &runstate.State{Phase: runstate.Failed, Since: now.Add(-time.Minute), Error: "the disk is full\nmore"}, ExitDown, "not running for 60s", "it failed 60s ago: the disk is full"},
		{"stopped", false, &runstate.State{Phase: runstate.Stopped, Since: now.Add(-time.Minute)}, ExitDown, "not running for 60s", "it was stopped 60s ago"},
		{"not started", false, nil, ExitDown, "not running", "nothing has started it since the box booted"},
		{"an earlier version", true, nil, ExitOK, "running", ""},
		{"an earlier version, started later", true, &runstate.State{Phase: runstate.Stopped}, ExitOK, "running", ""},
	} {
		r := Look(t.Context(), Options{Now: now, Instance: Instance{Marker: &datadir.Marker{Role: datadir.Server}, Running: tc.running, State: tc.state}})
		problem := ""
		if len(r.Problems) > 0 {
			problem = r.Problems[0].Cause
		}
		if r.ExitCode() != tc.code || r.process(now) != tc.text || problem != tc.problem {
			t.Errorf("%s: exit code %d, %q, %q", tc.name, r.ExitCode(), r.process(now), problem)
		}
	}
	hidden := running(datadir.Server)
	hidden.Hidden = true
	if got := text(t, Look(t.Context(), Options{Instance: hidden})); !strings.HasSuffix(got, "The cluster was not checked: run this with sudo.\n") {
		t.Errorf("without root:\n%s", got)
	}
	if r := Look(t.Context(), Options{Instance: Instance{Hidden: true}}); r.ExitCode() != ExitUnknown || strings.Contains(text(t, r), "no server") {
		t.Errorf("without root: exit code %d\n%s", r.ExitCode(), text(t, r))
	}
	r := Look(t.Context(), Options{Instance: running(datadir.Server), Misconfigured: errors.New("mtu: bad\nmore"), Now: now})
	if len(r.Problems) != 1 || r.Problems[0].Name != "ConfigInvalid" || r.Problems[0].Detail != "mtu: bad" {
		t.Errorf("a wrong configuration: %+v", r.Problems)
	}
}

// TestCredentials tests the cases that the scripts of the command line cannot make.
func TestCredentials(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "kubeconfig.yaml")
	witness, agent, silent := running(datadir.Server), running(datadir.Agent), running(datadir.Server)
	witness.State.Witness = true
	for name, tc := range map[string]struct {
		i    Instance
		want string
	}{
		"not root": {Instance{Hidden: true}, "run this with sudo"},
		"witness":  {witness, "this box is a witness"},
		"agent":    {agent, "this box is an agent of https://192.0.2.1:6443"},
		"server":   {silent, "has not written " + missing},
	} {
		if err := tc.i.Credentials(missing, now); err == nil || !strings.Contains(err.Error(), tc.want) || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// TestReadInstance reads the state of a process that has ended.
func TestReadInstance(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root to write in /run")
	}
	dir := t.TempDir()
	i, err := ReadInstance(dir)
	if err != nil || i.Role() != "" || i.Running {
		t.Errorf("an empty directory: %+v, %v", i, err)
	}
	run := runDir(dir)
	t.Cleanup(func() {
		os.RemoveAll(run)
		_ = os.Remove(filepath.Dir(run)) // unless other instances are there
	})
	w, err := runstate.Open(run, datadir.Agent)
	if err != nil {
		t.Fatal(err)
	}
	if i, err = ReadInstance(dir); err != nil || i.Role() != datadir.Agent || !i.Running || i.NotRunning(now) != nil {
		t.Errorf("a process: %+v, %v", i, err)
	}
	w.End(errors.New("no room"))
	if i, err = ReadInstance(dir); err != nil || i.Running || !strings.Contains(i.NotRunning(time.Now()).Error(), "no room; start it with `skiff agent`") {
		t.Errorf("a failed process: %+v, %v", i, err)
	}
}

// TestInstalledService finds out how to start a service that has never run, or was stopped.
func TestInstalledService(t *testing.T) {
	root := t.TempDir()
	record := filepath.Join(root, install.RecordFile)
	if err := os.MkdirAll(filepath.Dir(record), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(record, []byte(`{"role": "agent", "program": "/usr/local/bin/skiff", "dataDir": "/data"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	i := Instance{DataDir: "/data", Start: "skiff "}
	i.findService(root, &initsystemtest.Fake{Root: root})
	if i.Role() != datadir.Agent || i.Start != "fake start skiff-agent" || i.Stop != "fake stop skiff-agent" || i.Log != "fake log skiff-agent" {
		t.Errorf("%+v", i)
	}
	other := Instance{DataDir: "/other", Start: "skiff server"}
	other.findService(root, &initsystemtest.Fake{Root: root})
	if other.Role() != "" || other.Start != "skiff server" || other.Stop != "" {
		t.Errorf("another data directory: %+v", other)
	}
}

func TestBoxWithK3s(t *testing.T) {
	if got := text(t, Look(t.Context(), Options{Instance: Instance{hasK3s: true}})); !strings.Contains(got, "skiff migrate k3s") || strings.Contains(got, "skiff install") {
		t.Error(got)
	}
}
