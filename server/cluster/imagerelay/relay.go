// Package imagerelay is the server's part of package imageshare. It finds the nodes that have an image, decides
// whether a node may have it, and passes the content on (docs/internals/adr/0047). It keeps nothing between requests.
//
//	mux.Handle(imageshare.Path, imagerelay.New(cfg))
package imagerelay

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/endpoints/request"
	coreclient "k8s.io/client-go/kubernetes/typed/core/v1"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/protocol/imageshare"
)

const (
	// maxRequests limits the open requests of a node. Its kubelet needs at most 32.
	maxRequests = 48
	// maxTransfers limits the transfers of all nodes, each of which can fill the window of a tunnel's stream, and
	// maxNodeTransfers those to one node. Others wait.
	maxTransfers     = 32
	maxNodeTransfers = 8
	// nodeTimeout is how long a node may take to answer.
	nodeTimeout = 5 * time.Second
)

// Config configures a Relay.
type Config struct {
	Nodes corelisters.NodeLister
	// Client reads pods and Secrets. A cache could be behind the node that asks.
	Client coreclient.CoreV1Interface
	// Request sends a request to the API of a node.
	Request func(ctx context.Context, node, method, path string, body []byte) (*http.Response, error)
	// Identity returns a node's name, and whether the user is a node.
	Identity func(user.Info) (name string, isNode bool)
	// IsServer reports whether a node runs one of the cluster's servers. LocalNode is this server's.
	IsServer  func(node string) bool
	LocalNode string
	// PullSecrets returns the credentials for an image in Secrets, as kubelets record them.
	PullSecrets func(image string, secrets []*corev1.Secret) []imageshare.Secret
}

// Relay serves imageshare.Path. The caller authenticates the client.
type Relay struct {
	cfg       Config
	turns     imageshare.Turns
	transfers chan struct{}
	// sharedTurns limits the turns that are coordinated with other servers, each of which needs a connection.
	sharedTurns chan struct{}

	mu sync.Mutex
	// clients are the nodes with open requests.
	clients map[string]*client
}

type client struct {
	requests  int
	transfers chan struct{}
}

// New returns a Relay.
func New(cfg Config) *Relay {
	return &Relay{cfg: cfg, transfers: make(chan struct{}, maxTransfers), sharedTurns: make(chan struct{}, maxSharedTurns), clients: map[string]*client{}}
}

// call is a request of a node for an image of one of its pods.
type call struct {
	*Relay
	client *client
	pod    *corev1.Pod
	// req can be sent to other nodes.
	req imageshare.Request
	// secrets returns the pod's credentials for the image.
	secrets func() []imageshare.Secret
}

// ServeHTTP implements http.Handler.
func (r *Relay) ServeHTTP(w http.ResponseWriter, hr *http.Request) {
	ctx := hr.Context()
	u, _ := request.UserFrom(ctx)
	node, isNode := r.cfg.Identity(u)
	if !isNode {
		http.Error(w, "only nodes can get images from other nodes", http.StatusForbidden)
		return
	}
	client, ok := r.enter(node)
	defer r.leave(node)
	if !ok {
		http.Error(w, "this node has too many open requests for images", http.StatusTooManyRequests)
		return
	}
	imageshare.Serve(w, hr, func(req imageshare.Request) error {
		req.Node = node
		c, err := r.admit(ctx, client, req)
		if err != nil {
			return err
		}
		switch op := strings.TrimPrefix(hr.URL.Path, imageshare.Path); op {
		case imageshare.OpFind:
			imageshare.Reply(w, c.find(ctx))
			return nil
		case imageshare.OpLocate:
			return c.locate(ctx, w)
		case imageshare.OpManifest, imageshare.OpBlob:
			return c.transfer(ctx, w, op)
		}
		return imageshare.Errorf(http.StatusNotFound, "unknown operation")
	})
}

// enter counts a request of a node, and reports whether it is within the limit.
func (r *Relay) enter(node string) (*client, bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := r.clients[node]
	if c == nil {
		c = &client{transfers: make(chan struct{}, maxNodeTransfers)}
		r.clients[node] = c
	}
	c.requests++
	return c, c.requests <= maxRequests
}

func (r *Relay) leave(node string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.clients[node].requests--; r.clients[node].requests == 0 {
		delete(r.clients, node)
	}
}

// transfer passes content on from a holder. For blobs, the holder checks the proof.
func (c *call) transfer(ctx context.Context, w http.ResponseWriter, op string) error {
	for _, slots := range []chan struct{}{c.client.transfers, c.transfers} {
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	req := c.req
	if !c.shares(req.Holder) {
		return imageshare.Errorf(http.StatusNotFound, "node %q does not share images", req.Holder)
	}
	if op == imageshare.OpManifest {
		// Only the image with the pod's name counts, not others in its repository.
		req.Root = ""
		o, err := c.offer(ctx, req.Holder, req)
		if err != nil {
			return err
		}
		if _, ok := c.grant(o.Access); !ok {
			return imageshare.Errorf(http.StatusForbidden, "the pod has no credentials that are known to give access to the image")
		}
		req.Root = o.Root.Digest
	}
	content, err := c.ask(ctx, req.Holder, op, req)
	if err != nil {
		return err
	}
	defer content.Close()
	imageshare.Send(w, content)
	return nil
}

// ask sends a request to a node, and returns the body of its answer.
func (r *Relay) ask(ctx context.Context, node, op string, req imageshare.Request) (io.ReadCloser, error) {
	return imageshare.Call(ctx, nodeTimeout, req, func(ctx context.Context, body []byte) (*http.Response, error) {
		return r.cfg.Request(ctx, node, http.MethodPost, imageshare.NodePath+op, body)
	})
}
