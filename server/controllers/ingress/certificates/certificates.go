// Package certificates provides certificates for the hosts of the ingress proxy that have none.
//
// Each host gets one from the cluster's own CA at once. If an ACME account is configured, a certificate of that CA replaces it
// as soon as it has been issued (docs/internals/adr/0041-automatic-certificates.md). The keys stay in kube-system: a tenant who had them
// could impersonate any name for clients that trust the cluster's CA.
package certificates

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"maps"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"

	"skiff/internal/protocol/ingressconfig"
	"skiff/server/controllers/reconcile"
)

// Annotations of the Secrets with the certificates.
const (
	hostAnnotation = "skiff.io/host"
	// acmeAnnotation is the URL of the directory of the CA that has issued the certificate.
	acmeAnnotation = "skiff.io/acme-server"
	// orderedAnnotation is when that was.
	orderedAnnotation = "skiff.io/acme-ordered"
	// failuresAnnotation counts the failed orders since the last success, and failedAnnotation is the time of the last one. CAs
	// limit failures, so the backoff must survive a restart.
	failuresAnnotation = "skiff.io/acme-failures"
	failedAnnotation   = "skiff.io/acme-failed"
)

// maxSleep limits the time until a certificate is checked again, because timers miss changes of the clock.
const maxSleep = time.Hour

// Request asks for a certificate.
type Request struct {
	// Object gets the events.
	Object corev1.ObjectReference
	// Public allows ACME.
	Public bool
}

// Deps are the dependencies of an Issuer.
type Deps struct {
	// Client and Secrets are for at least the Secrets in ingressconfig.Namespace.
	Client  corev1client.SecretInterface
	Secrets cache.SharedIndexInformer
	Events  record.EventRecorder
	Clock   clock.WithDelayedExecution
	ACME    ACME
}

// Issuer keeps the certificates for a set of hosts valid.
type Issuer struct {
	Deps
	account account

	mu sync.Mutex
	// requests are by host, and nil until they are known.
	requests map[string]Request
	// queues are those of the controllers that have started.
	queues []reconcile.Enqueue
}

// New returns an Issuer.
func New(d Deps) *Issuer { return &Issuer{Deps: d} }

// Controllers returns the controllers, whose keys are hosts. Orders have their own, because they can take minutes.
func (i *Issuer) Controllers() []reconcile.Controller {
	sources := []reconcile.Source{reconcile.Watch(i.Secrets, func(old, now *corev1.Secret, enqueue func(string)) {
		for _, s := range []*corev1.Secret{old, now} {
			if host := hostOf(s); host != "" {
				enqueue(host)
			} else if s != nil && s.Namespace == ingressconfig.Namespace && s.Name == CASecret {
				i.each(enqueue)
			}
		}
	})}
	list := []reconcile.Controller{{Name: "ingress-certificates", Reconciler: reconcile.Func(i.reconcileOwn), Sources: sources, Start: i.start}}
	if i.ACME.Email != "" {
		list = append(list, reconcile.Controller{Name: "ingress-acme", Reconciler: reconcile.Func(i.reconcileACME), Workers: 4, Sources: sources, Start: i.start})
	}
	return list
}

// hostOf returns "" unless the Secret, which may be nil, belongs to this package.
func hostOf(s *corev1.Secret) string {
	if s == nil || s.Namespace != ingressconfig.Namespace || s.Type != ingressconfig.SecretType {
		return ""
	}
	return s.Annotations[hostAnnotation]
}

func (i *Issuer) start(_ context.Context, enqueue reconcile.Enqueue) error {
	i.mu.Lock()
	i.queues = append(i.queues, enqueue)
	i.mu.Unlock()
	i.each(func(host string) { enqueue(host, 0) })
	return nil
}

// each calls f for the hosts that need a certificate or have one.
func (i *Issuer) each(f func(host string)) {
	i.mu.Lock()
	requests := i.requests
	i.mu.Unlock()
	for host := range requests {
		f(host)
	}
	for _, obj := range i.Secrets.GetStore().List() {
		if host := hostOf(obj.(*corev1.Secret)); host != "" {
			f(host)
		}
	}
}

// SetRequests replaces the hosts that need a certificate. The caller must not change the map afterwards.
func (i *Issuer) SetRequests(requests map[string]Request) {
	i.mu.Lock()
	unchanged, queues := i.requests != nil && maps.Equal(i.requests, requests), i.queues
	i.requests = requests
	i.mu.Unlock()
	if unchanged {
		return
	}
	for _, enqueue := range queues {
		i.each(func(host string) { enqueue(host, 0) })
	}
}

// request returns the request for a host, nil if there is none. known is false before the first SetRequests.
func (i *Issuer) request(host string) (r *Request, known bool) {
	i.mu.Lock()
	defer i.mu.Unlock()
	if one, ok := i.requests[host]; ok {
		r = &one
	}
	return r, i.requests != nil
}

// cached returns a Secret from the informer, nil if there is none.
func (i *Issuer) cached(name string) *corev1.Secret {
	obj, _, _ := i.Secrets.GetStore().GetByKey(ingressconfig.Namespace + "/" + name) // never fails
	secret, _ := obj.(*corev1.Secret)
	return secret
}

// leafOf returns the first certificate in a Secret, nil if either is missing.
func leafOf(s *corev1.Secret) *x509.Certificate {
	if s == nil {
		return nil
	}
	block, _ := pem.Decode(s.Data[corev1.TLSCertKey])
	if block == nil {
		return nil
	}
	leaf, _ := x509.ParseCertificate(block.Bytes)
	return leaf
}

// renewalTime is when a third of the lifetime is left, as Let's Encrypt recommends.
func renewalTime(leaf *x509.Certificate) time.Time {
	return leaf.NotAfter.Add(-leaf.NotAfter.Sub(leaf.NotBefore) / 3)
}

// at returns the result for looking at a host again at some time.
func (i *Issuer) at(t time.Time) reconcile.Result {
	return reconcile.Result{RequeueAfter: min(max(t.Sub(i.Clock.Now()), time.Second), maxSleep)}
}

func newSecret(name, host string) *corev1.Secret {
	return &corev1.Secret{
		Namespace: ingressconfig.Namespace, Name: name, Annotations: map[string]string{hostAnnotation: host},
		Type: ingressconfig.SecretType,
	}
}
