package server

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/agent/kubelet/image"
	"skiff/internal/pki"
	"skiff/internal/protocol/clusterinfo"
	"skiff/internal/protocol/handover"
	"skiff/internal/protocol/health"
	"skiff/internal/protocol/imageshare"
	"skiff/internal/protocol/networkpolicy"
	"skiff/internal/protocol/tunnelproto"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/upgrade"
	"skiff/proxy/overlay"
	"skiff/server/admission"
	"skiff/server/admission/plugins"
	"skiff/server/admission/policy"
	"skiff/server/admission/webhook"
	"skiff/server/api"
	"skiff/server/api/adminapi"
	"skiff/server/api/openapi"
	"skiff/server/auth/audit"
	"skiff/server/auth/authn/token"
	"skiff/server/auth/authz"
	authznode "skiff/server/auth/authz/node"
	"skiff/server/backup"
	"skiff/server/backup/nsrestore"
	"skiff/server/cluster/carotation"
	"skiff/server/cluster/imagerelay"
	"skiff/server/cluster/join"
	"skiff/server/cluster/membership"
	"skiff/server/cluster/migration"
	"skiff/server/cluster/networkpolicyfeed"
	"skiff/server/cluster/peertls"
	"skiff/server/config"
	"skiff/server/dashboard"
	"skiff/server/encryption"
	"skiff/server/extensions/aggregator"
	"skiff/server/extensions/crd"
	"skiff/server/history"
	"skiff/server/manifests"
	"skiff/server/manifests/application"
	"skiff/server/notify"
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
)

func (cp *controlPlane) makeAPI() error {
	cfg, p := cp.cfg, cp.state.PKI
	joining := join.NewAuthenticator(cp.admin.CoreV1().Secrets(join.Namespace), time.Now)
	if err := cp.makeAuthentication(joining); err != nil {
		return err
	}
	rights, err := cp.authorizer()
	if err != nil {
		return err
	}
	published, err := cp.guard.Issuer.Discovery(cfg.Authentication.JWKSURI, cp.state.Addresses.HostPort)
	if err != nil {
		return err
	}
	docs, err := openapi.New(cfg.API.RuntimeConfig...)
	if err != nil {
		return err
	}
	if cp.audit, err = audit.Open(cfg.AuditLog()); err != nil {
		return err
	}
	if err := cp.makeAggregator(); err != nil {
		return err
	}
	cp.crds = crd.New(crd.Config{
		Store: cp.state.Keys.Store(), API: func() crd.API { return cp.api }, Builtin: builtin.Resources(builtin.Deps{}), Logger: slog.Default(),
		Services: cp.services,
	})
	cp.policyFeed = networkpolicyfeed.New(networkpolicyfeed.Config{
		Informers: cp.informers, Dynamic: cp.custom, Definitions: cp.crds, IsServer: cp.state.Store.IsServer,
		ClusterDNS: cp.cfg.DNSAddresses(), Routed: cp.cfg.Overlay == overlay.HostGW || cp.cfg.ActiveOverlay() == overlay.None,
		Events: cp.events.NewRecorder("network-policy"), Disabled: cp.cfg.Disabled.NetworkPolicy,
	})
	chain := cp.admissionChain(rights)
	cp.makeHealth(rights)
	paths := cp.paths(published, joining, rights, chain)
	var ui http.Handler
	if !cfg.Disabled.Dashboard {
		ui = cp.dashboard(paths, rights)
	}
	branch, _ := cp.state.Store.(api.Branch) // nil with etcd
	cp.api, err = api.New(api.Config{
		Branch:        branch,
		Store:         cp.state.Keys.Store(),
		Installer:     cp.crds,
		Resources:     cp.resources(rights),
		Authenticator: cp.users,
		Authorizer:    rights,
		Admission:     chain,
		Audit:         cp.audit,
		Tracer:        cfg.Node.Traces.Tracer("apiserver", cfg.NodeName),
		Synced:        cp.informers.synced,
		OpenAPI:       openapi.NewPublisher(openapi.Config{Builtin: docs, Definitions: cp.crds, Remotes: cp.aggregator.OpenAPI, Logger: slog.Default()}),
		Aggregator:    cp.aggregator,
		Checks:        cp.checks(),
		Paths:         paths,
		Dashboard:     ui,
		ClientCAs:     p.Client.Pool, MaxMemory: config.ClientMemory(), Allowances: cfg.API.Allowances(),
		Protocols: map[string]func(net.Conn){peertls.Protocol: cp.state.Network.Handle, upgrade.Protocol: cp.state.Network.Handle},
		Profiling: cfg.API.Profiling, MaxReads: cfg.API.MaxRequests, MaxWrites: cfg.API.MaxMutatingRequests, GoawayChance: cfg.API.GoawayChance,
		Logger: slog.Default(),
	})
	if err != nil {
		return err
	}
	cp.api.Registry().SetObserver(cp.history)
	cp.informers.onSync, err = cp.api.FlowControl().Follow(cp.informers, cp.informers.synced)
	return err
}

