// Package podcertificate gets and renews the certificates of podCertificate projections (KEP-4317).
// For each, it generates a key that never leaves the node, and creates a PodCertificateRequest for
// the signer. A request is watched only until it is answered.
package podcertificate

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
)

// ErrNotIssued means that the signer has not answered the first request yet.
var ErrNotIssued = errors.New("credential bundle is not issued yet")

const (
	// issueTimeout is how long callers wait for a pod's first certificates, so that a pod with a working
	// signer starts without a warning.
	issueTimeout = 5 * time.Second
	// maxPerPod limits the keys that one pod can make the node generate.
	maxPerPod = 100
)

// Config configures a Manager.
type Config struct {
	Client kubernetes.Interface
	Node   func() (*corev1.Node, error)
	// Changed is called when a pod has a new certificate, or was refused one.
	Changed func(types.UID)
	// Warn records an event for a pod.
	Warn func(pod *corev1.Pod, reason, message string)
	Log  *slog.Logger
}

// Credentials are a private key and its certificate chain, both in PEM.
type Credentials struct{ Key, Chain []byte }

// Manager is safe for concurrent use.
type Manager struct {
	cfg    Config
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	// generating admits one key generation at a time: an RSA key takes many seconds on a small box.
	generating chan struct{}

	mu   sync.Mutex
	pods map[types.UID]*podProjections
}

type podProjections struct {
	stop     context.CancelFunc
	deadline time.Time
	bySource map[source]*projection
}

// source is the place of a projection in its pod.
type source struct {
	volume string
	index  int
}

// New returns a Manager.
func New(cfg Config) *Manager {
	ctx, cancel := context.WithCancel(context.Background())
	return &Manager{cfg: cfg, ctx: ctx, cancel: cancel, generating: make(chan struct{}, 1), pods: map[types.UID]*podProjections{}}
}

// Credentials returns the current credentials for the source with this index in a projected volume.
// The first call for a pod requests all of its certificates. They are renewed until Forget is called.
func (m *Manager) Credentials(ctx context.Context, pod *corev1.Pod, volume string, index int) (Credentials, error) {
	all := m.track(pod)
	p := all.bySource[source{volume, index}]
	if p == nil {
		return Credentials{}, fmt.Errorf("a pod can have at most %d podCertificate sources", maxPerPod)
	}
	ctx, cancel := context.WithDeadline(ctx, all.deadline)
	defer cancel()
	select {
	case <-p.answered:
	case <-ctx.Done():
	}
	return p.get()
}

func (m *Manager) track(pod *corev1.Pod) *podProjections {
	m.mu.Lock()
	defer m.mu.Unlock()
	if all := m.pods[pod.UID]; all != nil {
		return all
	}
	ctx, stop := context.WithCancel(m.ctx)
	all := &podProjections{stop: stop, deadline: time.Now().Add(issueTimeout), bySource: map[source]*projection{}}
	m.pods[pod.UID] = all
	for i := range pod.Spec.Volumes {
		v := &pod.Spec.Volumes[i]
		if v.Projected == nil {
			continue
		}
		for index := range v.Projected.Sources {
			if spec := v.Projected.Sources[index].PodCertificate; spec != nil && len(all.bySource) < maxPerPod {
				p := &projection{m: m, pod: pod, spec: spec, answered: make(chan struct{}), err: ErrNotIssued}
				all.bySource[source{v.Name, index}] = p
				if ctx.Err() == nil {
					m.wg.Go(func() { p.run(ctx) })
				}
			}
		}
	}
	return all
}

// Forget drops a pod's keys and stops renewing its certificates.
func (m *Manager) Forget(pod types.UID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if all := m.pods[pod]; all != nil {
		all.stop()
		delete(m.pods, pod)
	}
}

// Close stops all renewals and waits for them to end.
func (m *Manager) Close() {
	m.mu.Lock()
	m.cancel()
	m.mu.Unlock()
	m.wg.Wait()
}
