package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"golang.org/x/sync/errgroup"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/metadata"
	"k8s.io/utils/clock"

	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/identity"
	"skiff/internal/protocol/clusterinfo"
	"skiff/internal/protocol/volumeapi"
	"skiff/scheduler"
	"skiff/server/auth/authz/bootstrap"
	"skiff/server/controllers"
	clusterinfocontroller "skiff/server/controllers/clusterinfopublisher"
	"skiff/server/controllers/kubernetesservice"
	"skiff/server/controllers/nodeipam"
	"skiff/server/controllers/reconcile"
	"skiff/server/extensions/crd"
	"skiff/store"
)

// leader runs what only one server does for the whole cluster: default objects, controllers and the
// scheduler.
type leader struct{ *controlPlane }

// run does the leader's work whenever this server is the leader, until ctx ends. It calls begun
// when the cluster has its default objects.
//
// All writes use the context of store.Lead, which fences them: a controller that has not noticed
// the loss of leadership cannot change anything.
func (l leader) run(ctx context.Context, begun func()) error {
	for {
		term, err := l.state.store.Lead(ctx)
		if err != nil {
			return nil // ctx has ended or the store is closed
		}
		err = l.runTerm(term, ctx, begun)
		if errors.Is(err, errCAChanged) {
			continue
		}
		if term.Err() == nil && !isTransient(err) {
			return err
		}
		select {
		case <-term.Done():
		case <-time.After(time.Second):
			slog.Warn("cannot start the leader's work, retrying", "err", err)
		}
	}
}

// isTransient reports whether a retry may help, for example because this server has lost leadership
// or its majority and has not noticed yet.
func isTransient(err error) bool {
	return apierrors.IsServiceUnavailable(err) || apierrors.IsTimeout(err) || apierrors.IsConflict(err) || apierrors.IsTooManyRequests(err) ||
		errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrUnknownOutcome) || errors.Is(err, store.ErrFenced)
}

// runTerm does the leader's work until term ends. Informers run until server ends, because other
// components use them too.
func (l leader) runTerm(term, server context.Context, begun func()) error {
	if err := l.state.keys.EnsureKeys(term); err != nil {
		return err
	}
	if err := l.writeDefaults(term); err != nil {
		return err
	}
	begun()
	// The first goroutine that returns cancels the others.
	term, cancel := context.WithCancel(term)
	defer cancel()
	group, ctx := errgroup.WithContext(term)
	awaitRoles := l.followRoles(ctx, group)
	startInformers := func(context.Context) { l.informers.start(server); awaitRoles() }
	group.Go(func() error { return l.awaitCAChange(ctx) })
	group.Go(func() error { l.api.Registry().Reap(ctx, slog.Default()); return nil })
	group.Go(func() error { l.state.keys.Converge(ctx); return nil })
	group.Go(func() error { l.caRotation.Conclude(ctx, l.revokeStored); return nil })
	group.Go(func() error { return l.runDefinitionControllers(ctx) })
	if !l.cfg.Disabled("scheduler") {
		s, err := l.newScheduler()
		if err != nil {
			return err
		}
		l.schedulerMetrics.set(s.Collector())
		defer l.schedulerMetrics.set(nil)
		group.Go(func() error { awaitRoles(); return s.Run(ctx) })
	}
	if l.cfg.Disabled("controllers") {
		startInformers(ctx)
		return group.Wait()
	}
	usage := l.crds.NewUsage(l.state.store)
	defer usage.Close()
	list, err := l.newControllers(startInformers, usage)
	if err != nil {
		return err
	}
	group.Go(func() error {
		return reconcile.Run(ctx, reconcile.Config{Logger: slog.Default(), Metrics: l.controllerMetrics, StartInformers: startInformers}, list)
	})
	return group.Wait()
}

// writeDefaults creates the default objects of a cluster.
func (l leader) writeDefaults(ctx context.Context) error {
	clientset, err := kubernetes.NewForConfig(apiclient.AsProgram("kube-apiserver", apiclient.InProcess(l.api, l.bootstrapUser)))
	if err != nil {
		return err
	}
	if err := bootstrap.Ensure(ctx, clientset); err != nil {
		return fmt.Errorf("write the cluster's default objects: %w", err)
	}
	return l.state.token.Publish(ctx, clientset)
}

