package lb

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/time/rate"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/metric"
	"skiff/internal/protocol/health"
	"skiff/proxy/service"
)

const (
	// reportTimeout limits a request to the API server.
	reportTimeout = 10 * time.Second
	// reportBurst is the number of takeovers that are reported at once. Beyond that it is one per second,
	// because any host on the link can cause them.
	reportBurst = 64
)

// reporter writes to the API in the background, because the server may be unreachable.
type reporter struct {
	client     kubernetes.Interface
	node       string
	limit      *rate.Limiter
	annotating atomic.Bool
	running    sync.WaitGroup
}

func (r *reporter) start(ctx context.Context, write func(context.Context) error) {
	if r.client == nil {
		return
	}
	r.running.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, reportTimeout)
		defer cancel()
		if err := write(ctx); err != nil {
			slog.Debug("cannot report on load balancers", "err", err)
		}
	})
}

// annotate sets the Node's service.AnnotationPortsInUse, unless an earlier attempt is still running.
func (r *reporter) annotate(ctx context.Context, ports string) {
	if r.annotating.Swap(true) {
		return
	}
	r.start(ctx, func(ctx context.Context) error {
		defer r.annotating.Store(false)
		var value any // null removes it
		if ports != "" {
			value = ports
		}
		patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"annotations": map[string]any{service.AnnotationPortsInUse: value}}})
		if err == nil {
			_, err = r.client.CoreV1().Nodes().Patch(ctx, r.node, types.MergePatchType, patch, metav1.PatchOptions{})
		}
		return err
	})
}

// takeover logs that this node announces an address, and records an event for each of its services.
func (r *reporter) takeover(ctx context.Context, a netip.Addr, services []*corev1.Service) {
	if !r.limit.Allow() {
		return
	}
	slog.Info("announcing the address of a load balancer", "address", a)
	r.record(ctx, services, fmt.Sprintf("%x", time.Now().UnixNano()), corev1.EventTypeNormal, "AddressAnnounced", fmt.Sprintf("node %s announces %s", r.node, a))
}

// skipped logs why this node does not announce an address. Its event has the same name on all nodes, so
// only that of the first one is stored.
func (r *reporter) skipped(ctx context.Context, a netip.Addr, why string, services []*corev1.Service) {
	slog.Warn("not announcing the address of a load balancer: "+why, "address", a)
	if r.limit.Allow() {
		r.record(ctx, services, fmt.Sprintf("%x", a.AsSlice()), corev1.EventTypeWarning, "AddressNotAnnounced", fmt.Sprintf("node %s is not announcing %s: %s", r.node, a, why))
	}
}

// record records an event for each service. Its name is that of the service with a suffix.
func (r *reporter) record(ctx context.Context, services []*corev1.Service, suffix, kind, reason, message string) {
	now := metav1.Now()
	r.start(ctx, func(ctx context.Context) error {
		for _, svc := range services {
			_, err := r.client.CoreV1().Events(svc.Namespace).Create(ctx, &corev1.Event{
				Name:           fmt.Sprintf("%s.%.8s.%s", svc.Name, svc.UID, suffix),
				InvolvedObject: corev1.ObjectReference{APIVersion: "v1", Kind: "Service", Namespace: svc.Namespace, Name: svc.Name, UID: svc.UID},
				Type:           kind, Reason: reason, Message: message,
				Source: corev1.EventSource{Component: "service-lb", Host: r.node}, FirstTimestamp: now, LastTimestamp: now, Count: 1,
			}, metav1.CreateOptions{})
			if err != nil && !apierrors.IsAlreadyExists(err) {
				return err
			}
		}
		return nil
	})
}

// Problems names the devices that use the pool addresses which this node announces.
func (b *Balancer) Problems() (list []health.Problem) {
	const most = 3 // a box can only report a few problems
	rivals := b.announcer.rivals()
	for _, a := range slices.SortedFunc(maps.Keys(rivals), netip.Addr.Compare)[:min(len(rivals), most)] {
		list = append(list, health.Critical.Problem("PoolAddressInUse", fmt.Sprintf("the device %s also uses %s, the address of a load balancer", rivals[a], a),
			"give that device another address, and keep load-balancer-pool outside of the DHCP server's range").Of(a.String()))
	}
	return list
}

var (
	announcedDesc = prometheus.NewDesc("skiff_load_balancer_announced", "1 for each address of a load balancer that this node announces.", []string{"address"}, nil)
	takeoversDesc = prometheus.NewDesc("skiff_load_balancer_takeovers_total", "Times that this node has begun to announce the address of a load balancer.", nil, nil)
)

// Describe implements prometheus.Collector.
func (b *Balancer) Describe(ch chan<- *prometheus.Desc) {
	ch <- announcedDesc
	ch <- takeoversDesc
}

// Collect implements prometheus.Collector.
func (b *Balancer) Collect(ch chan<- prometheus.Metric) {
	seen := map[netip.Addr]bool{} // an address may be moving between two links
	for _, a := range b.announcer.owned() {
		if !seen[a] {
			ch <- metric.Gauge(announcedDesc, 1, a.String())
		}
		seen[a] = true
	}
	ch <- metric.Counter(takeoversDesc, b.takeovers.Load())
}
