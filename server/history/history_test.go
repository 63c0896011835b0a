package history

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/endpoints/request"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/workload"
	"skiff/internal/protocol/health"
	"skiff/internal/protocol/resourcemetrics"
	"skiff/server/registry"
	"skiff/store"
	"skiff/store/storetest"
)

// disk counts what a Raft log would write, in whole blocks.
type disk struct {
	store.Store
	written atomic.Int64
}

func (d *disk) Txn(ctx context.Context, ops ...store.Op) ([]int64, error) {
	const block = 4096
	size := 0
	for _, op := range ops {
		size += len(op.Key) + len(op.Value)
	}
	d.written.Add(int64(size/block+1) * block)
	return d.Store.Txn(ctx, ops...)
}

type fixture struct {
	*Journal
	t       *testing.T
	disk    *disk
	objects [3]cache.Indexer
}

// inVirtualTime runs a test with a journal, one node, and the namespace shop with many pods. The user admin may do anything,
// owner anything in shop, and viewer may list there.
func inVirtualTime(t *testing.T, test func(*fixture)) {
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(slog.DiscardHandler))
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{t: t, disk: &disk{Store: storetest.NewMemory(t)}}
		for i := range f.objects {
			f.objects[i] = cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil)
		}
		f.createShop()
		_ = f.objects[1].Add(&corev1.Node{Name: "box", Status: corev1.NodeStatus{
			Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}},
		}})
		means := resourcemetrics.Means{Node: &resourcemetrics.Sample{Memory: 1 << 30}, Pods: map[string]*resourcemetrics.Sample{}}
		for i := range maxSeries + 10 {
			_ = f.objects[2].Add(&corev1.Pod{Namespace: "shop", Name: fmt.Sprint(i), Spec: corev1.PodSpec{NodeName: "box"}})
			means.Pods[fmt.Sprint("shop/", i)] = &resourcemetrics.Sample{Memory: float32(i)}
		}
		usage, _ := json.Marshal(means)
		f.Journal = NewJournal(Config{
			Store: f.disk, Raw: f.disk,
			Namespaces: corelisters.NewNamespaceLister(f.objects[0]), Nodes: corelisters.NewNodeLister(f.objects[1]), Pods: corelisters.NewPodLister(f.objects[2]),
			Lookup: func(context.Context) workload.Lookup { return func(health.Object) metav1.Object { return nil } },
			Request: func(_ context.Context, _, _, path string, _ []byte) (*http.Response, error) {
				text := strings.Repeat("x", 2*maxLog) + "\nlast words\n"
				if path == resourcemetrics.MeansPath {
					text = string(usage)
				}
				return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(text))}, nil
			},
			Authorizer: authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
				if name := a.GetUser().GetName(); name == "admin" || a.GetNamespace() == "shop" && (name == "owner" || name == "viewer" && a.GetVerb() == "list") {
					return authorizer.DecisionAllow, "", nil
				}
				return authorizer.DecisionNoOpinion, "", nil
			}),
		})
		f.start(f.Run)
		test(f)
	})
}

func (f *fixture) createShop() {
	_ = f.objects[0].Add(&corev1.Namespace{Name: "shop", CreationTimestamp: metav1.Now()})
}

func (f *fixture) start(loop func(context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { loop(f.t.Context()) })
	f.t.Cleanup(running.Wait)
}

func as(name, query string) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "/?"+query, nil)
	return r.WithContext(request.WithUser(r.Context(), &user.DefaultInfo{Name: name, Groups: []string{user.AllAuthenticated}}))
}

// entries returns what a user sees after all has been written, the newest first.
func (f *fixture) entries(name, query string) []Entry {
	f.t.Helper()
	time.Sleep(time.Minute)
	page, err := f.Serve(as(name, query))
	if err != nil {
		f.t.Fatal(err)
	}
	return page.(Page).Entries
}

func (f *fixture) crash(namespace, name string) {
	old := &corev1.Pod{Namespace: namespace, Name: name, Spec: corev1.PodSpec{NodeName: "box"}}
	now := old.DeepCopy()
	now.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", State: corev1.ContainerState{
		Terminated: &corev1.ContainerStateTerminated{Reason: "Error", ExitCode: 3},
	}}}
	f.recordCrashes(f.t.Context(), old, now)
}

