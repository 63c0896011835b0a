package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"skiff/agent/kubelet"
	"skiff/agent/node"
	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/identity"
	"skiff/internal/kube/informers"
	"skiff/internal/pki"
	"skiff/internal/protocol/clusterinfo"
	"skiff/internal/protocol/imageshare"
	"skiff/internal/protocol/networkpolicy"
	"skiff/internal/protocol/tunnelproto"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/upgrade"
	"skiff/server/admission"
	"skiff/server/admission/plugins"
	"skiff/server/admission/policy"
	"skiff/server/admission/webhook"
	"skiff/server/api"
	"skiff/server/api/adminapi"
	"skiff/server/api/openapi"
	"skiff/server/auth/audit"
	"skiff/server/auth/authn"
	"skiff/server/auth/authn/token"
	"skiff/server/auth/authz"
	"skiff/server/backup"
	"skiff/server/cluster/carotation"
	"skiff/server/cluster/join"
	"skiff/server/cluster/membership"
	"skiff/server/cluster/networkpolicyfeed"
	"skiff/server/cluster/nodeconn"
	"skiff/server/cluster/peertls"
	"skiff/server/cluster/tunnel"
	"skiff/server/controllers/csrapproving"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/apiservices"
	"skiff/server/controllers/reconcile/events"
	"skiff/server/dashboard"
	"skiff/server/encryption"
	"skiff/server/extensions/aggregator"
	"skiff/server/extensions/crd"
	"skiff/server/manifests"
	"skiff/server/manifests/folder"
	"skiff/server/registry"
	"skiff/server/registry/admissionregistration"
	"skiff/server/registry/authentication"
	"skiff/server/registry/authorization"
	"skiff/server/registry/builtin"
	"skiff/server/registry/certificates"
	"skiff/server/registry/core"
	"skiff/server/registry/metrics"
	"skiff/server/registry/rbac"
	"skiff/server/registry/resource"
	"skiff/server/volumeadmin"
	"skiff/store"
)

// controlPlane holds the components of a server.
type controlPlane struct {
	cfg   Config
	state *state
	api   *api.Server
	crds  *crd.Manager
	audit *audit.Log // nil if disabled
	admin kubernetes.Interface
	// custom is like admin, for custom resources.
	custom dynamic.Interface
	// bootstrapUser writes the objects that the start depends on. Webhooks, policies and quotas do
	// not apply to its requests.
	bootstrapUser user.Info
	informers     *sharedInformers
	events        *events.Broadcaster
	addrs         *addresses
	tunnels       *tunnel.Server
	webhooks      *webhook.Metrics
	policies      *policy.Metrics
	policyParams  *policy.Params
	plugins       []string // names of the admission plugins
	serving       *pki.Certificate
	// kubelet is the serving certificate of this server's node.
	kubelet *pki.Certificate
	// clientCertificate identifies this server as a client of nodes, and of the API of other servers.
	clientCertificate *pki.Certificate
	// kubeconfig is the administrator's kubeconfig, nil if none is written.
	kubeconfig *pki.KubeconfigFile
	issuer     *token.Issuer
	users      *authn.Authenticator
	// external authenticates users of external identity providers.
	external *authn.External
	nodeKeys *csrapproving.Keyring
	// caRotation follows CA rotations. caChanged receives a value when the CAs have changed.
	caRotation *carotation.Manager
	caChanged  chan struct{}

	// infoChanged and endpointsChanged receive a value when the set of reachable servers or their
	// addresses changes.
	infoChanged, endpointsChanged <-chan struct{}

	// files are the cluster's manifests and chart archives, and folders this server's copies.
	files   *manifests.Cluster
	folders *folder.Folder

	// backups makes scheduled backups, nil if there are none.
	backups *backup.Scheduler

	controllerMetrics *reconcile.Metrics
	// schedulerMetrics are the scheduler's metrics while this server runs one.
	schedulerMetrics optionalCollector
	node             *node.Node
	// nodes connects to all nodes of the cluster.
	nodes *nodeconn.Connector
	// aggregator connects to the servers that apiServices register.
	aggregator  *aggregator.Aggregator
	apiServices *apiservices.Client
	// policyFeed serves the network policies to nodes.
	policyFeed *networkpolicyfeed.Feed
	// dnsConfig watches the user's DNS configuration, nil if there is no DNS.
	dnsConfig cache.SharedIndexInformer
	// nodeReady is closed when the node has become Ready since this start.
	nodeReady chan struct{}
}

