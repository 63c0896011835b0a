package join

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/host/wallclock"
	"skiff/internal/kube/informers"
	"skiff/internal/protocol/clusterinfo"
)

const (
	// checkInterval is short enough to notice clock jumps in time.
	checkInterval = time.Hour
	// A failed renewal is retried with exponential backoff.
	firstRenewal, lastRenewal = time.Second, 10 * time.Minute
)

var errIssuedExpired = errors.New("the new certificate has already expired: set the clock of the leader")

// Run renews the certificates and watches the cluster information until ctx is done.
func (m *NodeIdentity) Run(ctx context.Context) error {
	clients, err := kubernetes.NewForConfig(m.RESTConfig())
	if err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { m.followInfo(ctx, clients); return nil })
	g.Go(func() error { m.keepCertificates(ctx, clients); return nil })
	return g.Wait()
}

// plainLists keeps informers from streaming their lists. While connections are refused, client-go waits up to a
// minute between those attempts, and does not stop when it is told to.
type plainLists struct{ kubernetes.Interface }

// IsWatchListSemanticsUnSupported is what client-go's informers ask their client.
func (plainLists) IsWatchListSemanticsUnSupported() bool { return true }

// followInfo watches the ConfigMap with the cluster information.
func (m *NodeIdentity) followInfo(ctx context.Context, clients kubernetes.Interface) {
	informer := informers.NewConfigMap(plainLists{clients}, clusterinfo.Namespace, clusterinfo.Name)
	// Package offline logs when the server is down or rejects the node's certificate.
	quiet := func(_ context.Context, _ *cache.Reflector, err error) {
		if apierrors.IsForbidden(err) {
			m.log.Warn("cannot read the cluster information, retrying", "err", oneLine(err.Error()))
		}
	}
	if err := informer.SetWatchErrorHandlerWithContext(quiet); err != nil {
		m.log.Error("cannot watch the cluster information", "err", err)
		return
	}
	take := func(obj any) {
		cm, ok := obj.(*corev1.ConfigMap)
		if !ok {
			return
		}
		i, err := clusterinfo.FromConfigMap(cm)
		if err == nil {
			err = m.updateInfo(i)
		}
		if err != nil {
			m.log.Warn("ignoring invalid cluster information from the server", "err", oneLine(err.Error()))
		}
	}
	if _, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{AddFunc: take, UpdateFunc: func(_, o any) { take(o) }}); err != nil {
		m.log.Error("cannot watch the cluster information", "err", err)
		return
	}
	informer.RunWithContext(ctx)
}

// keepCertificates renews certificates when they are due, until ctx is done.
func (m *NodeIdentity) keepCertificates(ctx context.Context, clients kubernetes.Interface) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	defer wallclock.OnJump(func() { timer.Reset(0) })()
	for failures := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		case <-timer.C:
		}
		wait := checkInterval
		if err := m.renewDue(ctx, clients); err != nil && ctx.Err() == nil {
			wait = min(firstRenewal<<min(failures, 10), lastRenewal)
			// Package offline logs when the server is down.
			if failures++; failures == 3 && !errors.Is(err, errNoNode) || isRefusal(err) {
				m.log.Warn("the node's certificate could not be renewed, retrying", "err", err)
			}
			if isRefusal(err) {
				wait = lastRenewal
			}
		} else {
			failures = 0
		}
		timer.Reset(wait)
	}
}

// renewDue renews certificates that are due, missing, from a former CA, or not for the node's
// current addresses.
func (m *NodeIdentity) renewDue(ctx context.Context, clients kubernetes.Interface) error {
	known := m.adoptAuthorities(ctx)
	now, info := m.clock.now(), m.Info()
	if c := m.client.Load(); c.due(now, m.jitter) || !c.signedBy(info.ClientCA) {
		if err := m.renewClient(ctx); err != nil {
			return err
		}
		m.logRenewed(clientFile)
	}
	if err := m.renewServing(ctx, clients); err != nil {
		return err
	}
	if known != nil {
		return known
	}
	return m.reportAuthorities(ctx, clients)
}

// renewServing renews the certificate of the node's API if necessary.
func (m *NodeIdentity) renewServing(ctx context.Context, clients kubernetes.Interface) error {
	m.mu.Lock()
	ips, bundle := slices.Clone(m.addresses), m.info.KubeletCA
	m.mu.Unlock()
	c := m.serving.Load()
	good := c != nil && !c.due(m.clock.now(), m.jitter) && c.signedBy(bundle)
	if good && c.isFor(ips) {
		return nil
	}
	err := m.requestServing(ctx, clients, ips)
	if !isRefusal(err) || len(ips) == 0 || !good && m.requestServing(ctx, clients, nil) != nil {
		return err
	}
	// Not a refusal, so that the request is retried soon: servers verify the node by its name, and
	// may accept the addresses later.
	return errors.New(err.Error())
}

func (m *NodeIdentity) requestServing(ctx context.Context, clients kubernetes.Interface, ips []netip.Addr) error {
	chain, err := servingRequest(m.cfg.NodeName, ips).submit(ctx, clients, m.key)
	if err != nil {
		return fmt.Errorf("the certificate of the node's API: %w", err)
	}
	c, err := parseCertificate(chain, m.key, m.clock.now())
	if err != nil {
		return fmt.Errorf("the certificate of the node's API: %w", err)
	}
	if had, now := m.serving.Load(), m.clock.now(); had != nil && !had.ended(now) && c.ended(now) {
		return errIssuedExpired
	}
	if had := m.serving.Swap(c); had != nil {
		m.logRenewed(servingFile)
	}
	return m.dir.write(servingFile, chain, 0o644)
}

// renewClient renews the client certificate. It authenticates with the current one, and falls back
// to the token if servers no longer accept that.
func (m *NodeIdentity) renewClient(ctx context.Context) error {
	err := m.requestClient(ctx, m.restConfig())
	if err == nil || m.cfg.Token.Secret == "" || !isRefusal(err) && !apierrors.IsUnauthorized(err) {
		return err
	}
	return m.bootstrap(ctx)
}

func (m *NodeIdentity) logRenewed(file string) {
	c := &m.client
	if file == servingFile {
		c = &m.serving
	}
	m.log.Info("renewed certificate", "certificate", file, "until", c.Load().tls.Leaf.NotAfter)
}

// isFor reports whether the certificate is valid for exactly these addresses, apart from loopback.
func (c *nodeCertificate) isFor(ips []netip.Addr) bool {
	have := map[netip.Addr]bool{}
	for _, ip := range c.tls.Leaf.IPAddresses {
		if a, ok := netip.AddrFromSlice(ip); ok && !a.Unmap().IsLoopback() {
			have[a.Unmap()] = true
		}
	}
	for _, ip := range ips {
		if !have[ip] {
			return false
		}
	}
	return len(have) == len(ips)
}
