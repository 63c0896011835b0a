package controllers

import (
	"errors"
	"slices"

	accounts "k8s.io/apiserver/pkg/authentication/serviceaccount"
	"k8s.io/client-go/tools/record"

	"skiff/internal/kube/grant"
	"skiff/internal/kube/identity"
	"skiff/proxy/service"
	"skiff/server/controllers/apiserviceavailability"
	"skiff/server/controllers/apiserviceregistration"
	"skiff/server/controllers/clusterauthenticationtrust"
	"skiff/server/controllers/dnsnames"
	"skiff/server/controllers/garbagecollector"
	"skiff/server/controllers/helm"
	"skiff/server/controllers/ingress"
	"skiff/server/controllers/leaderelection"
	"skiff/server/controllers/loadbalancer"
	"skiff/server/controllers/localvolume"
	"skiff/server/controllers/persistentvolumeattachdetach"
	"skiff/server/controllers/persistentvolumebinder"
	"skiff/server/controllers/podautoscaler"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/serviceaccount"
	"skiff/server/controllers/serviceaccounttoken"
	"skiff/server/controllers/serviceaddresswarning"
	"skiff/server/controllers/servicecidr"
	"skiff/server/controllers/upgrade"
	"skiff/server/controllers/volumebackup"
	"skiff/server/controllers/volumesnapshot"
)

// builder collects the controllers of the table.
type builder struct {
	Deps
	// user is that of the current row.
	user *identity.User
	list []reconcile.Controller
	err  error
	// setServed tells the controller of names what the ingress proxy serves.
	setServed func(grant.Served)
}

func (b *builder) add(list ...reconcile.Controller) {
	for _, c := range list {
		c.User = b.user
		b.list = append(b.list, c)
	}
}

// try is add for constructors that can fail.
func (b *builder) try(c reconcile.Controller, err error) {
	b.add(c)
	b.err = errors.Join(b.err, err)
}

// events returns a recorder with the name of upstream's component as the source of events.
func (b *builder) events(component string) record.EventRecorder {
	return b.Events.NewRecorderAs(b.user, component)
}