// as returns a user for requests from the server's own process that are audited and queued like those of a client.
func as(name string, groups ...string) user.Info {
	return &user.DefaultInfo{Name: name, Groups: append(groups, user.AllAuthenticated)}
}

// newControlPlane creates all components. The API server needs authentication, authorization and
// admission, and these need the API. They get clients that call the server through cp, which is
// complete before any of them sends a request.
func newControlPlane(cfg Config, addrs *addresses, s *state) (*controlPlane, error) {
	cp := &controlPlane{
		cfg: cfg, addrs: addrs, state: s, tunnels: tunnel.New(slog.Default()),
		nodeReady:     make(chan struct{}),
		bootstrapUser: new(*identity.APIServer), // a copy, because admission knows it by its address
		infoChanged:   addrs.Subscribe(), endpointsChanged: addrs.Subscribe(),
	}
	cfg.makeChartsDir()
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
	if err := cp.makeEvents(identity.Handler(handler)); err != nil {
		return nil, err
	}
	if err := cp.makeKeyring(); err != nil {
		return nil, err
	}
	if err := cp.makeFiles(handler); err != nil {
		return nil, err
	}
	if err := cp.makeAPI(); err != nil {
		return nil, err
	}
	if err := cp.makeNode(handler); err != nil {
		return nil, err
	}
	if err := cp.followServiceCIDRs(); err != nil {
		return nil, err
	}
	if err := cp.makeKubeconfig(); err != nil {
		return nil, err
	}
	if cp.backups, err = cp.backup().Scheduler(); err != nil {
		return nil, err
	}
	return cp, cp.registerMetrics()
}

