package podcertificate

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/host/wallclock"
)

const (
	// refreshJitter spreads the renewals of pods that started together.
	refreshJitter = time.Minute
	// overdueAfter is how late a renewal may be before the pod gets a warning.
	overdueAfter  = 10 * time.Minute
	maxRetryDelay = time.Minute
)

// projection keeps the certificate of one source valid.
type projection struct {
	m    *Manager
	pod  *corev1.Pod
	spec *corev1.PodCertificateProjection
	// answered is closed when the signer has answered the first request.
	answered chan struct{}

	mu          sync.Mutex
	credentials Credentials
	err         error
}

func (p *projection) get() (Credentials, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.credentials, p.err
}

// set records the signer's answer.
func (p *projection) set(c Credentials, err error) {
	p.mu.Lock()
	if errors.Is(p.err, ErrNotIssued) {
		close(p.answered)
	}
	p.credentials, p.err = c, err
	p.mu.Unlock()
	p.m.cfg.Changed(p.pod.UID)
}

// failed adds a reason to ErrNotIssued. If there is a certificate, it stays in use.
func (p *projection) failed(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.err != nil {
		p.err = fmt.Errorf("%w: %w", ErrNotIssued, err)
	}
}

// run renews the certificate until ctx ends or the signer refuses, which is final.
func (p *projection) run(ctx context.Context) {
	stopWarnings := func() {}
	for {
		cert, err := p.obtain(ctx)
		stopWarnings()
		if refused, ok := errors.AsType[*refusal](err); ok {
			p.m.cfg.Warn(p.pod, refused.Type, refused.event())
			p.set(Credentials{}, err)
		}
		if err != nil {
			return
		}
		p.set(cert.Credentials, nil)
		stopWarnings = p.warnIfLate(cert)
		if !sleep(ctx, time.Until(cert.refreshAt)+rand.N(refreshJitter)) {
			stopWarnings()
			return
		}
	}
}

// obtain sends requests until one is answered or ctx ends. They all use the same new key.
func (p *projection) obtain(ctx context.Context) (certificate, error) {
	k, err := p.m.generate(ctx, p.spec.KeyType)
	if err != nil {
		p.failed(err)
		return certificate{}, err
	}
	for delay := time.Second; ; delay = min(2*delay, maxRetryDelay) {
		cert, err := p.request(ctx, k)
		var refused *refusal
		if err == nil || errors.As(err, &refused) {
			return cert, err
		}
		p.failed(err)
		p.m.cfg.Log.Debug("cannot get a pod certificate", "pod", p.pod.Namespace+"/"+p.pod.Name, "err", err)
		if !sleep(ctx, delay) {
			return certificate{}, ctx.Err()
		}
	}
}

// warnIfLate records events if cert is not replaced in time, until stop is called.
func (p *projection) warnIfLate(cert certificate) (stop func()) {
	overdue := time.AfterFunc(time.Until(cert.refreshAt)+overdueAfter, func() {
		p.m.cfg.Warn(p.pod, "CertificateOverdueForRefresh", "PodCertificate refresh overdue")
	})
	expired := time.AfterFunc(time.Until(cert.notAfter), func() { p.m.cfg.Warn(p.pod, "CertificateExpired", "PodCertificate expired") })
	return func() { overdue.Stop(); expired.Stop() }
}

// sleep reports whether d has passed before ctx ended. The time of a suspend counts.
func sleep(ctx context.Context, d time.Duration) bool {
	timer := wallclock.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}
