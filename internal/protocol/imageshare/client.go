package imageshare

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"skiff/internal/metric"
)

// distrustTime is how long a node is not used after it has sent something else than it was asked for.
const distrustTime = time.Hour

// Client gets images from other nodes. It is safe for concurrent use.
type Client struct {
	// Node is this node's name. Transport sends requests to a server with its identity, whatever their host is.
	// Without it, only registries are used.
	Node      string
	Transport http.RoundTripper

	fromNodes, fromRegistries, failures atomic.Uint64

	mu sync.Mutex
	// distrusted has the time at which nodes have sent wrong content.
	distrusted map[string]time.Time
}

func (c *Client) call(ctx context.Context, op string, timeout time.Duration, r Request) (io.ReadCloser, error) {
	return Call(ctx, timeout, r, func(ctx context.Context, body []byte) (*http.Response, error) {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://skiff"+Path+op, bytes.NewReader(body))
		if err != nil {
			return nil, err
		}
		return c.Transport.RoundTrip(req)
	})
}

func (c *Client) distrust(node string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.distrusted == nil {
		c.distrusted = map[string]time.Time{}
	}
	c.distrusted[node] = time.Now()
}

func (c *Client) distrusts(node string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.distrusted, func(_ string, since time.Time) bool { return time.Since(since) > distrustTime })
	_, found := c.distrusted[node]
	return found
}

var (
	descReceived = prometheus.NewDesc("skiff_image_received_bytes_total", "Bytes of images that this node has downloaded for pods, by source (node, registry).", []string{"source"}, nil)
	descFailures = prometheus.NewDesc("skiff_image_peer_failures_total", "Times that another node has failed, was too slow, or has sent wrong content of an image.", nil, nil)
)

// Describe implements prometheus.Collector.
func (c *Client) Describe(ch chan<- *prometheus.Desc) {
	ch <- descReceived
	ch <- descFailures
}

// Collect implements prometheus.Collector.
func (c *Client) Collect(ch chan<- prometheus.Metric) {
	ch <- metric.Counter(descReceived, c.fromNodes.Load(), "node")
	ch <- metric.Counter(descReceived, c.fromRegistries.Load(), "registry")
	ch <- metric.Counter(descFailures, c.failures.Load())
}
