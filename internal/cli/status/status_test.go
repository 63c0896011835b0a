package status

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/utils/ptr"

	"skiff/internal/cli/check"
	"skiff/internal/cli/install"
	"skiff/internal/files/datadir"
	"skiff/internal/host/initsystem/initsystemtest"
	"skiff/internal/host/runstate"
	"skiff/internal/pki"
	"skiff/server/cluster/carotation"
	"skiff/server/cluster/membership"
)

var now = time.Date(2026, 7, 1, 12, 0, 0, 0, time.UTC)

func before(d time.Duration) metav1.Time { return metav1.Time{Time: now.Add(-d)} }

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

func reporting(name string, status corev1.ConditionStatus, message string) corev1.Node {
	return corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}, Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{
		{Type: corev1.NodeReady, Status: status, Message: message, LastTransitionTime: before(5 * time.Minute)},
	}}}
}

func waiting(name, reason, message string) corev1.Pod {
	return corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: name}, Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{
		{Image: "x:1", State: corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: reason, Message: message}}},
	}}}
}

func running(role datadir.Role) Instance {
	return Instance{
		Marker: &datadir.Marker{Role: role, Node: "box"}, Running: true, Log: "journalctl -u skiff",
		State: &runstate.State{Phase: runstate.Ready, Role: role, Version: "v0.1.0", Since: now.Add(-72 * time.Hour), Summary: runstate.Summary{URL: "https://192.0.2.1:6443", Node: "box"}},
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

// TestServer checks the report on a cluster with one problem of each kind.
func TestServer(t *testing.T) {
	crash := waiting("web-1", "CrashLoopBackOff", "")
	crash.OwnerReferences = []metav1.OwnerReference{{UID: "1", Controller: ptr.To(true)}}
	twin := *crash.DeepCopy()
	twin.Name = "web-2"
	full := reporting("box", corev1.ConditionTrue, "")
	full.Status.Conditions = append(full.Status.Conditions, corev1.NodeCondition{Type: corev1.NodeDiskPressure, Status: corev1.ConditionTrue, LastTransitionTime: before(time.Minute)},
		corev1.NodeCondition{Type: corev1.NodeMemoryPressure, Status: corev1.ConditionFalse})
	objects := map[string]any{
		"/readyz": "ok", claimsPath: corev1.PersistentVolumeClaimList{},
		membership.Path: []membership.Member{
			{ID: "box", Leader: true, Reachable: true}, {ID: "two", LastSeen: now.Add(-time.Hour)}, {ID: "three", Reachable: true},
		},
		"/api/v1/nodes": corev1.NodeList{Items: []corev1.Node{
			full, reporting("two", corev1.ConditionUnknown, ""), reporting("three", corev1.ConditionFalse, "no network\nyet"),
		}},
		"/api/v1/pods": corev1.PodList{Items: []corev1.Pod{crash, twin, {Status: corev1.PodStatus{Phase: corev1.PodFailed}}, {Status: corev1.PodStatus{Phase: corev1.PodRunning}}}},
		carotation.Path: carotation.StatusResponse{
			Status:       carotation.Status{Differences: map[string][][]string{"pod-security": {{"box"}, {"three", "two"}}}},
			Certificates: []pki.Leaf{{Name: "server", Until: now.Add(48 * time.Hour)}, {Name: "client", Until: now.Add(9000 * time.Hour)}},
		},
		"/metrics": "skiff_backup_failures_total 4\nskiff_backup_last_success_timestamp_seconds 1.7e+09\n",
	}
	disk := check.Check{Name: "data directory", Look: func(context.Context) check.Result {
		return check.Result{Verdict: check.Warn, Found: "9 MiB free", Do: "free some space"}
	}}
	static := check.Check{Name: "memory", Look: func(context.Context) check.Result { return check.Result{Verdict: check.Warn, Found: "100 MiB"} }}
	o := Options{Instance: running(datadir.Server), Client: api(t, objects), Checks: []check.Check{disk, static}, BackupInterval: 12 * time.Hour, Now: now}
	r := Look(t.Context(), o)
	want := []string{
		"data directory: 9 MiB free",
		"server two has been unreachable for 60m",
		"node box has been low on disk space for 60s",
		"node two has not reported for 5m",
		"node three has been NotReady for 5m: no network",
		"pod shop/web-1 and 1 more: its container keeps crashing",
		"the setting pod-security is not the same on box as on three and two",
		"the certificate server expires in 2d",
		"this server's backups are failing",
	}
	if os.Geteuid() != 0 {
		want = want[1:]
	}
	var got []string
	for _, p := range r.Problems {
		got = append(got, p.What)
		if p.Do == "" || strings.Contains(p.What+p.Do, "\n") {
			t.Errorf("problem %+v", p)
		}
	}
	if !slices.Equal(got, want) || r.ExitCode() != ExitProblems {
		t.Errorf("exit code %d, problems\n%s\nwant\n%s", r.ExitCode(), strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
	const head = `server    v0.1.0, ready for 3d, at https://192.0.2.1:6443
node      box
cluster   1 of 3 nodes ready, 3 pods, 2 of 3 servers reachable (leader: box)
`
	if out := text(t, r); !strings.HasPrefix(out, head) || !strings.HasSuffix(out, fmt.Sprintf("\n  and %d more: skiff status -o json\n", len(want)-maxProblems)) || strings.Count(out, "\n") > 14 {
		t.Errorf("text:\n%s", out)
	}

	objects[membership.Path] = []membership.Member{{ID: "box", Leader: true, Reachable: true}}
	objects["/api/v1/nodes"] = corev1.NodeList{Items: []corev1.Node{reporting("box", corev1.ConditionTrue, "")}}
	objects["/api/v1/pods"], objects[carotation.Path], objects["/metrics"] = corev1.PodList{}, carotation.StatusResponse{}, ""
	o.Checks = nil
	if r = Look(t.Context(), o); r.ExitCode() != ExitOK || !strings.HasSuffix(text(t, r), "cluster   1 of 1 node ready, 0 pods\n\nNothing is wrong.\n") {
		t.Errorf("a healthy server: exit code %d\n%s", r.ExitCode(), text(t, r))
	}
	delete(objects, "/readyz")
	if r = Look(t.Context(), o); len(r.Problems) != 1 || r.Cluster != nil {
		t.Errorf("without the API: %+v", r.Problems)
	}
	objects["/readyz"] = "[+]ping ok\n[-]informer-sync failed: 2 informers have not synced\nreadyz check failed\n"
	if r = Look(t.Context(), o); len(r.Problems) != 1 || r.Problems[0].What != "the API is not ready: informer-sync failed: 2 informers have not synced" {
		t.Errorf("a server that is not ready: %+v", r.Problems)
	}
}

// TestLeftBehind checks that a server is told to rejoin, not to recover, when another one has gone on without it.
func TestLeftBehind(t *testing.T) {
	r := Look(t.Context(), Options{Instance: running(datadir.Server), Now: now, Client: api(t, map[string]any{
		"/readyz": "ok", membership.Path: []membership.Member{{ID: "box", Reachable: true}, {ID: "two", Address: "two:6443", Foreign: true}},
		"/api/v1/nodes": corev1.NodeList{}, "/api/v1/pods": corev1.PodList{},
	})})
	if out := text(t, r); !strings.Contains(out, "skiff rejoin server --server https://two:6443") || strings.Contains(out, "--recover") {
		t.Errorf("text:\n%s", out)
	}
}

// TestNoLeader checks that a cluster without a majority is not told to do what takes one, and that what
// it cannot answer then is not reported as well.
func TestNoLeader(t *testing.T) {
	r := Look(t.Context(), Options{Instance: running(datadir.Server), Now: now, Client: api(t, map[string]any{
		"/readyz": "ok", membership.Path: []membership.Member{{ID: "box", Reachable: true}, {ID: "two"}},
		"/api/v1/nodes": corev1.NodeList{}, "/api/v1/pods": corev1.PodList{},
	})})
	want := []Problem{
		{"server two has been unreachable", "check that it is running"},
		{"there is no leader: the cluster cannot be changed without quorum", "start the other servers; if they are gone for good, stop this one and run: skiff server --recover"},
	}
	if !slices.Equal(r.Problems, want) {
		t.Errorf("problems %+v", r.Problems)
	}
	if out := text(t, r); !strings.Contains(out, "1 of 2 servers reachable; quorum needs both\n") {
		t.Errorf("text:\n%s", out)
	}
	if r.Cluster.Etcd = true; strings.Contains(text(t, r), "needs both") {
		t.Error("servers with etcd do not vote")
	}
}

// TestBackups checks that a backup is late with regard to the interval that is set.
func TestBackups(t *testing.T) {
	metrics := fmt.Sprintf("skiff_backup_failures_total 1\nskiff_backup_last_success_timestamp_seconds %d\n", now.Add(-30*time.Hour).Unix())
	client := api(t, map[string]any{"/metrics": metrics})
	for interval, late := range map[time.Duration]bool{0: false, time.Hour: true, 12 * time.Hour: true, 48 * time.Hour: false} {
		if got := backups(t.Context(), &Options{Client: client, BackupInterval: interval, Now: now}, nil); (len(got) > 0) != late {
			t.Errorf("every %s: %+v", interval, got)
		}
	}
}

// TestAgent checks that an agent only reads what its node may.
func TestAgent(t *testing.T) {
	client := api(t, map[string]any{
		"/readyz": "ok", "/api/v1/nodes/box": reporting("box", corev1.ConditionTrue, ""),
		"/api/v1/pods": corev1.PodList{Items: []corev1.Pod{waiting("x", "CreateContainerConfigError", "no such secret")}},
	})
	r := Look(t.Context(), Options{Instance: running(datadir.Agent), Client: client, Now: now})
	want := []Problem{{"pod shop/x: CreateContainerConfigError: no such secret", "on a server: skiff kubectl describe pod -n shop x"}}
	if !slices.Equal(r.Problems, want) {
		t.Errorf("problems %+v", r.Problems)
	}
	if out := text(t, r); !strings.HasPrefix(out, "agent   v0.1.0, ready for 3d, of https://192.0.2.1:6443\nnode    box, 1 pod\n") {
		t.Errorf("text:\n%s", out)
	}

	gone, err := kubernetes.NewForConfig(&rest.Config{Host: "http://127.0.0.1:1"})
	if err != nil {
		t.Fatal(err)
	}
	server := check.Check{Name: "server", Look: func(context.Context) check.Result { return check.Result{Verdict: check.Fail, Found: "refused"} }}
	r = Look(t.Context(), Options{Instance: running(datadir.Agent), Client: gone, Checks: []check.Check{server}, Now: now})
	if len(r.Problems) != 1 || r.Problems[0].What != "no server is responding: dial tcp 127.0.0.1:1: connect: connection refused" {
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
			problem = r.Problems[0].What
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
	if len(r.Problems) != 1 || r.Problems[0].What != "the next start will fail: mtu: bad" {
		t.Errorf("a wrong configuration: %+v", r.Problems)
	}
}

func TestPodProblems(t *testing.T) {
	condition := func(kind corev1.PodConditionType, reason, message string, since time.Duration) corev1.Pod {
		return corev1.Pod{Status: corev1.PodStatus{Conditions: []corev1.PodCondition{
			{Type: kind, Status: corev1.ConditionFalse, Reason: reason, Message: message, LastTransitionTime: before(since)},
		}}}
	}
	ending := corev1.Pod{ObjectMeta: metav1.ObjectMeta{DeletionTimestamp: ptr.To(before(time.Second))}}
	stuck := corev1.Pod{ObjectMeta: metav1.ObjectMeta{DeletionTimestamp: ptr.To(before(time.Hour))}}
	for _, tc := range []struct {
		name string
		pod  corev1.Pod
		want string
	}{
		{"starts", waiting("a", "ContainerCreating", ""), ""},
		{"config", waiting("a", "CreateContainerConfigError", `secret "x" not found`), `CreateContainerConfigError: secret "x" not found`},
		{"no image", waiting("a", "ImagePullBackOff", `Back-off pulling image "x:1": ErrImagePull: rpc error: code = Unknown desc = failed: dial tcp: lookup x: no such host; on a site without internet, import the image`), "cannot pull x:1: lookup x: no such host"},
		{"too large", condition(corev1.PodScheduled, corev1.PodReasonUnschedulable, "0/1 nodes are available", time.Second), "no node can run it: 0/1 nodes are available"},
		{
			"a reason", condition(corev1.PodScheduled, corev1.PodReasonUnschedulable, "0/1 nodes are available: 1 Insufficient cpu. preemption: 0/1 nodes are available: 1 Preemption is not helpful for scheduling.", 0),
			"no node can run it: 1 Insufficient cpu.",
		},
		{"deferred", condition(corev1.PodResizePending, corev1.PodReasonDeferred, "no room", time.Second), ""},
		{"deferred for long", condition(corev1.PodResizePending, corev1.PodReasonDeferred, "no room", time.Hour), "its resize has not completed: no room"},
		{"infeasible", condition(corev1.PodResizePending, corev1.PodReasonInfeasible, "static", time.Second), "its resize has not completed: static"},
		{"resize fails", condition(corev1.PodResizeInProgress, corev1.PodReasonError, "in use", time.Hour), "its resize has not completed: in use"},
		{"gated", condition(corev1.PodScheduled, corev1.PodReasonSchedulingGated, "", time.Hour), ""},
		{"not ready yet", condition(corev1.PodReady, "", "", time.Second), ""},
		{"never ready", condition(corev1.PodReady, "", "", time.Hour), "it is not ready"},
		{"ends", ending, ""},
		{"does not end", stuck, "it is stuck in Terminating"},
	} {
		if got := podProblem(&tc.pod, now); got != tc.want {
			t.Errorf("%s: %q", tc.name, got)
		}
	}
	got := podProblem(ptr.To(waiting("a", "CreateContainerError", "failed: "+strings.Repeat("ä", 200)+": the cause")), now)
	if len([]rune(got)) != 100 || !strings.HasPrefix(got, "CreateContainerError: failed: ") || !strings.HasSuffix(got, ": the cause") {
		t.Errorf("%d characters: %s", len([]rune(got)), got)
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
