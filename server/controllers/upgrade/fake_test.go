package upgrade

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	clocktesting "k8s.io/utils/clock/testing"

	"skiff/internal/release"
	"skiff/internal/release/releasetest"
	"skiff/internal/upgrade"
	"skiff/internal/version"
)

func TestMain(m *testing.M) {
	version.ReleaseKey = releasetest.PublicKey()
	slog.SetDefault(slog.New(slog.DiscardHandler))
	os.Exit(m.Run())
}

const from, to = "v0.3.0", "v0.4.0"

// box is a simulated member.
type box struct {
	Peer
	state upgrade.State
	// off is set if it has no power, and broken if the new version does not start on it.
	off, broken bool
	// back is when its restart ends, and then its state after that.
	back time.Time
	then upgrade.State
}

// world is a simulated cluster with its Upgrade. It fails the test if two members restart at once.
type world struct {
	dynamic.ResourceInterface
	t      *testing.T
	clock  *clocktesting.FakeClock
	boxes  []*box
	nodes  cache.Indexer
	object *Upgrade
	r      *reconciler
	id     string
	// shared are the architectures whose archives another server than the leader has.
	shared    []string
	backupErr error
	// interrupt, if not nil, is called before each effect, which is lost if it returns an error.
	interrupt func() error

	mu      sync.Mutex
	effects []string
}

// newWorld returns a cluster whose members are servers if their names begin with s, witnesses with w,
// and else agents. The first one leads. An agent named arm has that architecture.
func newWorld(t *testing.T, names string) *world {
	w := &world{
		t: t, clock: clocktesting.NewFakeClock(time.Date(2027, time.March, 1, 12, 0, 0, 0, time.UTC)), id: "store", shared: []string{"amd64", "arm"},
		nodes:  cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil),
		object: &Upgrade{UID: "uid", Generation: 1, Spec: Spec{Version: to, TimeoutSeconds: 300}},
	}
	for i, name := range strings.Fields(names) {
		server := name[0] == 's' || name[0] == 'w'
		b := &box{Name: name, Server: server, Voter: server, Witness: name[0] == 'w', Self: i == 0, state: upgrade.State{Version: from, Arch: "amd64", Ready: true}}
		if name == "arm" {
			b.state.Arch = name
		}
		w.boxes = append(w.boxes, b)
		_ = w.nodes.Add(&corev1.Node{
			Name: name, Labels: map[string]string{"name": name},
			Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}},
		})
	}
	w.elect(upgrade.Archives(t.TempDir()))
	if len(w.Servers(t.Context())) == 1 {
		w.giveLeaderArchive()
	}
	return w
}

func (w *world) giveLeaderArchive() {
	if err := w.r.Archives.Put(release.Archive{Version: to, Arch: "amd64"}, bytes.NewReader(w.archive("amd64"))); err != nil {
		w.t.Fatal(err)
	}
}

// elect starts a controller that remembers nothing.
func (w *world) elect(archives upgrade.Archives) {
	w.r = &reconciler{Cluster: w, Archives: archives, client: Client{w}, nodes: corelisters.NewNodeLister(w.nodes), clock: w.clock}
}

func (w *world) archive(arch string) []byte {
	return releasetest.Archive(w.t, release.Archive{Version: to, Arch: arch}, []byte(arch))
}

func (w *world) box(name string) *box {
	return w.boxes[slices.IndexFunc(w.boxes, func(b *box) bool { return b.Name == name })]
}

// run reconciles for some time. After an error, there is a new leader.
func (w *world) run(d time.Duration) {
	for end := w.clock.Now().Add(d); w.clock.Now().Before(end); {
		result, err := w.r.Reconcile(w.t.Context(), Name)
		if err != nil {
			w.elect(w.r.Archives)
		}
		w.clock.Step(max(result.RequeueAfter, watchInterval))
	}
}

