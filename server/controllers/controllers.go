// Package controllers assembles the cluster's controllers. Packages of controllers that also exist
// upstream have the names that kube-controller-manager uses.
//
//	list, err := controllers.All(deps)
//	err = reconcile.Run(ctx, reconcile.Config{StartInformers: deps.Informers.Start}, list)
package controllers

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/clock"

	"skiff/internal/kube/identity"
	"skiff/internal/kube/informers"
	"skiff/internal/kube/scrape"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/server/backup/volumerepo"
	"skiff/server/controllers/apiserviceavailability"
	"skiff/server/controllers/apiserviceregistration"
	"skiff/server/controllers/clusterauthenticationtrust"
	"skiff/server/controllers/clusterinfopublisher"
	"skiff/server/controllers/clusterroleaggregation"
	"skiff/server/controllers/clustertrustbundlepublisher"
	"skiff/server/controllers/cronjob"
	"skiff/server/controllers/csrapproving"
	"skiff/server/controllers/csrsigning"
	"skiff/server/controllers/daemonset"
	"skiff/server/controllers/definitions"
	"skiff/server/controllers/dependencies"
	"skiff/server/controllers/deployment"
	"skiff/server/controllers/disruption"
	"skiff/server/controllers/dnsnames"
	"skiff/server/controllers/endpoints"
	"skiff/server/controllers/endpointslice"
	"skiff/server/controllers/endpointslicemirroring"
	"skiff/server/controllers/ephemeralvolume"
	"skiff/server/controllers/flowschema"
	"skiff/server/controllers/garbagecollector"
	"skiff/server/controllers/helm"
	"skiff/server/controllers/ingress"
	"skiff/server/controllers/job"
	"skiff/server/controllers/kubedns"
	"skiff/server/controllers/kubernetesservice"
	"skiff/server/controllers/loadbalancer"
	"skiff/server/controllers/namespace"
	"skiff/server/controllers/nodeipam"
	"skiff/server/controllers/nodelifecycle"
	"skiff/server/controllers/noderole"
	"skiff/server/controllers/persistentvolumeexpander"
	"skiff/server/controllers/podgc"
	"skiff/server/controllers/pvcprotection"
	"skiff/server/controllers/pvprotection"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/apiservices"
	"skiff/server/controllers/reconcile/events"
	"skiff/server/controllers/replicaset"
	"skiff/server/controllers/resourcequota"
	"skiff/server/controllers/rootcacertpublisher"
	"skiff/server/controllers/runtimeclass"
	"skiff/server/controllers/serviceaccount"
	"skiff/server/controllers/statefulset"
	"skiff/server/controllers/storageversionmigrator"
	"skiff/server/controllers/tainteviction"
	"skiff/server/controllers/tokencleaner"
	"skiff/server/controllers/ttlafterfinished"
	"skiff/server/controllers/upgrade"
	"skiff/server/controllers/vacprotection"
	"skiff/server/controllers/validatingadmissionpolicystatus"
)

