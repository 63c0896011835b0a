package seed_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/internal/files/datadir"
	"skiff/internal/migrate/objects"
	"skiff/internal/migrate/objects/objectstest"
	"skiff/server"
	"skiff/server/seed"
	"skiff/store"
	"skiff/store/cluster"
	"skiff/store/fsm"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// revision is that of the old cluster.
const revision = 5_000_000_000

func input(t *testing.T) seed.Input {
	t.Helper()
	free := must(net.Listen("tcp", "127.0.0.1:0"))
	defer free.Close()
	loopback := netip.MustParseAddr("127.0.0.1")
	cfg := &server.Config{
		DataDir: t.TempDir(), NodeName: "one", NodeIPs: []netip.Addr{loopback}, BindAddress: loopback, HTTPSPort: free.Addr().(*net.TCPAddr).Port,
		ClusterCIDRs: []netip.Prefix{netip.MustParsePrefix("10.42.0.0/16")}, ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")},
		ClusterDomain: "cluster.local", DisableAgent: true,
	}
	if err := cfg.Validate(); err != nil {
		t.Fatal(err)
	}
	listing := objectstest.Listing(t, string(must(os.ReadFile("testdata/cluster.yaml"))))
	listing.Revision = revision
	return seed.Input{Config: cfg, Plan: must(objects.Decide(listing, objects.Options{}))}
}

func TestTry(t *testing.T) {
	in := input(t)
	result := must(seed.Try(t.Context(), in))
	want := []string{
		"3 unknowns.example.com a/owner: there is no such resource",
		"3 persistentvolumeclaims a/invalid: PersistentVolumeClaim \"invalid\" is invalid",
		"0 persistentvolumes photos: its PersistentVolumeClaim does not come",
		"0 flowschemas.flowcontrol.apiserver.k8s.io mine: Skiff drops the unknown field \"spec.dropped\"",
		"0 ingresses.networking.k8s.io a/web: ",
	}
	for i, n := range result.Notes {
		if got := fmt.Sprintf("%d %s: %s", n.Fate, n.Ref, n.Text); !strings.HasPrefix(got, want[min(i, len(want)-1)]) {
			t.Errorf("note %d is %s", i, got)
		}
	}
	if len(result.Notes) < len(want) || result.Stored != len(in.Plan.Objects)-2 || len(must(os.ReadDir(in.Config.DataDir))) > 0 {
		t.Errorf("%d objects and %d notes, or the data directory was changed", result.Stored, len(result.Notes))
	}
}

// observer tells when a server is ready.
type observer chan struct{}

func (observer) Step(string, time.Duration) {}
func (o observer) Ready(server.Summary)     { close(o) }
func (observer) Stopping()                  {}

func serve(t *testing.T, cfg *server.Config) {
	t.Helper()
	ready, ended := make(observer), make(chan error, 1)
	go func() { ended <- server.New(*cfg, ready).Run(t.Context()) }()
	select {
	case <-ready:
		t.Cleanup(func() { <-ended })
	case err := <-ended:
		t.Fatal(err)
	}
}

// TestWrite starts a server with a seed, and uses it with the credentials of the old cluster.
func TestWrite(t *testing.T) {
	in, old := input(t), newOldCluster()
	in.Identities = old.Heritage
	for range 2 { // as after an undo
		must(seed.Write(t.Context(), in))
	}
	state := must(os.Open(cluster.SeedFile(datadir.Store(in.Config.DataDir))))
	defer state.Close()
	must(fsm.ScanState(state, func(item store.Item) error {
		if bytes.Contains(item.Value, []byte("the secret of this test")) || item.Revision <= revision {
			t.Errorf("%s is not encrypted, or has the revision %d", item.Key, item.Revision)
		}
		return nil
	}))
	serve(t, in.Config)
	host := fmt.Sprintf("https://127.0.0.1:%d", in.Config.HTTPSPort)
	admin := old.kubeconfig(host, "system:admin", "system:masters")
	t.Run("objects", func(t *testing.T) { checkObjects(t, in.Plan, admin) })
	t.Run("credentials", func(t *testing.T) { checkCredentials(t, old, host, in.Config.DataDir) })
}

func checkObjects(t *testing.T, plan *objects.Plan, admin *rest.Config) {
	ctx, client := t.Context(), kubernetes.NewForConfigOrDie(admin)
	err := wait.PollUntilContextTimeout(ctx, 20*time.Millisecond, time.Minute, true, func(ctx context.Context) (bool, error) {
		set, err := client.AppsV1().StatefulSets("a").Get(ctx, "db", metav1.GetOptions{})
		if err == nil && set.Status.ObservedGeneration == 7 && set.Status.UpdateRevision != "db-1" {
			err = fmt.Errorf("the StatefulSet rolls to %s", set.Status.UpdateRevision)
		}
		return set.Status.ObservedGeneration == 7, err
	})
	if err != nil {
		t.Error(err)
	}
	now := must(objects.Read(ctx, admin, objects.ReadOptions{})).Objects
	want := map[string][]string{
		"services a/web":                {`"clusterIP":"10.43.7.7"`, `"nodePort":8080`, "2023-01-02T03:04:05Z", `"manager":"helm"`},
		"secrets a/password":            {"dGhlIHNlY3JldCBvZiB0aGlzIHRlc3Q="},
		"configmaps a/kube-root-ca.crt": {"BEGIN CERTIFICATE"},
		"jobs.batch a/done":             {`"succeeded":1`},
		"boats.example.com a/galley":    {`"oars":40`, `"afloat":true`},
		"persistentvolumes photos":      {`"Retain"`},
	}
	for _, o := range plan.Objects {
		i := slices.IndexFunc(now, func(n objects.Object) bool { return n.Ref == o.Ref && n.UID == o.UID })
		if refused := o.Name == "owner" || o.Name == "invalid"; refused != (i < 0) {
			t.Errorf("%s: refused %v, but found %v", o.Ref, refused, i >= 0)
			continue
		}
		for _, text := range want[o.String()] {
			if !bytes.Contains(now[i].JSON, []byte(text)) {
				t.Errorf("no %s in %s", text, now[i].JSON)
			}
		}
		if o.Name == "owned" && len(now[i].Meta().OwnerReferences) > 0 {
			t.Errorf("%s will be collected", o.Ref)
		}
	}
	second := &corev1.Service{Name: "second", Spec: corev1.ServiceSpec{ClusterIP: "10.43.7.7", Ports: []corev1.ServicePort{{Port: 80}}}}
	if _, err := client.CoreV1().Services("a").Create(ctx, second, metav1.CreateOptions{}); !apierrors.IsInvalid(err) {
		t.Errorf("a second Service with the address: %v", err)
	}
	w, err := client.CoreV1().Secrets("a").Watch(ctx, metav1.ListOptions{ResourceVersion: fmt.Sprint(int64(revision))})
	if err == nil {
		defer w.Stop()
		if event := <-w.ResultChan(); event.Type == watch.Error {
			err = apierrors.FromObject(event.Object)
		}
	}
	if !apierrors.IsResourceExpired(err) && !apierrors.IsGone(err) {
		t.Errorf("a watch from a revision of the old cluster: %v", err)
	}
}
