// Package controllers assembles the cluster's controllers. Packages of controllers that also exist
// upstream have the names that kube-controller-manager uses.
//
//	list, err := controllers.All(deps)
//	err = reconcile.Run(ctx, reconcile.Config{StartInformers: deps.Informers.Start}, list)
package controllers

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"skiff/internal/informers"
	"skiff/internal/volumeapi"
	"skiff/proxy/service"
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
	"skiff/server/controllers/deployment"
	"skiff/server/controllers/disruption"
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
	"skiff/server/controllers/leaderelection"
	"skiff/server/controllers/loadbalancer"
	"skiff/server/controllers/localvolume"
	"skiff/server/controllers/namespace"
	"skiff/server/controllers/nodeipam"
	"skiff/server/controllers/nodelifecycle"
	"skiff/server/controllers/noderole"
	"skiff/server/controllers/persistentvolumeattachdetach"
	"skiff/server/controllers/persistentvolumebinder"
	"skiff/server/controllers/persistentvolumeexpander"
	"skiff/server/controllers/podautoscaler"
	"skiff/server/controllers/podgc"
	"skiff/server/controllers/pvcprotection"
	"skiff/server/controllers/pvprotection"
	"skiff/server/controllers/replicaset"
	"skiff/server/controllers/resourcequota"
	"skiff/server/controllers/rootcacertpublisher"
	"skiff/server/controllers/runtimeclass"
	"skiff/server/controllers/serviceaccount"
	"skiff/server/controllers/serviceaccounttoken"
	"skiff/server/controllers/serviceaddresswarning"
	"skiff/server/controllers/servicecidr"
	"skiff/server/controllers/statefulset"
	"skiff/server/controllers/storageversionmigrator"
	"skiff/server/controllers/tainteviction"
	"skiff/server/controllers/tokencleaner"
	"skiff/server/controllers/ttlafterfinished"
	"skiff/server/controllers/upgrade"
	"skiff/server/controllers/vacprotection"
	"skiff/server/controllers/validatingadmissionpolicystatus"
	"skiff/server/reconcile"
	"skiff/server/reconcile/apiservices"
	"skiff/server/reconcile/events"
)

