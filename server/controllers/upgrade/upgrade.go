// Package upgrade brings the servers and then the agents of a cluster to the version in its Upgrade, one at
// a time (docs/operations/upgrades.md). Package internal/upgrade is the other end, on each of them.
//
// Each reconcile asks the members how they are, and takes one step. What must not be forgotten is on the members'
// disks and in the Upgrade's status, so any leader can continue, including one that has just been upgraded.
package upgrade

import (
	"context"
	"fmt"
	"io"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/nodeutil"
	"skiff/internal/release"
	"skiff/internal/upgrade"
	"skiff/server/controllers/reconcile"
)

// Cluster is what the controller needs besides the API.
type Cluster interface {
	// ID returns the identity of the store.
	ID() string
	// Servers returns the cluster's servers, including witnesses.
	Servers(ctx context.Context) []Peer
	// Call and Open are the functions of internal/upgrade, for a connection to a peer.
	Call(ctx context.Context, to Peer, r upgrade.Request, archive io.Reader) (upgrade.State, error)
	Open(ctx context.Context, from Peer, a release.Archive) (io.ReadCloser, error)
	// Backup makes a backup on this server, and returns its location.
	Backup(ctx context.Context) (string, error)
}

// Peer is a server or an agent. Agents only have a name.
type Peer struct {
	Name string
	// Server is set for a server, and Address is where the others reach it.
	Server  bool
	Address string
	// Self is set for the server that runs the controller.
	Self           bool
	Voter, Witness bool
	// Reachable is set if its store answers, and Behind is the number of log entries that it lacks.
	Reachable bool
	Behind    uint64
}

// Config configures the controller.
type Config struct {
	Cluster Cluster
	// Archives are those on this server.
	Archives upgrade.Archives
	// ReleasesURL is where releases are published, "" if that is unknown.
	ReleasesURL string
}

// New returns the controller, which starts with the cluster's first Upgrade.
func New(cfg Config, client dynamic.Interface, definitions informers.Definitions, f informers.Factory, clock clock.PassiveClock) reconcile.Controller {
	lazy := reconcile.NewLazy(func() ([]reconcile.Controller, error) {
		r := &reconciler{Config: cfg, client: NewClient(client), nodes: f.Nodes().Lister(), clock: clock}
		upgrades := informers.NewCustom[Upgrade](client, definitions, Resource.GroupResource())
		c := reconcile.Controller{Name: "upgrade", Reconciler: r, Sources: []reconcile.Source{
			reconcile.Watch(upgrades, r.upgradeChanged), reconcile.Watch(f.Nodes().Informer(), r.nodeChanged),
		}}
		c.OwnInformers = append(c.OwnInformers, upgrades)
		return []reconcile.Controller{c}, nil
	})
	return reconcile.Controller{Name: "upgrade", Lazy: lazy, NeededBy: []schema.GroupResource{Resource.GroupResource()}}
}

type reconciler struct {
	Config
	client Client
	nodes  corelisters.NodeLister
	clock  clock.PassiveClock

	// answers has the last answer of each agent by its name, so that a step does not ask all of them.
	answers sync.Map
	// interrupt ends the running reconcile, which may be in a transfer that takes hours.
	interrupt atomic.Pointer[context.CancelFunc]
	attempt
}

// attempt is what this leader remembers about one generation of the Upgrade. Losing it only repeats work.
type attempt struct {
	id string
	// setbacks are failures that are retried later, by a key for what has failed.
	setbacks map[string]setback
	// verified has the architectures whose archives on this server are genuine.
	verified map[string]bool
	// readySince is since when the member on trial is Ready, zero if it is not.
	readySince time.Time
	// changed is when the status changed last.
	changed time.Time
	cleaned bool
}

func (r *reconciler) upgradeChanged(old, new *Upgrade, enqueue func(string)) {
	if old != nil && new != nil && old.UID == new.UID && old.Generation == new.Generation {
		return
	}
	if cancel := r.interrupt.Load(); cancel != nil && old != nil {
		(*cancel)()
	}
	enqueue(Name)
}

func (r *reconciler) nodeChanged(old, new *corev1.Node, enqueue func(string)) {
	if old != nil && new != nil && nodeutil.IsReady(old) == nodeutil.IsReady(new) && maps.Equal(old.Labels, new.Labels) {
		return
	}
	if old != nil {
		r.answers.Delete(old.Name)
	}
	enqueue(Name)
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, _ string) (reconcile.Result, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r.interrupt.Store(&cancel)
	u, err := r.client.Get(ctx)
	if apierrors.IsNotFound(err) {
		r.abandon(ctx)
		return reconcile.Result{}, nil
	}
	if err == nil {
		if id := fmt.Sprint(u.UID, "/", u.Generation); id != r.id {
			r.attempt = attempt{id: id, setbacks: map[string]setback{}, verified: map[string]bool{}, changed: r.clock.Now()}
			r.answers.Clear()
		}
		s := newStep(r, u)
		if err = s.take(ctx); err == nil {
			return reconcile.Result{RequeueAfter: s.pause()}, nil
		}
	}
	if ctx.Err() != nil {
		return reconcile.Result{RequeueAfter: watchInterval}, nil // the spec has changed, or the term has ended
	}
	return reconcile.Result{}, err
}

// abandon removes the executables that were prepared for an Upgrade that has been deleted. A member on trial
// returns to the old version when its time is up.
func (r *reconciler) abandon(ctx context.Context) {
	if r.id == "" {
		return
	}
	peers := r.Cluster.Servers(ctx)
	for name, a := range r.answers.Range {
		if a.(answer).state.Phase == upgrade.Prepared {
			peers = append(peers, Peer{Name: name.(string)})
		}
	}
	for _, p := range peers {
		_, _ = r.call(ctx, p, upgrade.Request{Verb: upgrade.Clean}) // otherwise, the next upgrade removes it
	}
	r.attempt = attempt{}
	r.answers.Clear()
}

// callTimeout limits requests without an archive.
const callTimeout = 10 * time.Second

func (r *reconciler) call(ctx context.Context, to Peer, request upgrade.Request) (upgrade.State, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return r.Cluster.Call(ctx, to, request, nil)
}