func TestEachSeesTheirPart(t *testing.T) {
	inVirtualTime(t, func(f *fixture) {
		f.Record(Entry{Type: "Boot", Object: health.Node("box")})
		f.crash("other", "db")
		f.crash("shop", "web")
		f.crash("shop", "web")
		for _, c := range []struct {
			user, query   string
			entries, logs int
		}{
			{"admin", "", 3, 2}, {"admin", "object=node/box", 1, 0}, {"admin", "object=shop/web", 1, 1}, {"admin", "since=30s", 0, 0},
			{"owner", "", 1, 1}, {"owner", "namespace=other", 0, 0}, {"viewer", "", 1, 0}, {"stranger", "", 0, 0},
		} {
			list := f.entries(c.user, c.query)
			if text := fmt.Sprint(list); len(list) != c.entries || strings.Count(text, "last words") != c.logs {
				t.Errorf("%+v: %s", c, text)
			}
		}
		f.createShop()
		if list := f.entries("owner", ""); len(list) > 0 {
			t.Errorf("the next owner of the namespace sees %v", list)
		}
	})
}

// TestBusiestMonth has more nodes, workloads and crashes than the history has room for.
func TestBusiestMonth(t *testing.T) {
	inVirtualTime(t, func(f *fixture) {
		const days = 33
		f.start(f.Prune)
		f.start(f.CollectUsage)
		for day := range days {
			f.Record(Entry{Type: "Deleted", Object: health.Core("Pod", "quiet", "p")})
			f.Record(Entry{Type: "Boot", Object: health.Node("box")})
			f.disk.written.Store(0)
			for i := range 24 * 30 {
				f.crash(fmt.Sprint("loud-", i%10), fmt.Sprint(i))
				time.Sleep(2 * time.Minute)
			}
			if written := f.disk.written.Load(); day > 0 && written > 5e6 {
				t.Errorf("%d bytes were written on day %d", written, day)
			}
		}
		all, _ := f.disk.List(t.Context(), prefix, store.ListOptions{})
		size := 0
		for _, item := range all.Items {
			size += len(item.Key) + len(item.Value)
		}
		if t.Logf("%d bytes are stored, and %d were written on the last day", size, f.disk.written.Load()); 4*size > 20e6 {
			t.Error("the state and its snapshots take more than 20 MB")
		}
		for _, query := range []string{"namespace=quiet", "object=node/box"} {
			if n := len(slices.DeleteFunc(f.entries("admin", query), func(e Entry) bool { return e.Type == "Gap" })); n < 30 || n > keptDays {
				t.Errorf("%s: %d daily entries are left", query, n)
			}
		}
		if !slices.ContainsFunc(f.entries("admin", ""), func(e Entry) bool { return e.Type == "Gap" }) {
			t.Error("nothing says that entries were left out")
		}
		answer, err := f.ServeUsage(as("admin", "node=box"))
		points, _ := answer.([]Point)
		if err != nil || len(points) == 0 || time.Since(time.Unix(points[0].Time, 0)) < 30*24*time.Hour || points[0].Sample.Memory != 1<<30 {
			t.Errorf("%d points, beginning with %v: %v", len(points), points[:min(len(points), 1)], err)
		}
		if _, err := f.ServeUsage(as("owner", "node=box")); err == nil {
			t.Error("a tenant sees the usage of a node")
		}
	})
}

func TestFloodsSpareOthers(t *testing.T) {
	inVirtualTime(t, func(f *fixture) {
		volumes := &registry.Resource{Plural: "persistentvolumes", Kind: "PersistentVolume", Versions: []registry.Version{{Name: "v1"}}}
		for i := range 2000 {
			f.crash(fmt.Sprint("loud-", i%20), fmt.Sprint(i))
			f.Changed(t.Context(), volumes, nil, &corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{ClaimRef: &corev1.ObjectReference{Namespace: "tenant"}}})
		}
		f.Record(Entry{Type: "Deleted", Object: health.Core("ConfigMap", "shop", "a")})
		f.Record(Entry{Type: "Deleted", Object: health.Core("Namespace", "", "a")})
		f.Record(Found(health.Problem{Subject: health.Node("box"), Applications: []string{"shop/a"}}))
		if list := f.entries("admin", "object=a"); len(list) != 3 || strings.Contains(fmt.Sprint(list), "Gap") {
			t.Errorf("got %v", list)
		}
	})
}

