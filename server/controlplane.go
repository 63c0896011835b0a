package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"skiff/agent/node"
	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/identity"
	"skiff/internal/kube/informers"
	"skiff/internal/pki"
	"skiff/proxy/lb"
	"skiff/server/admission/policy"
	"skiff/server/admission/webhook"
	"skiff/server/api"
	"skiff/server/auth/audit"
	"skiff/server/auth/authn"
	"skiff/server/auth/credentials"
	"skiff/server/backup"
	"skiff/server/backup/volumerepo"
	"skiff/server/cluster/membership"
	"skiff/server/cluster/networkpolicyfeed"
	"skiff/server/cluster/nodeconn"
	"skiff/server/cluster/ranges"
	"skiff/server/cluster/tunnel"
	"skiff/server/cluster/upgrader"
	"skiff/server/controllers/dnsnames"
	"skiff/server/controllers/ingress"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/apiservices"
	"skiff/server/controllers/reconcile/events"
	"skiff/server/extensions/aggregator"
	"skiff/server/extensions/crd"
	"skiff/server/history"
	"skiff/server/manifests"
	"skiff/server/manifests/application"
	"skiff/server/manifests/folder"
	"skiff/server/notify"
	"skiff/server/problems"
	"skiff/server/state"
	"skiff/store"
)

// controlPlane holds the components of a server.
type controlPlane struct {
	cfg      *Config
	state    *state.State
	observer Observer
	// created is when the start of the control plane began.
	created  time.Time
	upgrades *upgrader.Local
	api      *api.Server
	crds     *crd.Manager
	audit    *audit.Log // nil if disabled
	admin    kubernetes.Interface
	// custom is like admin, for custom resources.
	custom dynamic.Interface
	// bootstrapUser writes the objects that the start depends on. Webhooks, policies and quotas do
	// not apply to its requests.
	bootstrapUser user.Info
	informers     *sharedInformers
	events        *events.Broadcaster
	ranges        *ranges.Follower
	tunnels       *tunnel.Server
	webhooks      *webhook.Metrics
	policies      *policy.Metrics
	policyParams  *policy.Params
	serving       *pki.Certificate
	// kubelet is the serving certificate of this server's node.
	kubelet *pki.Certificate
	// clientCertificate identifies this server as a client of nodes, and of the API of other servers.
	clientCertificate *pki.Certificate
	// kubeconfig is the administrator's kubeconfig, nil if none is written.
	kubeconfig *pki.KubeconfigFile
	// apiAddress is nil unless the API has a floating address.
	apiAddress *lb.APIAddress
	users      *authn.Authenticator
	// external authenticates users of external identity providers.
	external *authn.External
	guard    *credentials.Guard
	// caChanged receives a value when the CAs have changed.
	caChanged chan struct{}

	// infoChanged and endpointsChanged receive a value when the set of reachable servers or their
	// addresses changes.
	infoChanged, endpointsChanged <-chan struct{}

	// files are the cluster's manifests and chart archives, and folders this server's copies.
	files        *manifests.Cluster
	folders      *folder.Folder
	applications *application.Converter

	members *membership.Nodes
	backup  *backup.Server
	// backups makes scheduled backups, nil if there are none.
	backups      *backup.Scheduler
	repositories *volumerepo.Service

	problems      *problems.Engine
	history       *history.Journal
	notifications *notify.Service
	routeWarnings ingress.Warnings
	nameWarnings  dnsnames.Warnings

	controllerMetrics *reconcile.Metrics
	// schedulerMetrics are the scheduler's metrics while this server runs one.
	schedulerMetrics optionalCollector
	node             *node.Node
	// nodes connects to all nodes of the cluster.
	nodes    *nodeconn.Connector
	services *nodeconn.ServiceDialer
	// aggregator connects to the servers that apiServices register.
	aggregator  *aggregator.Aggregator
	apiServices *apiservices.Client
	// policyFeed serves the network policies to nodes.
	policyFeed *networkpolicyfeed.Feed
	// dnsConfig watches the user's DNS configuration, nil if there is no DNS.
	dnsConfig cache.SharedIndexInformer
	// nodeReady is closed when the node has become Ready since this start.
	nodeReady chan struct{}
	// begun is closed by begin, when this server has written the default objects as the leader.
	begun chan struct{}
	begin func()
}

// as returns a user for requests from the server's own process that are audited and queued like those of a client.
func as(name string, groups ...string) user.Info {
	return &user.DefaultInfo{Name: name, Groups: append(groups, user.AllAuthenticated)}
}