// Deps contains the dependencies and settings of the controllers.
type Deps struct {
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

	// CustomResources tells the garbage collector which of them it need not watch. It may be nil.
	CustomResources garbagecollector.Usage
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
	// Helm and HasOwnHelmDefinition are those of helm.Config.
	Helm                 helm.Helm
	HasOwnHelmDefinition func(context.Context) bool
	// ClusterDNS contains the addresses of the service kube-dns, at most one per IP family. It is
	// empty if Skiff does not manage the cluster's DNS.
	ClusterDNS []netip.Addr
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
	// LocalVolumes sends requests for volumes of the built-in storage class to nodes. It is nil if the class
	// is disabled.
	LocalVolumes volumeapi.Nodes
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

// All returns the controllers in start order.
func All(d Deps) ([]reconcile.Controller, error) {
	var errs []error
	must := func(c reconcile.Controller, err error) reconcile.Controller {
		errs = append(errs, err)
		return c
	}
	// ev returns a recorder that reports an upstream controller as the event source.
	ev := func(component string) record.EventRecorder { return d.Events.NewRecorder(component) }
	devices, web := newDeviceControllers(d), d.ingressControllers()
	upgrades := upgrade.New(d.Upgrade, d.Dynamic, d.Definitions, d.Informers, d.Clock)
	charts := helm.New(helm.Config{
		Helm: d.Helm, HasOwnDefinition: d.HasOwnHelmDefinition,
		Client: d.Client, Dynamic: d.Dynamic, Metadata: d.Metadata, Definitions: d.Definitions, Events: ev("helm-controller"),
	})
	list := []reconcile.Controller{
		// Prerequisites of namespaces, nodes and pods.
		kubernetesservice.New(d.Client, d.Informers, d.APIServer),
		clusterinfopublisher.New(d.Client, d.ClusterInfo),
		kubedns.New(d.Client, d.Informers, d.ClusterDNS),
		servicecidr.New(d.Client, d.Informers, ev("service-cidrs-controller"), d.Clock, d.ServiceCIDRs, d.NodeIPAM.ClusterCIDRs, d.LoadBalancer.Pools.Overlaps),
		serviceaccount.New(d.Client, d.Informers),
		serviceaccounttoken.New(d.Client, d.Informers, serviceaccounttoken.Config{Sign: d.SignToken, IsPermanent: d.IsTokenPermanent, CA: d.RootCA}),
		rootcacertpublisher.New(d.Client, d.Informers, d.RootCA),
		resourcequota.New(d.Client, d.Metadata, d.Informers, d.Clock),
		validatingadmissionpolicystatus.New(d.Client, d.Informers, d.Clock),
		clustertrustbundlepublisher.New(d.Client, d.RootCA),
		clusterroleaggregation.New(d.Client, d.Informers),
		csrsigning.New(d.Client, d.Informers, d.Clock, d.Certificates),
		csrapproving.New(d.Client, d.Informers, d.Clock, d.NodeApproval),
		csrapproving.NewKeyController(d.Client, d.Informers, d.NodeKeys, d.Clock),
		tokencleaner.New(d.Client, d.Clock),
		must(nodeipam.New(d.Client, d.Informers, ev("cidrAllocator"), d.NodeIPAM)),

		// Workloads.
		must(deployment.New(d.Client, d.Informers, ev("deployment-controller"), d.Clock)),
		must(replicaset.New(d.Client, d.Informers, ev("replicaset-controller"), d.Clock)),
		must(replicaset.NewReplicationController(d.Client, d.Informers, ev("replication-controller"), d.Clock)),
		must(statefulset.New(d.Client, d.Informers, ev("statefulset-controller"), d.Clock)),
		must(daemonset.New(d.Client, d.Informers, ev("daemonset-controller"), d.Clock)),
		must(job.New(d.Client, d.Informers, ev("job-controller"), d.Clock)),
		cronjob.New(d.Client, d.Informers, ev("cronjob-controller"), d.Clock),
		ttlafterfinished.New(d.Client, d.Informers, d.Clock),

		podautoscaler.New(d.Client, d.Informers, ev("horizontal-pod-autoscaler"), d.Clock, podautoscaler.NewConfig(d.Client)),
		disruption.New(d.Client, d.Informers, ev("controllermanager"), d.Clock),

		// Nodes.
		must(nodelifecycle.New(d.Client, d.Informers, ev("node-controller"), d.Clock, d.NodeLifecycle)),
		noderole.New(d.Client, d.Informers, d.IsServer),
		runtimeclass.New(d.Client, d.Informers),
		must(tainteviction.New(d.Client, d.Informers, ev("taint-eviction-controller"), d.Clock)),
		must(podgc.New(d.Client, d.Informers, d.Clock, d.TerminatedPodGCThreshold)),

		// Volumes.
		must(persistentvolumebinder.New(d.Client, d.Informers, ev("persistentvolume-controller"), d.Clock, d.builtInProvisioner())),
		must(pvcprotection.New(d.Client, d.Informers, d.Clock)),
		pvprotection.New(d.Client, d.Informers),
		vacprotection.New(d.Client, d.Informers),
		ephemeralvolume.New(d.Client, d.Informers, ev("ephemeral_volume")),
		persistentvolumeexpander.New(d.Informers, ev("volume_expand")),
		must(persistentvolumeattachdetach.New(d.Client, d.Informers, ev("attachdetach-controller"), d.Clock, d.StartInformers)),

		// Dynamic resource allocation.
		devices.placeholder(d.Informers),

		// Services.
		endpointslice.New(d.Client, d.Informers, ev("endpoint-slice-controller"), d.Logger, d.IsServer),
		endpointslicemirroring.New(d.Client, d.Informers),
		endpoints.New(d.Client, d.Informers, ev("endpoint-controller"), d.IsServer),
		serviceaddresswarning.New(d.Informers, ev("service-controller"), serviceaddresswarning.Config{
			ServiceCIDRs: d.ServiceCIDRs, ClusterCIDRs: d.NodeIPAM.ClusterCIDRs, ReservedPorts: d.ReservedPorts,
		}),
		loadbalancer.New(d.Client, d.Informers, ev("service-controller"), d.Clock, d.LoadBalancer, service.Ranges{
			ServiceCIDRs: d.ServiceCIDRs, PodCIDRs: d.NodeIPAM.ClusterCIDRs, Ports: d.ReservedPorts,
		}),

		definitions.New(d.Dynamic, d.Metadata, d.StandardDefinitions, d.OptionalAPIs),
		charts.Placeholder(),
		storageversionmigrator.New(d.Client, d.Metadata),
		upgrades.Placeholder(),

		// Deletion.
		namespace.New(d.Client, d.Metadata, d.Informers, d.Clock),
		garbagecollector.New(garbagecollector.Config{
			Discovery: d.Client.Discovery(), Metadata: d.Metadata, Shared: sharedInformers(d.Informers), Usage: d.CustomResources,
			DiscoveryChanged: d.DiscoveryChanged, Aggregated: d.IsAggregated,
			Seen:   func(r schema.GroupResource) { devices.seen(r); web.Seen(r); upgrades.Seen(r); charts.Seen(r) },
			Events: ev("garbage-collector-controller"), Clock: d.Clock, Logger: d.Logger,
		}),
	}
	list = append(list, web.List()...)
	list = append(list, flowschema.New(d.Client, d.Informers, d.Clock)...)
	if a := d.Aggregation; a != nil {
		list = append(list,
			apiserviceregistration.New(a.APIServices, a.Local),
			apiserviceavailability.New(a.APIServices, d.Informers, d.Clock, a.Check),
			clusterauthenticationtrust.New(d.Client, a.Trust),
		)
	}
	if d.LeaseCandidates {
		list = append(list, leaderelection.New(d.Client, d.Informers, d.Clock))
	}
	if d.LocalVolumes != nil {
		list = append(list, localvolume.NewClasses(d.Client, d.Informers))
		list = append(list, localvolume.New(d.Client, d.Informers, ev(localvolume.Provisioner), d.LocalVolumes)...)
	}
	return list, errors.Join(errs...)
}

func (d *Deps) ingressControllers() *ingress.Controllers {
	return ingress.New(ingress.Config{
		Options: d.Ingress, Disabled: d.DisableIngress, LoadBalancers: d.LoadBalancer.HasPools(), ReservedPorts: d.ReservedPorts, IsServer: d.IsServer,
		Client: d.Client, Dynamic: d.Dynamic, Definitions: d.Definitions, Informers: d.Informers, Events: d.Events.NewRecorder("ingress-controller"), Clock: d.Clock,
	})
}

// builtInProvisioner returns the name of the provisioner of local volumes, "" if it is disabled.
func (d *Deps) builtInProvisioner() string {
	if d.LocalVolumes == nil {
		return ""
	}
	return localvolume.Provisioner
}