// controllerAccounts adds the controller that creates the service accounts of the others.
func (b *builder) controllerAccounts() {
	users := []*identity.User{persistentvolumeattachdetach.Attacher}
	for _, c := range b.list {
		users = append(users, c.User)
	}
	var names []string
	for _, u := range users {
		if _, name, err := accounts.SplitUsername(u.Name); err == nil && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	b.add(serviceaccount.NewForControllers(b.Client, b.Informers, names))
}

func (b *builder) serviceCIDRs() {
	b.add(servicecidr.New(b.Client, b.Informers, b.events("service-cidrs-controller"), b.Clock, b.ServiceCIDRs, b.NodeIPAM.ClusterCIDRs, b.LoadBalancer.Pools.Overlaps))
}

func (b *builder) tokens() {
	b.add(serviceaccounttoken.New(b.Client, b.Informers, serviceaccounttoken.Config{Sign: b.SignToken, IsPermanent: b.IsTokenPermanent, CA: b.RootCA}))
}

func (b *builder) autoscaler() {
	b.add(podautoscaler.New(b.Client, b.Informers, b.events("horizontal-pod-autoscaler"), b.Clock, podautoscaler.NewConfig(b.Client)))
}

func (b *builder) volumeBinder() {
	builtIn := ""
	if b.LocalVolumes != nil {
		builtIn = localvolume.Provisioner
	}
	b.try(persistentvolumebinder.New(b.Client, b.Informers, b.events("persistentvolume-controller"), b.Clock, builtIn))
}

func (b *builder) attachDetach() {
	b.try(persistentvolumeattachdetach.New(b.Client, b.Informers, b.events("attachdetach-controller"), b.Clock, b.StartInformers))
}

func (b *builder) localVolumes() {
	if b.LocalVolumes != nil {
		var data localvolume.Data
		if b.Repositories != nil {
			data = localvolume.Data{Nodes: b.Repositories.Nodes, Populate: b.snapshotConfig().Populate}
		}
		b.add(localvolume.NewClasses(b.Client, b.Informers))
		b.add(localvolume.New(b.Client, b.Informers, b.events(localvolume.Provisioner), b.LocalVolumes, data)...)
	}
}

func (b *builder) snapshotConfig() volumesnapshot.Config {
	return volumesnapshot.Config{Client: b.Client, Dynamic: b.Dynamic, Definitions: b.Definitions, Informers: b.Informers, Repositories: b.Repositories}
}

func (b *builder) volumeData() {
	if b.Repositories == nil {
		return
	}
	b.add(volumebackup.New(b.Client, b.Informers, b.events(localvolume.Provisioner), b.Repositories)...)
	if b.VolumeSnapshots {
		b.add(volumesnapshot.New(b.snapshotConfig())...)
	}
}

func (b *builder) serviceAddresses() {
	b.add(serviceaddresswarning.New(b.Informers, b.events("service-controller"), serviceaddresswarning.Config{
		ServiceCIDRs: b.ServiceCIDRs, ClusterCIDRs: b.NodeIPAM.ClusterCIDRs, ReservedPorts: b.ReservedPorts,
	}))
	b.add(loadbalancer.New(b.Client, b.Informers, b.events("service-controller"), b.Clock, b.LoadBalancer, service.Ranges{
		ServiceCIDRs: b.ServiceCIDRs, PodCIDRs: b.NodeIPAM.ClusterCIDRs, Ports: b.ReservedPorts,
	}))
}

func (b *builder) dnsNames() {
	c, setServed := dnsnames.New(dnsnames.Config{
		Options: b.Names, ClusterDNS: b.ClusterDNS, IsServer: b.IsServer, Client: b.Client, Informers: b.Informers, Events: b.events("dns-controller"),
	})
	b.add(c)
	b.setServed = setServed
}

func (b *builder) ingress() {
	b.add(ingress.New(ingress.Config{
		OnServed: b.setServed,

		Options: b.Ingress, Warnings: b.RouteWarnings, Disabled: b.DisableIngress, LoadBalancers: b.LoadBalancer.HasPools(), ReservedPorts: b.ReservedPorts, IsServer: b.IsServer,
		ClusterRanges: slices.Concat(b.ServiceCIDRs, b.NodeIPAM.ClusterCIDRs), InPool: b.LoadBalancer.Pools.Contains,
		Client: b.Client, Dynamic: b.Dynamic, Definitions: b.Definitions, Informers: b.Informers, Events: b.events("ingress-controller"), Clock: b.Clock,
	})...)
}

func (b *builder) charts() {
	b.add(helm.New(helm.Config{
		Helm: b.Helm, HasOwnDefinition: b.HasOwnHelmDefinition,
		Client: b.Client, Dynamic: b.Dynamic, Metadata: b.Metadata, Definitions: b.Definitions, Events: b.events("helm-controller"),
	}))
}

func (b *builder) upgrades() {
	b.add(upgrade.New(b.Upgrade, b.Dynamic, b.Definitions, b.Informers, b.Clock))
}

func (b *builder) leaderElection() {
	if b.LeaseCandidates {
		b.add(leaderelection.New(b.Client, b.Informers, b.Clock))
	}
}

func (b *builder) aggregation() {
	if a := b.Aggregation; a != nil {
		b.add(
			apiserviceregistration.New(a.APIServices, a.Local),
			apiserviceavailability.New(a.APIServices, b.Informers, b.Clock, a.Check),
			clusterauthenticationtrust.New(b.Client, a.Trust),
		)
	}
}

func (b *builder) garbageCollector() {
	b.add(garbagecollector.New(garbagecollector.Config{
		Discovery: b.Client.Discovery(), Metadata: b.Metadata, Shared: sharedInformers(b.Informers), Usage: b.CustomResources, AwaitObject: b.AwaitObject,
		DiscoveryChanged: b.DiscoveryChanged, Aggregated: b.IsAggregated, Events: b.events("garbage-collector-controller"), Clock: b.Clock, Logger: b.Logger,
	}))
}