// makeEvents creates what writes the events of all components, each as its user. It waits until the authorizer has its
// caches, because controllers record events as soon as their own informers have objects.
func (cp *controlPlane) makeEvents(handler http.Handler) error {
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

func (cp *controlPlane) makeAPI() error {
	cfg, p := cp.cfg, cp.state.pki
	joining := join.NewAuthenticator(cp.admin.CoreV1().Secrets(join.Namespace), time.Now)
	if err := cp.makeAuthentication(joining); err != nil {
		return err
	}
	rights, err := cp.authorizer()
	if err != nil {
		return err
	}
	if cp.clientCertificate, err = p.Certificate(pki.APIServerKubeletClient()); err != nil {
		return err
	}
	if cp.serving, err = p.Certificate(pki.APIServer(cp.servingNames())); err != nil {
		return err
	}
	cp.makeCARotation()
	published, err := cp.issuer.Discovery(cfg.Authentication.JWKSURI, cp.addrs.hostPort)
	if err != nil {
		return err
	}
	docs, err := openapi.New(cfg.API.RuntimeConfig...)
	if err != nil {
		return err
	}
	if cp.audit, err = cfg.openAuditLog(); err != nil {
		return err
	}
	cp.nodes = cp.nodeConnector(cp.clientCertificate)
	if err := cp.makeAggregator(); err != nil {
		return err
	}
	cp.crds = cp.customResources()
	cp.policyFeed = cp.networkPolicyFeed()
	branch, _ := cp.state.store.(api.Branch) // nil with etcd
	cp.api, err = api.New(api.Config{
		Branch:        branch,
		Store:         cp.state.keys.Store(),
		Installer:     cp.crds,
		Resources:     cp.resources(rights),
		Authenticator: cp.users,
		Authorizer:    rights,
		Admission:     cp.admissionChain(rights, cp.nodes),
		Audit:         cp.audit,
		Synced:        cp.informers.synced,
		OpenAPI:       openapi.NewPublisher(openapi.Config{Builtin: docs, Definitions: cp.crds, Remotes: cp.aggregator.OpenAPI, Logger: slog.Default()}),
		Aggregator:    cp.aggregator,
		Checks:        cp.checks(),
		Paths:         cp.paths(published, joining, rights),
		Dashboard:     cp.dashboard(),
		ClientCAs:     p.Client.Pool, MaxMemory: clientMemory(), Allowances: cfg.API.allowances(),
		Protocols: map[string]func(net.Conn){peertls.Protocol: cp.state.network.Handle, upgrade.Protocol: cp.state.network.Handle},
		Profiling: cfg.API.Profiling, MaxReads: cfg.API.MaxRequests, MaxWrites: cfg.API.MaxMutatingRequests, GoawayChance: cfg.API.GoawayChance,
		Logger: slog.Default(),
	})
	if err != nil {
		return err
	}
	cp.informers.onSync, err = cp.api.FlowControl().Follow(cp.informers, cp.informers.synced)
	return err
}

// resources returns the built-in resources.
func (cp *controlPlane) resources(rights *authz.Authorizer) []*registry.Resource {
	cfg := cp.cfg
	return builtin.Resources(builtin.Deps{
		Core: core.Deps{
			ServiceCIDRs: cfg.ServiceCIDRs, ServiceOwners: cfg.serviceOwners(), ReservedPorts: cfg.reservedPorts(), Nodes: cp.nodes,
			Components: cp.components, Token: cp.issuer.Create, Authorizer: rights, Objects: cp.objects,
		},
		RBAC:           rbac.Deps{Rules: rights.RBAC.Resolver(), Authorizer: rights},
		Certificates:   certificates.Deps{Authorizer: rights},
		Resource:       resource.Deps{Authorizer: rights, Objects: cp.objects},
		RuntimeConfig:  cfg.API.RuntimeConfig,
		Authentication: authentication.Deps{Tokens: cp.users, Audiences: cp.issuer.Audiences()},
		Authorization:  authorization.Deps{Authorizer: rights, Rules: rights, Reviewed: cp.audit.NodeRequest},
		Policies:       admissionregistration.Deps{Authorizer: rights, Resource: cp.policyParams.Resource, Objects: cp.objects},
		Metrics:        metrics.Deps{Nodes: cp.informers.Nodes().Lister(), Pods: cp.informers.Pods().Lister(), Connect: cp.nodes},
	})
}

// paths returns the handlers for paths outside of the Kubernetes API: the discovery of tokens and
// CAs, joining, and the skiff commands.
func (cp *controlPlane) paths(published *token.Discovery, agents authenticator.Token, rights *authz.Authorizer) map[string]http.Handler {
	authority := cp.state.pki.Server
	servers := &join.ServerTokens{Store: cp.state.store, Now: time.Now}
	return map[string]http.Handler{
		token.ConfigPath:     published.Config(),
		token.KeysPath:       published.Keys(),
		join.AuthoritiesPath: join.Authorities(authority.History),

		join.ServersPath:      cp.unlessReplacing(join.ServerJoinHandler(join.ServerJoinConfig{Tokens: servers, Agents: agents, Common: cp.common, Admit: cp.admission().Admit})),
		join.ServerTokensPath: servers.Admin(authority.Hash),
		tunnelproto.Path:      cp.tunnels,
		networkpolicy.Path:    cp.policyFeed,
		imageshare.Path:       cp.imageRelay(),
		dashboard.HistoryPath: cp.usageHistory(rights),
		clusterinfo.LeavePath: adminapi.Handler(cp.nodeKeys.Leave),

		membership.Path:            cp.members(),
		volumeadmin.Path:           &volumeadmin.Server{Client: cp.admin, Nodes: volumeapi.Client{Nodes: cp.nodes}},
		manifests.Path:             cp.files,
		manifests.StaticPath:       cp.files,
		backup.Path:                cp.backup(),
		SettingsPath:               adminapi.Handler(cp.settings),
		carotation.Path:            cp.caRotation,
		carotation.ReplacePath:     cp.caRotation,
		encryption.Path:            cp.state.keys.Handler(func(r schema.GroupResource) bool { _, ok := cp.objects(r); return ok }),
		encryption.RecoveryKeyPath: http.HandlerFunc(cp.state.keys.ServeRecoveryKey),
	}
}

// backup returns the backup server for this configuration.
func (cp *controlPlane) backup() *backup.Server {
	return &backup.Server{
		Node: cp.cfg.NodeName, DataDir: cp.cfg.DataDir, Address: cp.addrs.hostPort, ConfigFile: cp.cfg.ConfigFile, Options: cp.cfg.Backup,
		PKI: cp.state.pki, Store: cp.state.store, Common: func() any { return cp.common() }, Check: cp.caRotation.CheckNotReplacing,
	}
}

// nodeConnector connects to nodes with identity as the client certificate.
func (cp *controlPlane) nodeConnector(identity *pki.Certificate) *nodeconn.Connector {
	cfg := nodeconn.Config{
		Nodes: cp.informers.Nodes().Lister(), PKI: cp.state.pki, Identity: identity, Tunnels: cp.tunnels, IsServer: cp.state.store.IsServer,
	}
	if !cp.cfg.DisableAgent {
		cfg.LocalNode = cp.cfg.NodeName
		cfg.DialLocalNode = func(ctx context.Context) (net.Conn, error) { return cp.node.DialAPI(ctx) }
	}
	return nodeconn.New(cfg)
}

func (cp *controlPlane) admissionChain(rights authorizer.UnconditionalAuthorizer, nodes *nodeconn.Connector) admission.Chain {
	cp.webhooks, cp.policies = webhook.NewMetrics(), policy.NewMetrics()
	chain := plugins.New(plugins.Deps{
		Informers: cp.informers, Client: cp.admin, Dynamic: cp.custom, Authorizer: rights, Tolerations: cp.cfg.NodeLoss.tolerations(),
		ExternalIPs: cp.cfg.ExternalIPCIDRs, Options: cp.cfg.Admission.options, Starter: cp.bootstrapUser, WebhookMetrics: cp.webhooks,
		Params: cp.policyParams, PolicyMetrics: cp.policies, ServiceLB: !cp.cfg.loadBalancer().Disabled,
		PodCIDRs: cp.cfg.ClusterCIDRs, InPool: cp.cfg.loadBalancer().Pools.Contains, NetworkPolicies: !cp.cfg.Disabled("network-policy"),
		HasOwnHelmDefinition: cp.hasOwnHelmDefinition, HelmDisabled: cp.cfg.Disabled("helm-controller") || cp.cfg.Disabled("controllers"),
		Services: &nodeconn.ServiceDialer{
			Services: cp.informers.Services().Lister(), Endpoints: cp.informers.EndpointSlices().Lister(), Nodes: cp.nodes,
		},
	})
	cp.plugins = pluginNames(chain)
	return chain
}

// makeNode creates this server's node, unless it is disabled.
func (cp *controlPlane) makeNode(handler http.Handler) error {
	cfg := cp.cfg
	if cfg.DisableAgent {
		return nil
	}
	own := apiclient.AsProgram("kubelet", apiclient.InProcess(handler, as("system:node:"+cfg.NodeName, user.NodesGroup)))
	clientset, err := kubernetes.NewForConfig(own)
	if err != nil {
		return err
	}
	if cp.kubelet, err = cp.state.pki.Certificate(pki.KubeletServing(cfg.NodeName, cp.addrs.Get())); err != nil {
		return err
	}
	conf := cfg.nodeConfig(cp.addrs.Get())
	if !conf.Proxy.DisableDNS {
		// Use the server's own client: the node's permissions do not exist right after the start.
		cp.dnsConfig = informers.NewConfigMap(cp.admin, clusterinfo.Namespace, clusterinfo.DNSName)
		conf.Proxy.DNSConfig = cp.dnsConfig
	}
	cp.node, err = node.New(conf, kubelet.Deps{
		Client:      clientset,
		Recorder:    cp.events.NewRecorderAs(identity.New("system:node:"+cfg.NodeName, user.NodesGroup), "kubelet"),
		Certificate: cp.kubelet.GetCertificate,
		ClientCAs:   cp.state.pki.Client.Pool,
		ImageRelay:  own.Transport,
	}, cp.informers)
	return err
}

// run serves until ctx ends.
func (cp *controlPlane) run(ctx context.Context, listener net.Listener, observer Observer) error {
	// The API server has its own context, because it must outlive its clients.
	apiCtx, stopAPI := context.WithCancel(context.WithoutCancel(ctx))
	defer stopAPI()
	var server errgroup.Group
	apiDown := make(chan struct{})
	server.Go(func() error {
		defer close(apiDown)
		return cp.api.Serve(apiCtx, listener, cp.cfg.API.TLS.Apply(tlsConfig(cp.serving, cp.state.network)))
	})
	caller := ctx
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		select {
		case <-apiDown:
			return fmt.Errorf("the API server has stopped")
		case <-ctx.Done():
			observer.Stopping()
			return nil
		}
	})
	group.Go(func() error {
		begin := time.Now()
		if err := cp.start(ctx, group); err != nil {
			return err
		}
		observer.Step("control plane", time.Since(begin))
		return cp.awaitReady(ctx, observer)
	})
	err := group.Wait()
	if err != nil && caller.Err() != nil && errors.Is(context.Cause(ctx), context.Cause(caller)) {
		// The order to stop came first. What was still starting may find an informer that has stopped.
		slog.Debug("a component has failed while the server stopped", "err", err)
		err = nil
	}
	cp.events.Close()
	stopAPI()
	cp.tunnels.Close()
	if serveErr := server.Wait(); err == nil {
		err = serveErr
	}
	cp.policyParams.Close()
	closeAuditLog(cp.audit)
	cp.informers.Shutdown()
	cp.aggregator.Close()
	if errors.Is(err, context.Canceled) {
		return nil // a normal shutdown
	}
	return err
}

