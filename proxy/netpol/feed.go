package netpol

import (
	"context"
	"encoding/json"
	"fmt"
	"strconv"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/util/wait"

	"skiff/internal/chans"
	"skiff/internal/protocol/networkpolicy"
)

const (
	minBackoff, maxBackoff = 100 * time.Millisecond, 10 * time.Second
	// connectTimeout limits the time until a server begins to respond, while pods may wait for that.
	connectTimeout = 5 * time.Second
	// quickUpdate is the time for an update after which the next one has to wait as long, so that a flood of
	// changes leaves time for the start of pods.
	quickUpdate = 50 * time.Millisecond
)

// update is a decoded networkpolicy.Update. The zero Object removes one.
type update struct {
	full    bool
	objects map[string]networkpolicy.Object
}

// feedClient follows networkpolicy.Path.
type feedClient struct {
	cfg Config
	// version is that of the last update from a server. Only run uses it.
	version string
	// hurry ends a backoff.
	hurry chan struct{}

	mu sync.Mutex
	// known means that there has been an update, and current that a request is waiting for the next one.
	known, current bool
	// attempts counts the requests that have begun. settled is closed and replaced whenever one has ended.
	attempts, ended int
	settled         chan struct{}
}

func newFeedClient(cfg Config) *feedClient {
	return &feedClient{cfg: cfg, hurry: make(chan struct{}, 1), settled: make(chan struct{})}
}

// run calls apply for each update until ctx ends. If no server responds at first, it begins with the saved objects.
func (c *feedClient) run(ctx context.Context, apply func(update)) {
	for backoff := minBackoff; ctx.Err() == nil; {
		known, current := c.begin()
		u, err := c.get(ctx, current)
		if err == nil {
			begin := time.Now()
			apply(u)
			c.end(true, true)
			if backoff = minBackoff; time.Since(begin) > quickUpdate {
				c.pause(ctx, time.Since(begin), nil)
			}
			continue
		}
		c.cfg.Logger.Debug("cannot get the network policies", "err", err) // the informers report outages
		if !known && ctx.Err() == nil {
			if u, known = c.fallback(err); known {
				apply(u)
			}
		}
		c.end(known, false)
		c.pause(ctx, minBackoff, nil)
		c.pause(ctx, wait.Jitter(backoff, 0.5)-minBackoff, c.hurry)
		backoff = min(2*backoff, maxBackoff)
	}
}

func (c *feedClient) pause(ctx context.Context, d time.Duration, interrupt <-chan struct{}) {
	select {
	case <-time.After(d):
	case <-interrupt:
	case <-ctx.Done():
	}
}

func (c *feedClient) begin() (known, current bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.attempts++
	return c.known, c.current
}

func (c *feedClient) end(known, current bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.known, c.current, c.ended = known, current, c.attempts
	close(c.settled)
	c.settled = make(chan struct{})
}

// awaitCurrent returns when the node has the policies that existed before the call, or when it has older ones and no server responds. After an outage,
// the node can learn of a pod before the backoff has ended, and that pod may have a new policy.
func (c *feedClient) awaitCurrent(ctx context.Context) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for before := c.attempts; !c.current && !(c.known && c.ended > before); {
		settled := c.settled
		c.mu.Unlock()
		chans.Notify(c.hurry)
		c.pause(ctx, maxBackoff, settled)
		c.mu.Lock()
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

// get requests the next update, and saves it.
func (c *feedClient) get(ctx context.Context, wait bool) (update, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timeout := time.AfterFunc(connectTimeout, cancel)
	body, err := c.cfg.Client.Get().AbsPath(networkpolicy.Path).Param("since", c.version).Param("wait", strconv.FormatBool(wait)).MaxRetries(0).Stream(ctx)
	timeout.Stop()
	if err != nil {
		return update{}, err
	}
	defer body.Close()
	var raw networkpolicy.Update
	if err := json.NewDecoder(body).Decode(&raw); err != nil {
		return update{}, fmt.Errorf("read the update: %w", err)
	}
	u, err := decode(raw)
	if err != nil {
		return update{}, err
	}
	if c.version = raw.Version; c.cfg.Saved != nil {
		c.save(raw, u)
	}
	return u, nil
}

func decode(raw networkpolicy.Update) (update, error) {
	u := update{full: raw.Full, objects: make(map[string]networkpolicy.Object, len(raw.Objects))}
	for key, value := range raw.Objects {
		var o networkpolicy.Object
		if err := json.Unmarshal(value, &o); err != nil {
			return update{}, fmt.Errorf("decode %s: %w", key, err)
		}
		u.objects[key] = o
	}
	return u, nil
}

// save writes what decides whether a pod is isolated as promptly as the pod itself, and its peers later.
func (c *feedClient) save(raw networkpolicy.Update, u update) {
	urgent := raw.Full
	for key, o := range u.objects {
		if o == (networkpolicy.Object{}) {
			raw.Objects[key] = nil
		}
		urgent = urgent || o.Policy != nil || o.Namespace != nil || o.Pod != nil && o.Pod.Node == c.cfg.NodeName
	}
	c.cfg.Saved.SavePolicyObjects(raw.Objects, raw.Full, urgent)
}

// fallback returns the objects to begin with after the first request has failed.
func (c *feedClient) fallback(cause error) (update, bool) {
	if c.cfg.Saved == nil {
		return update{}, false
	}
	if objects, ok := c.cfg.Saved.LoadPolicyObjects(); ok {
		u, err := decode(networkpolicy.Update{Full: true, Objects: objects})
		return u, err == nil
	}
	// Servers of earlier versions have no feed, and do not enforce policies.
	return update{full: true}, apierrors.IsForbidden(cause) || apierrors.IsNotFound(cause)
}