// resources returns the built-in resources.
func (cp *controlPlane) resources(rights *authz.Authorizer) []*registry.Resource {
	cfg := cp.cfg
	return builtin.Resources(builtin.Deps{
		Core: core.Deps{
			ServiceCIDRs: cfg.ServiceCIDRs, ServiceOwners: cfg.ServiceOwners(), ReservedPorts: cfg.ReservedPorts(), Nodes: cp.nodes,
			Components: cp.componentStatuses, Token: cp.guard.Issuer.Create, Authorizer: rights, Objects: cp.objects, EventTTL: cfg.API.EventTTL,
		},
		RBAC:           rbac.Deps{Rules: rights.RBAC.Resolver(), Authorizer: rights},
		Certificates:   certificates.Deps{Authorizer: rights},
		Resource:       resource.Deps{Authorizer: rights, Objects: cp.objects},
		RuntimeConfig:  cfg.API.RuntimeConfig,
		AfterPowerCut:  cp.state.Store.AfterPowerCut(),
		Authentication: authentication.Deps{Tokens: cp.users, Audiences: cp.guard.Issuer.Audiences()},
		Authorization:  authorization.Deps{Authorizer: rights, Rules: rights, Reviewed: cp.audit.NodeRequest},
		Policies:       admissionregistration.Deps{Authorizer: rights, Resource: cp.policyParams.Resource, Objects: cp.objects},
		Metrics:        metrics.Deps{Nodes: cp.informers.Nodes().Lister(), Pods: cp.informers.Pods().Lister(), Connect: cp.nodes},
	})
}

