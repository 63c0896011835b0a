package offline

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/chans"
)

const (
	// firstPing and longestPing are the shortest and the longest interval between pings. Half of an
	// interval is random, so that the nodes do not all connect at once when the server is back.
	firstPing   = 500 * time.Millisecond
	longestPing = 5 * time.Second
	// pingTimeout is how long to wait for the response to a ping.
	pingTimeout = 5 * time.Second
	// logInterval is the interval between warnings that the server is down.
	logInterval = time.Minute
)

// answered reports whether err, which may be nil, is a response from a working server. A server
// that is overloaded, starting or broken has not answered.
func answered(err error) bool {
	var status apierrors.APIStatus
	if err == nil || !errors.As(err, &status) {
		return err == nil
	}
	if apierrors.HasStatusCause(err, metav1.CauseTypeResourceVersionTooLarge) {
		return true
	}
	code := status.Status().Code
	return code >= 400 && code < 500 && code != http.StatusTooManyRequests && code != http.StatusRequestTimeout
}

// explain adds what to do if the server's certificate shows that it belongs to another cluster, for
// example because the cluster was recreated.
func explain(err error) error {
	if unknown := (x509.UnknownAuthorityError{}); errors.As(err, &unknown) {
		return fmt.Errorf("the server belongs to a different cluster than this node; if the cluster was recreated or restored, run `skiff rejoin agent` here with --server and --token, which keeps the volumes: %w", err)
	}
	return err
}

// serverMonitor tracks whether the server answers. All clients share one, so that only one
// goroutine pings the server and logs an outage.
type serverMonitor struct {
	log *slog.Logger
	// ctx stops the pings when it is done.
	ctx context.Context
	wg  sync.WaitGroup
	// ping sends a cheap request to the server.
	ping func(context.Context) error
	// onRecovery is called when the server answers again.
	onRecovery func()

	mu sync.Mutex
	// up is closed when the server answers again. It is nil while the server answers.
	up    chan struct{}
	delay time.Duration
	upAt  time.Time
}

// isDown reports whether the server does not answer.
func (s *serverMonitor) isDown() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.up != nil
}

// reportDown records that the server has not answered. It returns a channel that is closed when the
// server answers again.
func (s *serverMonitor) reportDown() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.up != nil {
		return s.up
	}
	if s.delay == 0 || time.Since(s.upAt) > logInterval {
		s.delay = firstPing
	}
	up := make(chan struct{})
	s.up = up
	s.wg.Go(func() { s.pingUntilUp(up) })
	return up
}

// pingUntilUp pings the server until it answers.
func (s *serverMonitor) pingUntilUp(up chan struct{}) {
	began := time.Now()
	var said time.Time
	for {
		s.mu.Lock()
		delay := s.delay
		s.delay = min(2*delay, longestPing)
		s.mu.Unlock()
		if !chans.Sleep(s.ctx, delay/2+rand.N(delay/2+1)) {
			return
		}
		ctx, cancel := context.WithTimeout(s.ctx, pingTimeout)
		err := s.ping(ctx)
		cancel()
		if s.ctx.Err() != nil {
			return
		}
		if answered(err) {
			break
		}
		if said.IsZero() || time.Since(said) >= logInterval {
			s.log.Warn("the API server is not responding; this node continues with the last known state", "since", began.Format(time.RFC3339), "err", explain(err))
			said = time.Now()
		}
	}
	if !said.IsZero() {
		s.log.Info("the API server is reachable again", "after", time.Since(began).Round(time.Second).String())
	}
	s.mu.Lock()
	s.up, s.upAt = nil, time.Now()
	s.mu.Unlock()
	close(up)
	s.onRecovery()
}

// callOrSaved calls the server with fn. It returns the saved response instead if the server is
// known to be down or does not answer within savedTimeout.
func callOrSaved[T any](ctx context.Context, l *serverMonitor, kept func() (T, bool), fn func(context.Context) (T, error)) (result T, fromServer bool, err error) {
	old, have := kept()
	if have && l.isDown() {
		return old, false, nil
	}
	limited, cancel := ctx, context.CancelFunc(func() {})
	if have {
		limited, cancel = context.WithTimeout(ctx, savedTimeout)
	}
	defer cancel()
	result, err = fn(limited)
	if answered(err) {
		return result, true, err
	}
	if ctx.Err() == nil {
		l.reportDown()
	}
	if have && ctx.Err() == nil {
		return old, false, nil
	}
	return result, false, err
}