// Deps contains the dependencies and settings of the controllers.
type Deps struct {
	// Client, Metadata and Dynamic make each request as the user in its context; see identity.Handler.
	Client   kubernetes.Interface
	Metadata metadata.Interface
	Dynamic  dynamic.Interface
	// Informers is the process-wide factory, without resync.
	Informers informers.Factory
	// StartInformers starts the informers that controllers request from the factory while they run.
	StartInformers func(context.Context)
	// Events sends the controllers' events. The caller closes it after Run.
	Events *events.Broadcaster
	Clock  clock.WithDelayedExecution
	Logger *slog.Logger
	// RootCA returns the PEM bundle that pods use to verify the API server.
	RootCA func() []byte
	// SignToken signs service account tokens that are stored in Secrets.
	SignToken func(*corev1.ServiceAccount, *corev1.Secret) (string, error)
	// IsTokenPermanent reports whether such a token was signed with a key that never expires.
	IsTokenPermanent func(token string) bool

	// OnlyOwn leaves out the controllers whose work a kube-controller-manager does.
	OnlyOwn bool

	// CustomResources tells the garbage collector which of them it need not watch. It may be nil.
	CustomResources garbagecollector.Usage
	// AwaitObject does the same for built-in resources; see reconcile.Config. It may be nil.
	AwaitObject func(context.Context, schema.GroupResource) error
	// Definitions tells which custom resources are served. OptionalAPIs are those of definitions.APIs to install.
	Definitions  informers.Definitions
	OptionalAPIs []string
	// StandardDefinitions are installed as well.
	StandardDefinitions []definitions.Standard

	// NodeIPAM configures the pod address ranges, ServiceCIDRs those of services.
	NodeIPAM     nodeipam.Config
	ServiceCIDRs []netip.Prefix
	// ReservedPorts contains host ports that services cannot use.
	ReservedPorts []corev1.ContainerPort
	// LoadBalancer configures the addresses of services of that type.
	LoadBalancer loadbalancer.Config
	// Ingress configures the built-in ingress proxy.
	Ingress        ingress.Options
	DisableIngress bool
	RouteWarnings  *ingress.Warnings
	// Helm and HasOwnHelmDefinition are those of helm.Config.
	Helm                 helm.Helm
	HasOwnHelmDefinition func(context.Context) bool
	// ClusterDNS contains the addresses of the service kube-dns, at most one per IP family. It is
	// empty if Skiff does not manage the cluster's DNS.
	ClusterDNS []netip.Addr
	// Names configures the names in the LAN, and the settings of DNS.
	Names dnsnames.Options
	// NodeLifecycle configures the grace periods for nodes that stopped reporting.
	NodeLifecycle nodelifecycle.Config
	// TerminatedPodGCThreshold is the number of terminated pods to keep, 0 for no limit. Upstream's
	// default is 12,500.
	TerminatedPodGCThreshold int
	// Certificates configures the signing of certificate requests.
	Certificates csrsigning.Config
	// ClusterInfo configures the settings that are published to nodes.
	ClusterInfo clusterinfopublisher.Config
	// NodeApproval configures the names and addresses that no node may use.
	NodeApproval csrapproving.Config
	// NodeKeys is the informer of the nodes' recorded keys, which csrapproving.Keyring uses.
	NodeKeys cache.SharedIndexInformer
	// IsServer reports whether the node runs one of the cluster's servers.
	IsServer func(node string) bool
	// Parts are those whose metrics a service can ask for.
	Parts []*scrape.Part
	// LocalVolumes sends requests for volumes of the built-in storage class to nodes. It is nil if the class
	// is disabled.
	LocalVolumes volumeapi.Nodes
	// Repositories has the copies of their data, and may be nil. VolumeSnapshots serves that API with them.
	Repositories    *volumerepo.Service
	VolumeSnapshots bool
	// Upgrade configures upgrades of the cluster.
	Upgrade upgrade.Config
	// LeaseCandidates is set if the API serves them, which turns on coordinated leader election.
	LeaseCandidates bool
	// APIServer configures the endpoints of the service default/kubernetes.
	APIServer kubernetesservice.Config
	// DiscoveryChanged, if not nil, receives a value when an aggregated API server has other resources.
	DiscoveryChanged <-chan struct{}
	// IsAggregated, if not nil, reports whether such a server serves a group version.
	IsAggregated func(schema.GroupVersion) bool
	// Aggregation is nil if the API server ignores APIServices.
	Aggregation *Aggregation
}

// Aggregation contains the dependencies of the controllers for aggregated API servers.
type Aggregation struct {
	APIServices *apiservices.Client
	Local       apiserviceregistration.Config
	Check       apiserviceavailability.Check
	Trust       clusterauthenticationtrust.Config
}

