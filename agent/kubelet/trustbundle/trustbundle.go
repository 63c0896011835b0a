// Package trustbundle provides the content of clusterTrustBundle projections (KEP-3257). It watches
// the cluster's ClusterTrustBundles only while a pod on the node uses one.
package trustbundle

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"slices"
	"sync"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	certificateslisters "k8s.io/client-go/listers/certificates/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/informers"
)

// ErrNotSynced means that the API server has not sent the bundles yet.
var ErrNotSynced = errors.New("ClusterTrustBundle informer has not yet synced")

// syncTimeout is how long after the start of the watch callers wait for the bundles.
const syncTimeout = 5 * time.Second

// Manager is safe for concurrent use.
type Manager struct {
	client  kubernetes.Interface
	changed func(types.UID)
	seed    maphash.Seed
	wg      sync.WaitGroup

	mu     sync.Mutex
	pods   map[types.UID]bool
	watch  *watch // nil while pods is empty
	closed bool
}

type watch struct {
	lister   certificateslisters.ClusterTrustBundleLister
	synced   <-chan struct{}
	deadline time.Time
	stop     context.CancelFunc
}

// New returns a Manager that calls changed for each pod whose files may have to change.
func New(client kubernetes.Interface, changed func(types.UID)) *Manager {
	return &Manager{client: client, changed: changed, seed: maphash.MakeSeed(), pods: map[types.UID]bool{}}
}

// TrustAnchors returns the PEM certificates that a projection selects. The pod is notified of
// changes until Forget is called.
func (m *Manager) TrustAnchors(ctx context.Context, pod types.UID, p *corev1.ClusterTrustBundleProjection) ([]byte, error) {
	w, err := m.track(pod)
	if err != nil {
		return nil, err
	}
	if err := w.awaitSync(ctx); err != nil {
		return nil, err
	}
	bundles, err := w.find(p)
	if err != nil {
		return nil, err
	}
	return m.merge(bundles), nil
}

func (m *Manager) track(pod types.UID) (*watch, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil, context.Canceled
	}
	if m.watch == nil {
		bundles := informers.New(m.client, informers.Options{}).ClusterTrustBundles()
		informer := bundles.Informer()
		handler, err := informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
			AddFunc: func(any) { m.notify() }, UpdateFunc: func(_, _ any) { m.notify() }, DeleteFunc: func(any) { m.notify() },
		})
		if err != nil {
			return nil, err
		}
		ctx, stop := context.WithCancel(context.Background())
		m.watch = &watch{lister: bundles.Lister(), synced: handler.HasSyncedChecker().Done(), deadline: time.Now().Add(syncTimeout), stop: stop}
		m.wg.Go(func() { informer.RunWithContext(ctx) })
	}
	m.pods[pod] = true
	return m.watch, nil
}

func (m *Manager) notify() {
	m.mu.Lock()
	pods := slices.Collect(maps.Keys(m.pods))
	m.mu.Unlock()
	for _, uid := range pods {
		m.changed(uid)
	}
}

// Forget ends the notifications for a pod, and the watch if it was the last one.
func (m *Manager) Forget(pod types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.pods, pod)
	if len(m.pods) == 0 && m.watch != nil {
		m.watch.stop()
		m.watch = nil
	}
}

// Close stops the watch and waits for it to end.
func (m *Manager) Close() {
	m.mu.Lock()
	m.closed = true
	if m.watch != nil {
		m.watch.stop()
	}
	m.mu.Unlock()
	m.wg.Wait()
}

func (w *watch) awaitSync(ctx context.Context) error {
	ctx, cancel := context.WithDeadlineCause(ctx, w.deadline, ErrNotSynced)
	defer cancel()
	select {
	case <-w.synced:
	case <-ctx.Done():
	}
	select {
	case <-w.synced:
		return nil
	default:
		return context.Cause(ctx)
	}
}

func (w *watch) find(p *corev1.ClusterTrustBundleProjection) ([]*certificatesv1.ClusterTrustBundle, error) {
	optional := ptr.Deref(p.Optional, false)
	if p.Name != nil {
		b, err := w.lister.Get(*p.Name) // the only error is "not found"
		switch {
		case err == nil:
			return []*certificatesv1.ClusterTrustBundle{b}, nil
		case optional:
			return nil, nil
		}
		return nil, fmt.Errorf("while getting ClusterTrustBundle: %w", err)
	}
	selector, err := metav1.LabelSelectorAsSelector(p.LabelSelector) // nil selects nothing
	if err != nil {
		return nil, fmt.Errorf("while parsing label selector: %w", err)
	}
	bundles, err := w.lister.List(selector)
	if err != nil {
		return nil, err
	}
	bundles = slices.DeleteFunc(bundles, func(b *certificatesv1.ClusterTrustBundle) bool {
		return b.Spec.SignerName != ptr.Deref(p.SignerName, "")
	})
	if len(bundles) == 0 && !optional {
		return nil, errors.New("combination of signerName and labelSelector matched zero ClusterTrustBundles")
	}
	return bundles, nil
}

// merge returns each certificate of the bundles once, without the text between them. The order is
// arbitrary, so that programs do not come to depend on it. It is stable while the process runs, so
// that files are only rewritten for a reason.
func (m *Manager) merge(bundles []*certificatesv1.ClusterTrustBundle) []byte {
	byHash := map[uint64][]byte{}
	var order []uint64
	for _, b := range bundles {
		for block, rest := pem.Decode([]byte(b.Spec.TrustBundle)); block != nil; block, rest = pem.Decode(rest) {
			if h := maphash.Bytes(m.seed, block.Bytes); byHash[h] == nil {
				byHash[h], order = block.Bytes, append(order, h)
			}
		}
	}
	slices.Sort(order)
	text := []byte{}
	for _, h := range order {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: byHash[h]})...)
	}
	return text
}