// paths returns the handlers for paths outside of the Kubernetes API: the discovery of tokens and
// CAs, joining, and the skiff commands.
func (cp *controlPlane) paths(published *token.Discovery, agents authenticator.Token, rights *authz.Authorizer, chain admission.Chain) map[string]http.Handler {
	authority := cp.state.PKI.Server
	servers := &join.ServerTokens{Store: cp.state.Store, Now: time.Now}
	admit := membership.Admission{
		Store: cp.state.Store, Keys: cp.state.Keys, Identities: cp.guard.SharedIdentities, Common: cp.common, Servers: cp.state.Servers,
		NodeIsReady: cp.members.IsReady, RunsK3s: cp.members.RunsK3s, IsOtherBox: cp.members.IsOtherBox, Self: cp.cfg.NodeName,
	}
	members := &membership.Members{
		Store: cp.state.Store, Self: cp.cfg.NodeName, Removed: cp.serverRemoved, LeftBehind: cp.members.LeftBehind,
		IsOtherBox: cp.members.IsOtherBox, RecordKey: cp.guard.NodeKeys.Record, Demoted: cp.members.Demoted,
	}
	moves := &migration.Service{
		Client: cp.admin, Nodes: cp.informers.Nodes().Lister(), Pods: cp.informers.Pods().Lister(), PKI: cp.state.PKI, ServerTokens: servers,
		URL: cp.state.Addresses.URL, IsServer: cp.state.Store.IsServer,
	}
	if !cp.cfg.Disabled.PodNetwork {
		moves.PodCIDRs = cp.cfg.ClusterCIDRs
	}
	settings := config.Settings{Flags: cp.cfg.Flags}
	for _, plugin := range chain {
		settings.Admission = append(settings.Admission, plugin.Name())
	}
	relay := http.NotFoundHandler()
	if !cp.cfg.Disabled.ImageSharing {
		relay = imagerelay.New(imagerelay.Config{
			Nodes: cp.informers.Nodes().Lister(), Client: cp.admin.CoreV1(), Request: cp.nodes.Request, Identity: authznode.Identity,
			IsServer: cp.state.Store.IsServer, LocalNode: cp.cfg.NodeName, PullSecrets: image.PullSecrets,
		})
	}
	return map[string]http.Handler{
		token.ConfigPath:     published.Config(),
		token.KeysPath:       published.Keys(),
		join.AuthoritiesPath: join.Authorities(authority.History),

		join.ServersPath:      cp.guard.UnlessReplacing(join.ServerJoinHandler(join.ServerJoinConfig{Tokens: servers, Agents: agents, Common: cp.common, Admit: admit.Admit})),
		join.ServerTokensPath: servers.Admin(authority.Hash),
		handover.BoxPath:      cp.guard.UnlessReplacing(moves),
		handover.AdminPath:    cp.guard.UnlessReplacing(moves),
		tunnelproto.Path:      cp.tunnels,
		networkpolicy.Path:    cp.policyFeed,
		imageshare.Path:       relay,
		clusterinfo.LeavePath: adminapi.Handler(cp.guard.NodeKeys.Leave),

		health.Path:         adminapi.Handler(cp.problems.Serve),
		health.BoxPath:      adminapi.Handler(cp.problems.ServeBox),
		history.Path:        adminapi.Handler(cp.history.Serve),
		history.UsagePath:   adminapi.Handler(cp.history.ServeUsage),
		notify.TestPath:     adminapi.Handler(cp.notifications.ServeTest),
		notify.SilencesPath: adminapi.Handler(cp.notifications.ServeSilences),

		membership.Path:            members,
		volumeadmin.Path:           cp.volumeAdmin(),
		manifests.Path:             cp.files,
		manifests.StaticPath:       cp.files,
		backup.Path:                cp.backup,
		config.SettingsPath:        adminapi.Handler(func(*http.Request) (any, error) { return settings, nil }),
		carotation.Path:            cp.guard.Rotation,
		carotation.ReplacePath:     cp.guard.Rotation,
		encryption.Path:            cp.state.Keys.Handler(func(r schema.GroupResource) bool { _, ok := cp.objects(r); return ok }),
		encryption.RecoveryKeyPath: http.HandlerFunc(cp.state.Keys.ServeRecoveryKey),
	}
}

// dashboard returns the page, and adds its paths.
func (cp *controlPlane) dashboard(paths map[string]http.Handler, rights *authz.Authorizer) http.Handler {
	page := dashboard.New(dashboard.Files(), cp.external.Providers)
	page.URL, page.CA = cp.state.Addresses.URL, cp.state.PKI.Server.PEM
	paths[dashboard.LinkPath] = adminapi.Handler(page.ServeLink)
	paths[dashboard.HistoryPath] = &dashboard.History{Authorizer: rights, Pods: cp.informers.Pods().Lister(), Request: cp.nodes.Request}
	paths[dashboard.SearchPath] = adminapi.Handler(dashboard.Search{
		Store: cp.state.Store, Authorizer: rights, Resources: func() map[schema.GroupResource]bool { return cp.api.Registry().Resources() },
	}.Serve)
	paths[application.PastedPath] = adminapi.Handler((&application.Paste{
		Converter: cp.applications, Authorizer: rights, OwnAddresses: len(cp.cfg.LoadBalancerPools) > 0 || cp.cfg.LoadBalancer().Disabled,
	}).Serve)
	return page
}

func (cp *controlPlane) volumeAdmin() *volumeadmin.Server {
	return &volumeadmin.Server{
		Client: cp.admin, Dynamic: cp.custom, Nodes: volumeapi.Client{Nodes: cp.nodes}, Repositories: cp.repositories, Record: cp.record,
		Archives: nsrestore.Reader{Keys: cp.state.Keys, Registry: func() *registry.Registry { return cp.api.Registry() }},
	}
}