func (l leader) newControllers(startInformers func(context.Context), usage *crd.Usage) ([]reconcile.Controller, error) {
	cfg, handler := l.cfg, l.handler()
	manager := apiclient.AsProgram("kube-controller-manager", apiclient.InProcess(identity.Handler(handler), identity.ControllerManager))
	clientset, err := kubernetes.NewForConfig(manager)
	if err != nil {
		return nil, err
	}
	meta, err := metadata.NewForConfig(manager)
	if err != nil {
		return nil, err
	}
	custom, err := dynamic.NewForConfig(manager)
	if err != nil {
		return nil, err
	}
	var localVolumes volumeapi.Nodes
	if !cfg.Disabled("local-storage") {
		localVolumes = l.nodes
	}
	list, err := controllers.All(controllers.Deps{
		LocalVolumes: localVolumes, CustomResources: usage, Dynamic: custom, Definitions: l.crds, StandardDefinitions: cfg.standardDefinitions(),
		OptionalAPIs: cfg.Enable, Ingress: cfg.Ingress, DisableIngress: cfg.Disabled("ingress"),
		Client: clientset, Metadata: meta, Informers: l.informers, StartInformers: startInformers, Events: l.events, Clock: clock.RealClock{}, Logger: slog.Default(),
		Helm: l.helm(), HasOwnHelmDefinition: l.hasOwnHelmDefinition,
		RootCA:           l.state.pki.Server.PEM,
		SignToken:        l.signLegacyToken,
		IsTokenPermanent: l.issuer.HasPermanentKey,
		Certificates:     l.signers(),
		// Upstream's default: pods that ended are kept for their logs.
		TerminatedPodGCThreshold: 12500,
		NodeLifecycle:            cfg.NodeLoss.lifecycle(),
		NodeIPAM:                 nodeipam.Config{ClusterCIDRs: cfg.ClusterCIDRs, MaskSize4: clusterinfo.PodCIDRMaskSizeIPv4, MaskSize6: clusterinfo.PodCIDRMaskSizeIPv6},
		ServiceCIDRs:             cfg.ServiceCIDRs,
		ReservedPorts:            cfg.reservedPorts(),
		LoadBalancer:             cfg.loadBalancer(),
		ClusterDNS:               cfg.dnsAddresses(),
		ClusterInfo:              clusterinfocontroller.Config{Info: l.clusterInfo, Changed: l.infoChanged, ServiceCIDRs: l.informers.ServiceCIDRs().Informer()},
		DiscoveryChanged:         l.aggregator.DiscoveryChanged(),
		IsAggregated:             l.aggregator.Serves,
		Aggregation:              l.aggregation(),
		NodeApproval:             l.nodeApproval(),
		NodeKeys:                 l.nodeKeys.Informer,
		IsServer:                 l.state.store.IsServer,
		Upgrade:                  l.upgrades(),
		LeaseCandidates:          cfg.API.RuntimeConfig.LeaseCandidates(),
		APIServer: kubernetesservice.Config{
			Addresses: l.endpoints, Changed: l.endpointsChanged,
			Port: int32(cfg.HTTPSPort), ServiceIP: cfg.apiServiceIPs()[0],
		},
	})
	if err != nil || cfg.Disabled("manifests") {
		return list, err
	}
	return append(list, l.newManifests()), nil
}

func (l leader) newScheduler() (*scheduler.Scheduler, error) {
	clientset, err := kubernetes.NewForConfig(apiclient.AsProgram("kube-scheduler", apiclient.InProcess(l.handler(), identity.Scheduler)))
	if err != nil {
		return nil, err
	}
	return scheduler.New(scheduler.Config{
		Client: clientset, Informers: l.informers, Recorder: schedulerEvents{l.events.NewRecorderAs(identity.Scheduler, "default-scheduler")},
		ReservedPorts: l.cfg.reservedPorts(),
	})
}
