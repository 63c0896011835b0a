package imagerelay

import (
	"cmp"
	"context"
	"math/rand/v2"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/order"
	"skiff/internal/protocol/imageshare"
)

const (
	// maxAsked limits the nodes that are asked for an image, and maxHolders those in an answer.
	maxAsked   = 16
	maxHolders = 4
	// stragglerTime is how long other nodes may take once one has the image.
	stragglerTime = 250 * time.Millisecond
)

// offer is an answer of a node. Nothing in it is verified.
type offer struct {
	imageshare.Offer
	node    string
	trusted bool
}

// others returns the nodes that can send images to the calling one.
func (c *call) others() []*corev1.Node {
	nodes, _ := c.cfg.Nodes.List(labels.Everything()) // a cache does not fail
	return slices.DeleteFunc(nodes, func(n *corev1.Node) bool { return n.Name == c.req.Node || !takesPart(n) || !nodeutil.IsReady(n) })
}

// likeliest returns the nodes to ask for an image. In a large cluster, the images in the nodes' status decide, but
// these lists are incomplete and late. holder is a node that has just pulled the image, or "".
func (c *call) likeliest(nodes []*corev1.Node, req imageshare.Request, holder string) []*corev1.Node {
	rand.Shuffle(len(nodes), func(i, j int) { nodes[i], nodes[j] = nodes[j], nodes[i] })
	if len(nodes) <= maxAsked {
		return nodes
	}
	byDigest := imageshare.Repository(req.Image) + "@" + req.Root.String()
	scores := make(map[*corev1.Node]int, len(nodes))
	for _, n := range nodes {
		if n.Name == holder {
			scores[n] += 8
		}
		if c.cfg.IsServer(n.Name) {
			scores[n] += 4
		}
		if slices.ContainsFunc(n.Status.Images, func(i corev1.ContainerImage) bool {
			return slices.Contains(i.Names, req.Image) || slices.Contains(i.Names, byDigest)
		}) {
			scores[n] += 2
		}
		if c.trusts(n) {
			scores[n]++
		}
	}
	slices.SortStableFunc(nodes, func(a, b *corev1.Node) int { return cmp.Compare(scores[b], scores[a]) })
	return nodes[:maxAsked]
}

// offers asks nodes for an image, and returns their offers in the order in which they should be used. If req has a
// root, all offers are equally good, so it does not wait for the slowest node.
func (c *call) offers(ctx context.Context, nodes []*corev1.Node, req imageshare.Request) []offer {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make([]*offer, len(nodes))
	done := make(chan int)
	for i, n := range nodes {
		go func() {
			if o, err := c.offer(ctx, n.Name, req); err == nil {
				answers[i] = &offer{o, n.Name, c.trusts(n)}
			}
			done <- i
		}()
	}
	for range nodes {
		if o := answers[<-done]; o != nil && o.Complete && req.Root != "" {
			defer time.AfterFunc(stragglerTime, cancel).Stop()
		}
	}
	var list []offer
	for _, o := range answers {
		if o != nil {
			list = append(list, *o)
		}
	}
	// Content from this server's own node crosses the network only once.
	slices.SortStableFunc(list, func(a, b offer) int {
		return cmp.Or(order.TrueFirst(a.node == c.cfg.LocalNode, b.node == c.cfg.LocalNode), order.TrueFirst(a.trusted, b.trusted))
	})
	return list
}

// offer asks one node for an image.
func (r *Relay) offer(ctx context.Context, node string, req imageshare.Request) (o imageshare.Offer, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	body, err := r.ask(ctx, node, imageshare.OpOffer, req)
	if err != nil {
		return o, err
	}
	defer body.Close()
	err = imageshare.Decode(body, &o)
	return o, err
}

// holders returns nodes that have the content of the image with req.Root.
func (c *call) holders(ctx context.Context, req imageshare.Request, likely string) (nodes []string) {
	for _, o := range c.offers(ctx, c.likeliest(c.others(), req, likely), req) {
		if o.Complete && o.Root.Digest == req.Root && len(nodes) < maxHolders {
			nodes = append(nodes, o.node)
		}
	}
	return nodes
}
