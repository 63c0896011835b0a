package imagerelay

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/opencontainers/go-digest"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes/fake"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/apiclient"
	"skiff/internal/protocol/imageshare"
)

const (
	tag      = "x.org/app:v1"
	platform = "linux/arm64"
)

var (
	layer   = bytes.Repeat([]byte("layer..."), 1<<14)
	genuine = imageshare.Descriptor{Digest: digest.FromString("genuine"), Size: 7}
	forged  = imageshare.Descriptor{Digest: digest.FromString("forged"), Size: 6}
	pinned  = "x.org/app@" + genuine.Digest.String()
)

// cluster has relays and nodes in memory. Nodes whose names begin with "server" run servers.
type cluster struct {
	t      *testing.T
	api    *fake.Clientset
	cache  cache.Indexer
	nodes  map[string]*node
	relays []*Relay
	// downloads counts the downloads from the registry.
	downloads atomic.Int32
}

// node has at most one image, with one layer.
type node struct {
	object *corev1.Node
	client *imageshare.Client
	// api is the node's API. content returns the layer from an offset on.
	api     http.Handler
	content func(ctx context.Context, offset int64) io.Reader
	offered atomic.Pointer[imageshare.Offer]
}

func newCluster(t *testing.T, servers int, names ...string) *cluster {
	c := &cluster{t: t, api: fake.NewSimpleClientset(), cache: cache.NewIndexer(cache.MetaNamespaceKeyFunc, nil), nodes: map[string]*node{}}
	for range servers {
		c.relays = append(c.relays, New(Config{
			Nodes: corelisters.NewNodeLister(c.cache), Client: c.api.CoreV1(), Request: c.request,
			Identity: func(u user.Info) (string, bool) { return u.GetName(), c.nodes[u.GetName()] != nil },
			IsServer: func(name string) bool { return strings.HasPrefix(name, "server") },
			PullSecrets: func(_ string, secrets []*corev1.Secret) (list []imageshare.Secret) {
				for _, s := range secrets {
					list = append(list, imageshare.Secret{Name: s.Name, Hash: s.Name})
				}
				return list
			},
		}))
	}
	for i, name := range names {
		n := &node{
			object: &corev1.Node{
				Name: name, Labels: map[string]string{},
				Status: corev1.NodeStatus{Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}},
			},
			client:  &imageshare.Client{Node: name, Transport: apiclient.NewTransport(c.relays[i%servers], &user.DefaultInfo{Name: name})},
			content: func(_ context.Context, offset int64) io.Reader { return bytes.NewReader(layer[offset:]) },
		}
		n.api, c.nodes[name] = &imageshare.Holder{Store: n}, n
		c.must(c.cache.Add(n.object))
	}
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) request(ctx context.Context, node, method, path string, body []byte) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, "https://node"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	return apiclient.NewTransport(c.nodes[node].api, nil).RoundTrip(req)
}

// addPod creates a pod with the name of its node, and its Secrets.
func (c *cluster) addPod(node, image string, secrets ...string) *corev1.Pod {
	pod := &corev1.Pod{
		Namespace: "default", Name: node,
		Spec: corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Image: image}}},
	}
	for _, name := range secrets {
		pod.Spec.ImagePullSecrets = append(pod.Spec.ImagePullSecrets, corev1.LocalObjectReference{Name: name})
		c.must(c.api.Tracker().Add(&corev1.Secret{Namespace: "default", Name: name}))
	}
	c.must(c.api.Tracker().Add(pod))
	return pod
}

// pull pulls the layer of the pod's image like a runtime. The registry needs that long for it, or fails if that is negative.
func (c *cluster) pull(node string, takes time.Duration) (*imageshare.Pull, error) {
	n, ctx := c.nodes[node], c.t.Context()
	p := n.client.Begin("default", node, tag, true)
	defer p.Close()
	p.Resolved(ctx, platform, genuine.Digest, true)
	for {
		body := p.Open(ctx, imageshare.Part{Digest: digest.FromBytes(layer), Size: int64(len(layer)), Proof: "proof"}, func() (io.ReadCloser, error) {
			c.downloads.Add(1)
			if takes < 0 {
				return nil, errors.New("the registry is broken")
			}
			time.Sleep(takes)
			return io.NopCloser(bytes.NewReader(layer)), nil
		})
		got, err := io.ReadAll(body)
		body.Close()
		if err != nil {
			return p, err
		}
		if bytes.Equal(got, layer) {
			n.offered.Store(&imageshare.Offer{Root: genuine, Complete: true})
			return p, nil
		}
		if !p.Retry(digest.FromBytes(layer)) {
			return p, errors.New("wrong content")
		}
	}
}

// pullAll pulls on nodes at the same time, and returns how many have failed.
func (c *cluster) pullAll(nodes []string, takes time.Duration) int {
	var group sync.WaitGroup
	var failed atomic.Int32
	for _, name := range nodes {
		c.addPod(name, tag)
		group.Go(func() {
			if _, err := c.pull(name, takes); err != nil {
				failed.Add(1)
			}
		})
	}
	group.Wait()
	return int(failed.Load())
}

var errMissing = imageshare.Errorf(http.StatusNotFound, "missing")

func (n *node) Offer(context.Context, imageshare.Request, imageshare.AccessFunc) (imageshare.Offer, error) {
	if o := n.offered.Load(); o != nil {
		return *o, nil
	}
	return imageshare.Offer{}, errMissing
}

func (n *node) OpenManifest(context.Context, imageshare.Request, imageshare.AccessFunc) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader([]byte("genuine"))), nil
}

func (n *node) OpenBlob(ctx context.Context, r imageshare.Request, _ imageshare.AccessFunc) (io.ReadCloser, error) {
	if n.content == nil {
		return nil, errMissing
	}
	return io.NopCloser(n.content(ctx, r.Offset)), nil
}

// drip sends a kilobyte of the layer in each period.
type drip struct {
	ctx    context.Context
	period time.Duration
	rest   io.Reader
}

func (d drip) Read(p []byte) (int, error) {
	select {
	case <-time.After(d.period):
		return d.rest.Read(p[:min(len(p), 1<<10)])
	case <-d.ctx.Done():
		return 0, d.ctx.Err()
	}
}