func (cp *controlPlane) admissionChain(rights authorizer.UnconditionalAuthorizer) admission.Chain {
	cp.webhooks, cp.policies = webhook.NewMetrics(), policy.NewMetrics()
	return plugins.New(plugins.Deps{
		Informers: cp.informers, Client: cp.admin, Dynamic: cp.custom, Authorizer: rights, Tolerations: cp.cfg.NodeLoss.Tolerations(),
		ExternalIPs: cp.cfg.ExternalIPCIDRs, Options: cp.cfg.Admission.Options(), Starter: cp.bootstrapUser, WebhookMetrics: cp.webhooks,
		Params: cp.policyParams, PolicyMetrics: cp.policies, ServiceLB: !cp.cfg.LoadBalancer().Disabled,
		PodCIDRs: cp.cfg.ClusterCIDRs, OtherPodNetwork: cp.cfg.Disabled.PodNetwork, InPool: cp.cfg.IsFloating, NetworkPolicies: !cp.cfg.Disabled.NetworkPolicy,
		HasOwnHelmDefinition: cp.hasOwnHelmDefinition, HelmDisabled: cp.cfg.Disabled.Helm,
		Services: cp.services,
	})
}

// makeAggregator creates the part of the API server that connects to aggregated API servers.
func (cp *controlPlane) makeAggregator() (err error) {
	cp.aggregator, err = aggregator.New(aggregator.Config{
		APIServices: cp.apiServices.Informer,
		Services:    cp.services,
		// The certificate is only issued when it is needed, because most clusters never need it.
		Certificate: func() (*tls.Certificate, error) {
			c, err := cp.state.PKI.Certificate(pki.FrontProxyClient())
			if err != nil {
				return nil, err
			}
			return c.Get()
		},
		Logger: slog.Default(),
	})
	return err
}

// checks returns the health checks of the API server. They have upstream's names, which probes use
// in paths.
func (cp *controlPlane) checks() []api.Check {
	return []api.Check{
		{Name: "etcd", Run: func(context.Context) error { return cp.state.Healthy() }},
		{Name: "informer-sync", NotLive: true, Run: func(ctx context.Context) error { return cp.informers.check(ctx) }},
	}
}

// componentStatuses returns whether the parts of the control plane work, by upstream's names. The scheduler and
// the controllers run in the process of the server that leads the store, so they work if there is one.
func (cp *controlPlane) componentStatuses() map[string]error {
	store := cp.state.Healthy()
	all := map[string]error{"etcd-0": store}
	for name, off := range map[string]bool{"scheduler": cp.cfg.Disabled.Scheduler, "controller-manager": cp.cfg.Disabled.Controllers} {
		if !off {
			all[name] = store
		}
	}
	return all
}

// objects returns the API server's store for a resource, and whether there is one.
func (cp *controlPlane) objects(resource schema.GroupResource) (registry.Objects, bool) {
	s, ok := cp.api.Registry().Store(resource)
	if !ok {
		return nil, false
	}
	return s, true
}

// serveAPI serves the HTTPS port until ctx ends. The network of the stores handles connections from other servers.
func (cp *controlPlane) serveAPI(ctx context.Context) error {
	context.AfterFunc(ctx, cp.tunnels.Close) // the HTTP server does not know the connections that have become tunnels
	err := cp.api.Serve(ctx, cp.state.Listener, cp.cfg.API.TLS.Apply(&tls.Config{
		MinVersion:         tls.VersionTLS12,
		ClientAuth:         tls.RequestClientCert,
		GetCertificate:     cp.serving.GetCertificate,
		GetConfigForClient: cp.state.Network.ConfigFor,
		NextProtos:         []string{"h2", "http/1.1"},
	}))
	if err != nil {
		return fmt.Errorf("the API server has stopped: %w", err)
	}
	return nil
}

// closeAuditLog waits up to 2 s until the audit log is written.
func (cp *controlPlane) closeAuditLog() {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	if err := cp.audit.Close(ctx); err != nil {
		slog.Error("shutdown failed", "err", err)
	}
}