// table has all controllers in start order, each with the user that it acts as. That is upstream's for the same work,
// because policies and webhooks know these names. The roles are in server/auth/authz/bootstrap.
var table = []struct {
	user  *identity.User
	build func(*builder)
}{
	// Prerequisites of namespaces, nodes and pods.
	{identity.APIServer, func(b *builder) { b.add(kubernetesservice.New(b.Client, b.Informers, b.APIServer)) }},
	{identity.Account("skiff-cluster-info-publisher"), func(b *builder) { b.add(clusterinfopublisher.New(b.Client, b.ClusterInfo)) }},
	{identity.Account("skiff-dns-controller"), func(b *builder) { b.add(kubedns.New(b.Client, b.Informers, b.ClusterDNS)) }},
	{identity.Account("service-cidrs-controller"), (*builder).serviceCIDRs},
	{identity.Account("service-account-controller"), func(b *builder) { b.add(serviceaccount.New(b.Client, b.Informers)) }},
	{identity.ControllerManager, (*builder).tokens},
	{identity.Account("root-ca-cert-publisher"), func(b *builder) { b.add(rootcacertpublisher.New(b.Client, b.Informers, b.RootCA)) }},
	{identity.Account("resourcequota-controller"), func(b *builder) { b.add(resourcequota.New(b.Client, b.Metadata, b.Informers, b.Clock)) }},
	{identity.Account("validatingadmissionpolicy-status-controller"), func(b *builder) { b.add(validatingadmissionpolicystatus.New(b.Client, b.Informers, b.Clock)) }},
	{identity.Account("kube-apiserver-serving-clustertrustbundle-publisher"), func(b *builder) { b.add(clustertrustbundlepublisher.New(b.Client, b.RootCA)) }},
	{identity.Account("clusterrole-aggregation-controller"), func(b *builder) { b.add(clusterroleaggregation.New(b.Client, b.Informers)) }},
	{identity.Account("certificate-controller"), func(b *builder) { b.add(csrsigning.New(b.Client, b.Informers, b.Clock, b.Certificates)) }},
	{identity.Account("skiff-node-approver"), func(b *builder) { b.add(csrapproving.New(b.Client, b.Informers, b.Clock, b.NodeApproval)) }},
	{identity.Account("skiff-node-approver"), func(b *builder) { b.add(csrapproving.NewKeyController(b.Client, b.Informers, b.NodeKeys, b.Clock)) }},
	{identity.Account("token-cleaner"), func(b *builder) { b.add(tokencleaner.New(b.Client, b.Clock)) }},
	{identity.Account("node-controller"), func(b *builder) { b.try(nodeipam.New(b.Client, b.Informers, b.events("cidrAllocator"), b.NodeIPAM)) }},

	// Workloads.
	{identity.Account("deployment-controller"), func(b *builder) {
		b.try(deployment.New(b.Client, b.Informers, b.events("deployment-controller"), b.Clock))
	}},
	{identity.Account("replicaset-controller"), func(b *builder) {
		b.try(replicaset.New(b.Client, b.Informers, b.events("replicaset-controller"), b.Clock))
	}},
	{identity.Account("replication-controller"), func(b *builder) {
		b.try(replicaset.NewReplicationController(b.Client, b.Informers, b.events("replication-controller"), b.Clock))
	}},
	{identity.Account("statefulset-controller"), func(b *builder) {
		b.try(statefulset.New(b.Client, b.Informers, b.events("statefulset-controller"), b.Clock))
	}},
	{identity.Account("daemon-set-controller"), func(b *builder) {
		b.try(daemonset.New(b.Client, b.Informers, b.events("daemonset-controller"), b.Clock))
	}},
	{identity.Account("job-controller"), func(b *builder) { b.try(job.New(b.Client, b.Informers, b.events("job-controller"), b.Clock)) }},
	{identity.Account("cronjob-controller"), func(b *builder) { b.add(cronjob.New(b.Client, b.Informers, b.events("cronjob-controller"), b.Clock)) }},
	{identity.Account("ttl-after-finished-controller"), func(b *builder) { b.add(ttlafterfinished.New(b.Client, b.Informers, b.Clock)) }},
	{identity.Account("skiff-dependency-controller"), func(b *builder) { b.try(dependencies.New(b.Client, b.Informers)) }},
	{identity.Account("horizontal-pod-autoscaler"), (*builder).autoscaler},
	{identity.Account("disruption-controller"), func(b *builder) { b.add(disruption.New(b.Client, b.Informers, b.events("controllermanager"), b.Clock)) }},

	// Nodes.
	{identity.Account("node-controller"), func(b *builder) {
		b.try(nodelifecycle.New(b.Client, b.Informers, b.events("node-controller"), b.Clock, b.NodeLifecycle))
	}},
	{identity.Account("node-controller"), func(b *builder) {
		b.try(tainteviction.New(b.Client, b.Informers, b.events("taint-eviction-controller"), b.Clock))
	}},
	{identity.Account("skiff-node-labeler"), func(b *builder) {
		b.add(noderole.New(b.Client, b.Informers, b.IsServer), runtimeclass.New(b.Client, b.Informers))
	}},
	{identity.Account("pod-garbage-collector"), func(b *builder) { b.try(podgc.New(b.Client, b.Informers, b.Clock, b.TerminatedPodGCThreshold)) }},

	// Volumes and devices.
	{identity.Account("persistent-volume-binder"), (*builder).volumeBinder},
	{identity.Account("pvc-protection-controller"), func(b *builder) { b.try(pvcprotection.New(b.Client, b.Informers, b.Clock)) }},
	{identity.Account("pv-protection-controller"), func(b *builder) { b.add(pvprotection.New(b.Client, b.Informers)) }},
	{identity.Account("volumeattributesclass-protection-controller"), func(b *builder) { b.add(vacprotection.New(b.Client, b.Informers)) }},
	{identity.Account("ephemeral-volume-controller"), func(b *builder) { b.add(ephemeralvolume.New(b.Client, b.Informers, b.events("ephemeral_volume"))) }},
	{identity.Account("expand-controller"), func(b *builder) { b.add(persistentvolumeexpander.New(b.Informers, b.events("volume_expand"))) }},
	{identity.Account("attachdetach-controller"), (*builder).attachDetach},
	{identity.Account("skiff-local-volume-controller"), (*builder).localVolumes},
	{identity.Account(volumedata.Mover), (*builder).volumeData},
	{identity.Account("resource-claim-controller"), (*builder).resourceClaims},
	{identity.Account("device-taint-eviction-controller"), (*builder).deviceTaints},

	// Services.
	{identity.Account("endpointslice-controller"), func(b *builder) {
		b.add(endpointslice.New(b.Client, b.Informers, b.events("endpoint-slice-controller"), b.Logger, b.IsServer, b.Parts))
	}},
	{identity.Account("endpointslicemirroring-controller"), func(b *builder) { b.add(endpointslicemirroring.New(b.Client, b.Informers)) }},
	{identity.Account("endpoint-controller"), func(b *builder) {
		b.add(endpoints.New(b.Client, b.Informers, b.events("endpoint-controller"), b.IsServer, b.Parts))
	}},
	{identity.Account("service-controller"), (*builder).serviceAddresses},
	{identity.Account("skiff-dns-controller"), (*builder).dnsNames},
	{identity.Account("skiff-ingress-controller"), (*builder).ingress},

	// The API and the cluster itself.
	{identity.APIServer, func(b *builder) { b.add(flowschema.New(b.Client, b.Informers, b.Clock)...) }},
	{identity.APIServer, (*builder).aggregation},
	{identity.Account("leader-election-controller"), (*builder).leaderElection},
	{identity.Account("storage-version-migrator-controller"), func(b *builder) { b.add(storageversionmigrator.New(b.Client, b.Metadata)) }},
	{identity.DefinitionsInstaller, func(b *builder) { b.add(definitions.New(b.Dynamic, b.Metadata, b.StandardDefinitions, b.OptionalAPIs)) }},
	{identity.Account("skiff-helm-controller"), (*builder).charts},
	{identity.Account("skiff-upgrade-controller"), (*builder).upgrades},

	// Deletion.
	{identity.Account("namespace-controller"), func(b *builder) { b.add(namespace.New(b.Client, b.Metadata, b.Informers, b.Clock)) }},
	{identity.Account("generic-garbage-collector"), (*builder).garbageCollector},
}

// All returns the controllers in start order.
func All(d Deps) ([]reconcile.Controller, error) {
	b := &builder{Deps: d}
	for _, row := range table {
		if !d.OnlyOwn || isOwn(row.user) {
			b.user = row.user
			row.build(b)
		}
	}
	// This one comes last, because it creates the accounts of the others.
	b.user = identity.ControllerManager
	b.controllerAccounts()
	return b.list, b.err
}

// isOwn reports whether a kube-controller-manager cannot replace the controllers of a user: they are Skiff's, upstream has them in
// the API server or a cloud's controller manager, or they need the keys of the CAs.
func isOwn(u *identity.User) bool {
	name := u.Name[strings.LastIndex(u.Name, ":")+1:]
	return u == identity.APIServer || strings.HasPrefix(name, "skiff-") ||
		slices.Contains([]string{"service-cidrs-controller", "leader-election-controller", "service-controller", "certificate-controller"}, name)
}