// newControlPlane creates all components. The API server needs authentication, authorization and
// admission, and these need the API. They get clients that call the server through cp, which is
// complete before any of them sends a request.
func newControlPlane(cfg *Config, s *state.State, upgrades *upgrader.Local, observer Observer) (*controlPlane, error) {
	cp := &controlPlane{
		cfg: cfg, state: s, upgrades: upgrades, observer: observer, tunnels: tunnel.New(slog.Default()),
		nodeReady: make(chan struct{}), begun: make(chan struct{}), caChanged: make(chan struct{}, 1),
		bootstrapUser: new(*identity.APIServer), // a copy, because admission knows it by its address
		infoChanged:   s.Addresses.Subscribe(), endpointsChanged: s.Addresses.Subscribe(),
	}
	cp.begin = sync.OnceFunc(func() { close(cp.begun) })
	makeChartsDir(cfg)
	handler := cp.handler()
	var err error
	own := apiclient.AsProgram("kube-apiserver", apiclient.InProcess(handler, identity.APIServer))
	if cp.admin, err = kubernetes.NewForConfig(own); err != nil {
		return nil, fmt.Errorf("create the in-process client: %w", err)
	}
	if cp.custom, err = dynamic.NewForConfig(own); err != nil {
		return nil, err
	}
	if cp.apiServices, err = apiservices.New(own); err != nil {
		return nil, err
	}
	if cp.policyParams, err = policy.NewParams(apiclient.InProcess(handler, identity.APIServer)); err != nil {
		return nil, err
	}
	cp.informers = &sharedInformers{
		Factory: informers.New(cp.admin, informers.Options{Informers: []informers.Informer{cp.apiServices.Informer}}), synced: make(chan struct{}),
	}
	cp.ranges = &ranges.Follower{Config: cfg, Dir: s.Dir, Client: cp.admin, Informers: cp.informers}
	for _, create := range []func() error{cp.makeEvents, cp.makeCredentials, cp.makeFiles, cp.makeCluster, cp.makeAPI, cp.makeNode, cp.makeKubeconfig, cp.makeAPIAddress, cp.registerMetrics} {
		if err := create(); err != nil {
			return nil, err
		}
	}
	cp.created = time.Now()
	return cp, nil
}

// makeEvents creates what writes the events of all components, each as its user. It waits until the authorizer has its
// caches, because controllers record events as soon as their own informers have objects.
func (cp *controlPlane) makeEvents() error {
	handler := identity.Handler(cp.handler())
	whenSynced := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		select {
		case <-cp.informers.synced:
			handler.ServeHTTP(w, r)
		case <-r.Context().Done():
		}
	})
	client, err := kubernetes.NewForConfig(apiclient.AsProgram("kube-apiserver", apiclient.InProcess(whenSynced, identity.APIServer)))
	if err == nil {
		cp.events = events.NewBroadcaster(client, clock.RealClock{}, slog.Default())
	}
	return err
}

// handler returns a handler that calls the API server, which does not exist yet.
func (cp *controlPlane) handler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { cp.api.ServeHTTP(w, r) })
}

// catchUp waits until this server has the cluster's state and its default objects. It does not wait
// for an unreachable majority: then the server continues with the state that it has.
func (cp *controlPlane) catchUp(ctx context.Context) error {
	for {
		leads, err := cp.state.Store.CatchUp(ctx)
		if err != nil && !errors.Is(err, store.ErrUnavailable) {
			return err
		}
		if !leads {
			cp.informers.start()
			return nil
		}
		select {
		case <-cp.begun:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second): // check again, the leader may have changed
		}
	}
}

// sharedInformers are the informers of the whole process. They start when the first component needs
// them, and run until the server stops.
type sharedInformers struct {
	informers.Factory
	// synced is closed when all informers have synced.
	synced chan struct{}
	// onSync is called after synced is closed.
	onSync func()
	// start starts all informers that are not running yet. It is set by bind.
	start func()
	// started is closed by the first call of start.
	started chan struct{}
}

// bind makes the informers run until ctx ends, whoever starts them.
func (s *sharedInformers) bind(ctx context.Context) error {
	s.started = make(chan struct{})
	first := sync.OnceFunc(func() { close(s.started) })
	s.start = func() { s.Start(ctx); first() }
	return nil
}

// awaitSync closes synced when the informers have started and synced.
func (s *sharedInformers) awaitSync(ctx context.Context) error {
	if closes(ctx, s.started) && s.WaitForCacheSync(ctx) == nil {
		close(s.synced)
		s.onSync()
	}
	return nil
}

// check returns an error that names the informers that have not synced yet.
func (s *sharedInformers) check(ctx context.Context) error {
	now, cancel := context.WithCancel(ctx)
	cancel() // do not wait
	return s.WaitForCacheSync(now)
}

// closes waits until done is closed. It returns false if ctx ends first.
func closes(ctx context.Context, done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-ctx.Done():
		return false
	}
}