// TestFloodsDelayNoOthers checks that an entry does not wait in one server's memory because a tenant has used up the writes.
func TestFloodsDelayNoOthers(t *testing.T) {
	inVirtualTime(t, func(f *fixture) {
		for i := range dailyWrites {
			f.Record(Entry{Type: "Deleted", Object: health.Core("ConfigMap", "loud", fmt.Sprint(i)), User: "tenant"})
			time.Sleep(2 * time.Second)
		}
		f.Record(Entry{Type: "Deleted", Object: health.Core("ConfigMap", "shop", "a"), User: "admin"})
		if time.Sleep(10 * time.Second); len(f.unwritten()) > 0 {
			t.Errorf("%d entries wait", len(f.unwritten()))
		}
	})
}

// TestNodesDisplaceNoPeople checks that what a node can make up about a namespace leaves room for what its users do.
func TestNodesDisplaceNoPeople(t *testing.T) {
	inVirtualTime(t, func(f *fixture) {
		for i := range 500 {
			f.crash("shop", fmt.Sprint(i))
			f.Record(Found(health.Problem{Subject: health.Core("Pod", "shop", fmt.Sprint(i))}))
		}
		f.Record(Entry{Type: "Deleted", Object: health.Core("ConfigMap", "shop", "a"), User: "owner"})
		if list := f.entries("admin", "object=a"); len(list) != 1 || list[0].Type != "Deleted" {
			t.Errorf("got %v", list)
		}
	})
}

func TestClockJumpErasesNothing(t *testing.T) {
	if gone := expired([]item{{at: time.Now().AddDate(10, 0, 0)}, {at: time.Now()}, {at: time.Unix(0, 0)}}); len(gone) > 0 {
		t.Errorf("%v have expired", gone)
	}
}

func TestDamage(t *testing.T) {
	inVirtualTime(t, func(f *fixture) {
		f.Record(Entry{Type: "Leader"})
		for _, key := range []string{keyOf(&Entry{Time: time.Now().Add(time.Second)}), entriesPrefix + "nonsense", tierPrefix(0) + "nonsense"} {
			if _, err := f.disk.Txn(t.Context(), store.Op{Key: key, Value: []byte("\x00\x00")}); err != nil {
				t.Fatal(err)
			}
		}
		_, err := f.ServeUsage(as("admin", "node=box"))
		if list, problems := f.entries("admin", ""), f.Problems(t.Context()); err != nil || len(list) != 1 || len(problems) != 1 {
			t.Errorf("entries %v, problems %v, %v", list, problems, err)
		}
	})
}

func TestDescribe(t *testing.T) {
	deployment := func(image string, replicas int32) registry.Object {
		d := &appsv1.Deployment{Spec: appsv1.DeploymentSpec{Replicas: &replicas}}
		d.Spec.Template.Spec.Containers = []corev1.Container{{Image: image}}
		return d
	}
	secret := func(value string) registry.Object {
		return &corev1.Secret{Data: map[string][]byte{"key": []byte(value)}}
	}
	volume := &corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{ClaimRef: &corev1.ObjectReference{Namespace: "shop", Name: "data"}}}
	ending := &corev1.Secret{DeletionTimestamp: new(metav1.Now())}
	for i, c := range []struct {
		old, now registry.Object
		want     string
	}{
		{nil, deployment("a", 1), "was created with a"},
		{deployment("a", 1), deployment("b", 1), "was changed from a to b"},
		{deployment("a", 1), deployment("a", 3), "was scaled from 1 to 3"},
		{deployment("a", 1), deployment("a", 1), ""},
		{secret("a"), secret("b"), "was changed"},
		{secret("a"), ending, "was deleted"},
		{ending, nil, ""},
		{volume, nil, "of PVC shop/data was deleted"},
		{&corev1.Node{}, &corev1.Node{Spec: corev1.NodeSpec{Unschedulable: true}}, "was cordoned"},
	} {
		if got := describe(&registry.Resource{}, c.old, c.now).Text; got != c.want {
			t.Errorf("%d: got %q, want %q", i, got, c.want)
		}
	}
}
