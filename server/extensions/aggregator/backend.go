package aggregator

import (
	"context"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	apidiscoveryv2 "k8s.io/api/apidiscovery/v2"
	"k8s.io/apimachinery/pkg/runtime/schema"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"

	"skiff/internal/chans"
)

const (
	// refreshPeriod is the time between two downloads of a server's documents, as in upstream.
	// firstRetry replaces it after a failure, and doubles from there.
	refreshPeriod = time.Minute
	firstRetry    = 500 * time.Millisecond
)

// backend is the server of one APIService. It implements api.Proxy.
type backend struct {
	cfg     Config
	gv      schema.GroupVersion
	service atomic.Pointer[apiregistrationv1.APIService]
	// ctx ends when the APIService no longer refers to a service.
	ctx  context.Context
	stop context.CancelFunc
	// changed receives a value when the APIService has changed.
	changed chan struct{}
	// inFlight counts the requests that are not long-running.
	inFlight atomic.Int32
	// resources is nil unless the last download of the discovery document has succeeded.
	resources atomic.Pointer[[]apidiscoveryv2.APIResourceDiscovery]
	// v2 and v3 are the OpenAPI documents.
	v2, v3 published

	mu     sync.Mutex
	client *client
}

func newBackend(cfg Config, s *apiregistrationv1.APIService) *backend {
	b := &backend{cfg: cfg, gv: groupVersion(s), changed: make(chan struct{}, 1)}
	b.ctx, b.stop = context.WithCancel(context.Background())
	b.service.Store(s)
	return b
}

func (b *backend) update(s *apiregistrationv1.APIService) {
	b.service.Store(s)
	chans.Notify(b.changed)
}

func (b *backend) available() bool {
	_, available := availability(b.service.Load())
	return available
}

// connect returns the client for the server. It replaces the client when the APIService or the front
// proxy's certificate changes: servers check the certificate of a connection with each request, so a
// connection that stays in use would fail when its certificate expires or its CA is retired.
func (b *backend) connect() (*client, error) {
	certificate, err := b.cfg.Certificate()
	if err != nil {
		return nil, err
	}
	spec := &b.service.Load().Spec
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.client != nil && b.client.fits(spec, certificate) {
		return b.client, nil
	}
	next, err := newClient(b.cfg.Services, spec, certificate)
	if err != nil {
		return nil, err
	}
	b.client.closeIdle()
	b.client = next
	return next, nil
}

// disconnect closes the idle connections, which may lead to an endpoint that is gone.
func (b *backend) disconnect() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.client.closeIdle()
}

// run keeps the server's documents up to date until the backend is stopped.
func (b *backend) run(discoveryChanged chan<- struct{}) {
	defer b.disconnect()
	for retry := firstRetry; ; {
		wait := refreshPeriod
		if err := b.refresh(discoveryChanged); err != nil {
			b.cfg.Logger.Debug("cannot read the documents of an aggregated API server", "apiservice", b.service.Load().Name, "err", err)
			b.disconnect()
			wait, retry = retry, min(2*retry, refreshPeriod)
		} else {
			retry = firstRetry
		}
		select {
		case <-b.ctx.Done():
			return
		case <-b.changed:
			retry = firstRetry
		case <-time.After(wait):
		}
	}
}

// refresh downloads the server's documents.
func (b *backend) refresh(discoveryChanged chan<- struct{}) error {
	var resources []apidiscoveryv2.APIResourceDiscovery
	c, err := b.connect()
	if err == nil {
		resources, err = b.downloadResources(c)
	}
	if err != nil {
		b.resources.Store(nil)
		return err
	}
	if old := b.resources.Swap(&resources); old == nil || !reflect.DeepEqual(*old, resources) {
		chans.Notify(discoveryChanged)
	}
	return b.refreshOpenAPI(c)
}
