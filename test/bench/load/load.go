// Package load is a client that generates load on a cluster, and measures it through the API, so
// that the same program can measure any cluster.
//
//	c, err := load.New(ctx, load.Config{Rival: "Skiff", REST: cfg, Memory: anonymous, Into: table})
//	err = c.Run(ctx) // takes some minutes
//
// The cluster has a control plane, and no nodes except those that the client creates. These have no
// agents: pods are assigned to them, but never start. Each measurement is repeated, and all samples
// are kept.
package load

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/test/bench/compare"
)

// Config describes the cluster to measure.
type Config struct {
	// Rival is the cluster's name in the table.
	Rival string
	// REST is an administrator's configuration. If it has a Dial function, the clients do not share
	// a connection.
	REST *rest.Config
	// Memory returns the anonymous memory of the server's processes, in MiB.
	Memory func() float64
	// Into is the table for the samples.
	Into *compare.Table
}

// Client measures one cluster.
type Client struct {
	Config
	// admin prepares the measurements.
	admin kubernetes.Interface
}

// New returns a client.
func New(cfg Config) (*Client, error) {
	c := &Client{Config: cfg}
	admin, err := c.connect()
	c.admin = admin
	return c, err
}

// connect returns a client with its own connection.
func (c *Client) connect() (kubernetes.Interface, error) {
	cfg := rest.CopyConfig(c.REST)
	cfg.QPS = -1 // the client must not limit the measured rate
	cfg.ContentType, cfg.AcceptContentTypes = runtime.ContentTypeProtobuf, runtime.ContentTypeProtobuf+","+runtime.ContentTypeJSON
	return kubernetes.NewForConfig(cfg)
}

// Run measures the built-in resources.
func (c *Client) Run(ctx context.Context) error {
	return c.run(ctx, []step{
		{"watch", c.watches},
		{"create", c.creates},
		{"list and delete", c.lists},
	})
}

// RunScheduling measures how the time of scheduling grows with the cluster. It needs a new cluster.
func (c *Client) RunScheduling(ctx context.Context) error {
	return c.run(ctx, []step{{"schedule", c.scheduling}})
}

// RunAffinity measures the scheduling of pods with affinity, anti-affinity and topology spread
// constraints. It needs a new cluster.
func (c *Client) RunAffinity(ctx context.Context) error {
	return c.run(ctx, []step{{"affinity", c.affinities}})
}

// RunExtensions measures what operators and GitOps tools use. It needs a new cluster.
func (c *Client) RunExtensions(ctx context.Context) error {
	return c.run(ctx, []step{
		{"apply", c.applies},
		{"custom resources", c.customResources},
		{"policies", c.policies},
	})
}

// RunDefinitions measures CustomResourceDefinitions. It needs a new cluster, and leaves a thousand
// of them behind, which would slow down other measurements.
func (c *Client) RunDefinitions(ctx context.Context) error {
	return c.run(ctx, []step{{"define", c.definitions}})
}

type step struct {
	what string
	do   func(context.Context) error
}

// run runs measurements. Those that leave little memory behind come first, because memory that has
// been freed would hide what the next measurement uses.
func (c *Client) run(ctx context.Context, steps []step) error {
	for _, step := range steps {
		if err := step.do(ctx); err != nil {
			return fmt.Errorf("%s: %s: %w", c.Rival, step.what, err)
		}
	}
	return nil
}

func (c *Client) add(s compare.Series, size int, samples ...float64) {
	c.Into.Add(c.Rival, s, size, samples...)
}

// makers is the number of concurrent requests that prepare objects.
const makers = 32

// each calls do concurrently for every number in [from, to).
func each(ctx context.Context, from, to int, do func(context.Context, int) error) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(makers)
	for i := from; i < to && ctx.Err() == nil; i++ {
		group.Go(func() error { return do(ctx, i) })
	}
	return group.Wait()
}

// newNamespace creates a namespace, and waits until pods can be created in it.
func (c *Client) newNamespace(ctx context.Context, name string) error {
	_, err := c.admin.CoreV1().Namespaces().Create(ctx, &corev1.Namespace{Name: name}, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	return wait.PollUntilContextTimeout(ctx, 50*time.Millisecond, patience, true, func(ctx context.Context) (bool, error) {
		_, err := c.admin.CoreV1().ServiceAccounts(name).Get(ctx, "default", metav1.GetOptions{})
		return err == nil, ctx.Err()
	})
}

func milliseconds(d time.Duration) float64 { return float64(d.Nanoseconds()) / 1e6 }
