package server

import (
	"context"
	"log/slog"
	"net/netip"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	"k8s.io/utils/clock"

	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/identity"
	"skiff/internal/pki"
	"skiff/internal/protocol/clusterinfo"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/release"
	"skiff/internal/upgrade"
	"skiff/server/cluster/upgrader"
	"skiff/server/controllers"
	"skiff/server/controllers/apiserviceregistration"
	"skiff/server/controllers/clusterauthenticationtrust"
	clusterinfocontroller "skiff/server/controllers/clusterinfopublisher"
	"skiff/server/controllers/csrapproving"
	"skiff/server/controllers/dnsnames"
	"skiff/server/controllers/kubernetesservice"
	"skiff/server/controllers/nodeipam"
	"skiff/server/controllers/reconcile"
	upgradecontroller "skiff/server/controllers/upgrade"
	"skiff/server/registry"
	"skiff/server/registry/apiregistration"
)

func (l *leader) makeControllers(context.Context) error {
	cfg, handler := l.cfg, l.handler()
	manager := apiclient.AsProgram("kube-controller-manager", apiclient.InProcess(identity.Handler(handler), identity.ControllerManager))
	clientset, err := kubernetes.NewForConfig(manager)
	if err != nil {
		return err
	}
	meta, err := metadata.NewForConfig(manager)
	if err != nil {
		return err
	}
	custom, err := dynamic.NewForConfig(manager)
	if err != nil {
		return err
	}
	var localVolumes volumeapi.Nodes
	if !cfg.Disabled.LocalStorage {
		localVolumes = l.nodes
	}
	l.usage = l.crds.NewUsage(l.state.Store)
	l.controllers, err = controllers.All(controllers.Deps{
		LocalVolumes: localVolumes, CustomResources: l.usage, AwaitObject: l.awaitObject, Dynamic: custom, Definitions: l.crds, StandardDefinitions: cfg.StandardDefinitions(),
		Repositories: l.repositories, VolumeSnapshots: !cfg.Disabled.VolumeSnapshots,
		OptionalAPIs: cfg.Enable, Ingress: cfg.Ingress, DisableIngress: cfg.Disabled.Ingress, RouteWarnings: &l.routeWarnings,
		Client: clientset, Metadata: meta, Informers: l.informers, StartInformers: l.startInformers, Events: l.events, Clock: clock.RealClock{}, Logger: slog.Default(),
		OnlyOwn: cfg.Disabled.Controllers, Helm: l.helm(), HasOwnHelmDefinition: l.hasOwnHelmDefinition,
		RootCA:           l.state.PKI.Server.PEM,
		SignToken:        l.guard.SignLegacyToken,
		IsTokenPermanent: l.guard.Issuer.HasPermanentKey,
		Certificates:     l.guard.Signers(),
		// Upstream's default: pods that ended are kept for their logs.
		TerminatedPodGCThreshold: 12500,
		NodeLifecycle:            cfg.NodeLoss.Lifecycle(),
		NodeIPAM:                 nodeipam.Config{ClusterCIDRs: cfg.ClusterCIDRs, MaskSize4: clusterinfo.PodCIDRMaskSizeIPv4, MaskSize6: clusterinfo.PodCIDRMaskSizeIPv6},
		ServiceCIDRs:             cfg.ServiceCIDRs,
		ReservedPorts:            cfg.ReservedPorts(),
		LoadBalancer:             cfg.LoadBalancer(),
		ClusterDNS:               cfg.DNSAddresses(),
		Names:                    dnsnames.Options{ClusterDomain: cfg.ClusterDomain, AwaitConfigMaps: l.awaitConfigMaps, Warnings: &l.nameWarnings},
		ClusterInfo:              clusterinfocontroller.Config{Info: l.clusterInfo, Changed: l.infoChanged, ServiceCIDRs: l.informers.ServiceCIDRs().Informer()},
		DiscoveryChanged:         l.aggregator.DiscoveryChanged(),
		IsAggregated:             l.aggregator.Serves,
		Aggregation:              l.aggregation(),
		NodeApproval: csrapproving.Config{
			// A node must not get a server's name or address, because it could impersonate the server.
			ServerNames: l.serverNames, IsServer: l.state.Store.IsServer, ServiceCIDRs: cfg.ServiceCIDRs, ClusterCIDRs: cfg.ClusterCIDRs, NodeAt: l.tunnels.NodeAt,
		},
		NodeKeys: l.guard.NodeKeys.Informer,
		IsServer: l.state.Store.IsServer,
		Parts:    l.enabledParts(),
		Upgrade: upgradecontroller.Config{
			Cluster:  upgrader.Cluster{Self: cfg.NodeName, Local: l.upgrades, State: l.state, Tunnels: l.tunnels, SaveBackup: l.backup.Save},
			Archives: upgrade.Archives(cfg.DataDir), ReleasesURL: release.URL,
		},
		LeaseCandidates: cfg.API.RuntimeConfig.LeaseCandidates(),
		APIServer: kubernetesservice.Config{
			Addresses: l.state.Endpoints, NodeName: l.state.ServerAt, Changed: l.endpointsChanged,
			Port: int32(cfg.HTTPSPort), ServiceIP: cfg.APIServiceIPs()[0],
		},
	})
	return err
}