// start starts everything that uses the API server.
func (cp *controlPlane) start(ctx context.Context, group *errgroup.Group) error {
	begin, begun := time.Now(), make(chan struct{})
	if err := cp.caRotation.Apply(ctx); err != nil {
		return fmt.Errorf("load the cluster's CAs: %w", err)
	}
	group.Go(func() error { return leader{cp}.run(ctx, sync.OnceFunc(func() { close(begun) })) })
	if err := cp.catchUp(ctx, begun); err != nil {
		return err
	}
	slog.Debug("caught up with the cluster", "ms", time.Since(begin).Milliseconds())
	group.Go(func() error { return cp.state.pki.Run(ctx) })
	group.Go(func() error { return cp.caRotation.Run(ctx) })
	group.Go(func() error { cp.state.keys.Run(ctx); return nil })
	group.Go(func() error { cp.folders.Run(ctx); return nil })
	group.Go(func() error { cp.crds.Run(ctx); return nil })
	group.Go(func() error { return cp.policyFeed.Run(ctx) })
	group.Go(func() error { return cp.addrs.Run(ctx, cp.addressChanged) })
	group.Go(func() error { return cp.audit.Run(ctx) })
	group.Go(func() error { cp.external.Run(ctx); return nil })
	if cp.state.addsFamily {
		group.Go(func() error { return cp.confirmFamily(ctx) })
	}
	if cp.backups != nil {
		group.Go(func() error { return cp.backups.Run(ctx) })
	}
	group.Go(func() error { cp.nodeKeys.Informer.RunWithContext(ctx); return nil })
	group.Go(func() error { return cp.disconnectReplacedAgents(ctx) })
	if cp.dnsConfig != nil {
		group.Go(func() error { cp.dnsConfig.RunWithContext(ctx); return nil })
	}
	if cp.node != nil {
		group.Go(func() error { return cp.node.Run(ctx, cp.state.runtime, func() { close(cp.nodeReady) }) })
	}
	published := false
	select {
	case <-begun:
		published = true
	default: // another server leads, or there is no leader
	}
	group.Go(func() error { cp.state.token.Run(ctx, cp.admin, published); return nil })
	return nil
}

// handler returns a handler that calls the API server, which does not exist yet.
func (cp *controlPlane) handler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { cp.api.ServeHTTP(w, r) })
}

// catchUp waits until this server has the cluster's state and its default objects. It does not wait
// for an unreachable majority: then the server continues with the state that it has.
func (cp *controlPlane) catchUp(ctx context.Context, begun <-chan struct{}) error {
	for {
		leads, err := cp.state.store.CatchUp(ctx)
		if err != nil && !errors.Is(err, store.ErrUnavailable) {
			return err
		}
		if !leads {
			cp.informers.start(ctx)
			return nil
		}
		select {
		case <-begun:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(time.Second): // check again, the leader may have changed
		}
	}
}

// makeKubeconfig creates the administrator's kubeconfig without writing it yet.
func (cp *controlPlane) makeKubeconfig() error {
	if cp.cfg.WriteKubeconfig == "" {
		return nil
	}
	admin, err := cp.state.pki.Certificate(pki.Admin())
	if err != nil {
		return err
	}
	cp.kubeconfig = cp.state.pki.KubeconfigFile(cp.cfg.WriteKubeconfig, cp.addrs.url, admin)
	return nil
}