// expect runs for a quarter of an hour, and checks the status and the effects since the last call.
func (w *world) expect(phase Phase, message, effects string) {
	w.t.Helper()
	w.run(15 * time.Minute)
	if s := w.object.Status; s.Phase != phase || !strings.Contains(s.Message, message) {
		w.t.Errorf("%s: %s\nwant %s: %s", s.Phase, s.Message, phase, message)
	}
	if got := strings.Join(w.effects, " "); got != effects {
		w.t.Errorf("the effects are %q, want %q", got, effects)
	}
	w.effects = nil
}

func (w *world) change(f func(*Spec)) {
	f(&w.object.Spec)
	w.object.Generation++
}

func (w *world) lost() error {
	if w.interrupt == nil {
		return nil
	}
	return w.interrupt()
}

func (w *world) Get(context.Context, string, metav1.GetOptions, ...string) (*unstructured.Unstructured, error) {
	if w.object == nil {
		return nil, apierrors.NewNotFound(Resource.GroupResource(), Name)
	}
	return encode(w.object)
}

func (w *world) UpdateStatus(_ context.Context, o *unstructured.Unstructured, _ metav1.UpdateOptions) (*unstructured.Unstructured, error) {
	u, err := decode(o, w.lost())
	if err == nil {
		w.object = u
	}
	return o, err
}

func (w *world) ID() string { return w.id }

func (w *world) Backup(context.Context) (string, error) {
	if w.backupErr == nil {
		w.effects = append(w.effects, "backup")
	}
	return "/backups/one", w.backupErr
}

func (w *world) answers(b *box) bool {
	if !b.back.IsZero() && !w.clock.Now().Before(b.back) {
		b.state, b.back = b.then, time.Time{}
	}
	return !b.off && b.back.IsZero()
}

func (w *world) Servers(context.Context) (peers []Peer) {
	for _, b := range w.boxes {
		if b.Reachable = b.Server && w.answers(b); b.Server {
			peers = append(peers, b.Peer)
		}
	}
	return peers
}

func (w *world) Open(_ context.Context, _ Peer, a release.Archive) (io.ReadCloser, error) {
	if !slices.Contains(w.shared, a.Arch) {
		return nil, os.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(w.archive(a.Arch))), nil
}

func (w *world) Call(_ context.Context, p Peer, r upgrade.Request, archive io.Reader) (upgrade.State, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	b := w.box(p.Name)
	if !w.answers(b) {
		return upgrade.State{}, errors.New("no route")
	}
	if r.Verb == upgrade.Get {
		return b.state, nil
	}
	if err := w.lost(); err != nil {
		return upgrade.State{}, err
	}
	next := upgrade.State{Version: to, Arch: b.state.Arch, Ready: true}
	switch r.Verb {
	case upgrade.Prepare:
		if err := (release.Archive{Version: to, Arch: b.state.Arch}).Read(archive, io.Discard); err != nil {
			w.t.Errorf("%s: %v", b.Name, err)
		}
		b.state.Phase, b.state.Target = upgrade.Prepared, to
	case upgrade.Start:
		w.effects = append(w.effects, b.Name)
		if next.Phase = upgrade.Trying; b.broken {
			next.Version, next.Phase, next.Attempt, next.Failure = from, upgrade.Failed, r.Attempt, "it has crashed"
		}
		w.restart(b, next)
	case upgrade.Accept:
		b.state.Phase = upgrade.Accepted
	case upgrade.Finish:
		w.restart(b, next)
	case upgrade.Clean:
		b.state.Phase = ""
	}
	return b.state, w.lost()
}

func (w *world) restart(b *box, then upgrade.State) {
	for _, other := range w.boxes {
		if w.answers(other); other != b && !other.off && (!other.back.IsZero() || other.state.Busy()) {
			w.t.Errorf("%s restarts while %s does", b.Name, other.Name)
		}
	}
	b.back, b.then = w.clock.Now().Add(3*time.Second), then
}