func (l *leader) runControllers(ctx context.Context) error {
	defer l.usage.Close()
	defer l.routeWarnings.Clear()
	defer l.nameWarnings.Clear()
	return reconcile.Run(ctx, reconcile.Config{
		Logger: slog.Default(), Metrics: l.controllerMetrics, StartInformers: l.startInformers,
		AwaitObject: l.awaitObject,
	}, l.controllers)
}

func (l *leader) awaitObject(ctx context.Context, r schema.GroupResource) error {
	return registry.AwaitObject(ctx, l.state.Store, r)
}

func (l *leader) awaitConfigMaps(ctx context.Context, namespace string, names ...string) error {
	return registry.AwaitNamed(ctx, l.state.Store, schema.GroupResource{Resource: "configmaps"}, namespace, names)
}

// startInformers returns when controllers may begin: their informers run, and the authorizer knows their roles.
func (l *leader) startInformers(ctx context.Context) {
	l.informers.start()
	closes(ctx, l.rolesKnown)
}

// runDefinitionControllers establishes and finalizes custom resource definitions until ctx ends.
func (l *leader) runDefinitionControllers(ctx context.Context) error {
	return reconcile.Run(ctx, reconcile.Config{Logger: slog.Default(), Metrics: l.controllerMetrics}, l.crds.Controllers(l.admin.CoreV1().RESTClient()))
}

// aggregation returns what the leader needs to maintain APIServices.
func (l *leader) aggregation() *controllers.Aggregation {
	p := l.state.PKI
	return &controllers.Aggregation{
		APIServices: l.apiServices, Check: l.aggregator.Check,
		Local: apiserviceregistration.Config{Label: apiregistration.ManagedLabel, Wanted: l.localAPIServices, Changed: l.api.ResourcesChanged()},
		Trust: clusterauthenticationtrust.Config{ClientCA: p.Client.PEM, FrontProxyCA: p.FrontProxy.PEM, FrontProxyName: pki.FrontProxyClient().CommonName},
	}
}

// localAPIServices returns the APIServices for what the API server serves itself.
func (l *leader) localAPIServices(ctx context.Context) ([]*apiregistrationv1.APIService, error) {
	// Without this, each start would delete the APIServices of custom resources, and create them again.
	if err := l.crds.Sync(ctx); err != nil {
		return nil, err
	}
	var all []*apiregistrationv1.APIService
	for _, gv := range l.api.GroupVersions() {
		if s := apiregistration.Local(gv); s != nil {
			all = append(all, s)
		}
	}
	return all, nil
}

// serverNames returns the names and addresses of all servers.
func (l *leader) serverNames(ctx context.Context) (pki.Names, error) {
	names, err := l.guard.Rotation.ServerNames(ctx, l.state.Store.IsServer)
	for _, server := range l.state.Store.Reachable() { // servers of earlier versions publish nothing but their address
		if at, err := netip.ParseAddrPort(server); err == nil {
			names.IPs = append(names.IPs, at.Addr())
		}
	}
	return names, err
}
