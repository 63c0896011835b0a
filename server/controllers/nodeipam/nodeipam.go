// Package nodeipam assigns each node its own block of pod addresses per IP family (spec.podCIDR,
// spec.podCIDRs). When the cluster gains a second family, existing nodes get a second block.
//
// At each allocation, the controller reads the used blocks from the nodes, so it needs no
// persistent state. It processes one key at a time and remembers assigned blocks until the cache
// contains them.
//
// Other blocks than those that this controller assigns have no effect: NodeRestriction prevents
// nodes from setting them, and other nodes ignore them (package proxy/overlay). If an administrator
// sets one, the controller records an event.
package nodeipam

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"

	"skiff/internal/kube/informers"
	"skiff/internal/texts"
	"skiff/server/controllers/reconcile"
)

// Config configures the address ranges.
type Config struct {
	// ClusterCIDRs contains at most one prefix per IP family.
	ClusterCIDRs []netip.Prefix
	// MaskSize4 and MaskSize6 are the prefix lengths of the nodes' blocks.
	MaskSize4, MaskSize6 int
}

// New returns the controller. Its keys are node names.
func New(client kubernetes.Interface, f informers.Factory, events record.EventRecorder, cfg Config) (reconcile.Controller, error) {
	if err := addIndexer(f.Nodes().Informer()); err != nil {
		return reconcile.Controller{}, err
	}
	r := &reconciler{
		client: client, events: events, nodes: f.Nodes().Lister(), index: f.Nodes().Informer().GetIndexer(),
		allocated: map[string][]netip.Prefix{}, allocatedBlocks: map[netip.Prefix]bool{}, next: map[cidrSet]int{},
	}
	for _, p := range cfg.ClusterCIDRs {
		bits := cfg.MaskSize4
		if p.Addr().Is6() {
			bits = cfg.MaskSize6
		}
		if bits < p.Bits() || bits > p.Addr().BitLen() || bits-p.Bits() > 16 {
			return reconcile.Controller{}, fmt.Errorf("cluster CIDR %s cannot be divided into /%d blocks: the prefix of a block must be 0 to 16 bits longer", p, bits)
		}
		r.cidrSets = append(r.cidrSets, cidrSet{clusterCIDR: p.Masked(), nodeMaskSize: bits})
	}
	return reconcile.Controller{
		Name: "node-ipam", Reconciler: r,
		Sources: []reconcile.Source{reconcile.Watch(f.Nodes().Informer(), func(old, new *corev1.Node, enqueue func(string)) {
			if new == nil {
				enqueue(old.Name)
			} else if len(new.Spec.PodCIDRs) == 0 || old == nil || !slices.Equal(old.Spec.PodCIDRs, new.Spec.PodCIDRs) || isReclaimable(new) != isReclaimable(old) {
				enqueue(new.Name)
			}
		})},
	}, nil
}

type reconciler struct {
	client   kubernetes.Interface
	events   record.EventRecorder
	nodes    corelisters.NodeLister
	index    cache.Indexer
	cidrSets []cidrSet
	// allocated contains, by node name, blocks that were assigned but may be missing in the cache.
	// allocatedBlocks contains the same blocks.
	allocated       map[string][]netip.Prefix
	allocatedBlocks map[netip.Prefix]bool
	// next contains the index of the block after the one that was found last, since a node was deleted.
	next map[cidrSet]int
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	node, err := r.nodes.Get(key)
	if apierrors.IsNotFound(err) {
		for _, p := range r.allocated[key] {
			delete(r.allocatedBlocks, p)
		}
		delete(r.allocated, key)
		clear(r.next)
		// A block became available for nodes that are waiting for one.
		return reconcile.Result{}, r.allocateWaiting(ctx)
	}
	if err != nil || node.DeletionTimestamp != nil || len(r.cidrSets) == 0 {
		return reconcile.Result{}, err
	}
	if isReclaimable(node) {
		return reconcile.Result{}, r.allocateWaiting(ctx)
	}
	if !r.needsBlock(node) {
		r.checkCIDRs(node)
		return reconcile.Result{}, nil
	}
	return reconcile.Result{}, ignoreExhausted(r.allocate(ctx, node))
}

// needsBlock reports whether a node has no block, or a usable one of only the first of two families.
func (r *reconciler) needsBlock(n *corev1.Node) bool {
	has := n.Spec.PodCIDRs
	if len(has) != 1 || len(r.cidrSets) != 2 {
		return len(has) == 0
	}
	p, err := netip.ParsePrefix(has[0])
	return err == nil && p == p.Masked() && r.cidrSets[0].clusterCIDR.Contains(p.Addr()) && r.objection(n, has[0]) == ""
}

// errExhausted means that no block is free. Only a change of another node can alter that, so there is no retry: each one
// would read all nodes.
var errExhausted = errors.New("no free block")

func ignoreExhausted(err error) error {
	if errors.Is(err, errExhausted) {
		return nil
	}
	return err
}

func (r *reconciler) allocateWaiting(ctx context.Context) error {
	all, err := r.nodes.List(labels.Everything())
	if err != nil {
		return err
	}
	for _, n := range all {
		if r.needsBlock(n) && n.DeletionTimestamp == nil && !isReclaimable(n) && len(r.cidrSets) > 0 {
			if err := r.allocate(ctx, n); err != nil {
				return ignoreExhausted(err)
			}
		}
	}
	return nil
}

func (r *reconciler) allocate(ctx context.Context, node *corev1.Node) error {
	prefixes := r.allocated[node.Name]
	if prefixes == nil {
		for _, has := range node.Spec.PodCIDRs {
			prefixes = append(prefixes, netip.MustParsePrefix(has)) // checked by needsBlock
		}
		for _, s := range r.cidrSets[len(prefixes):] {
			p, ok, err := r.freeBlock(s)
			if err != nil {
				return err
			}
			if !ok {
				if made, err := r.reclaim(ctx, node); made || err != nil {
					return err // the deletion of the node triggers the next attempt
				}
				r.events.Eventf(node, corev1.EventTypeNormal, "CIDRNotAvailable",
					"Node %s status is now: CIDRNotAvailable, because other nodes have all /%d blocks of the cluster CIDR %s", node.Name, s.nodeMaskSize, s.clusterCIDR)
				return errExhausted
			}
			prefixes = append(prefixes, p)
		}
	}
	cidrs := texts.Of(prefixes)
	patch, err := json.Marshal(map[string]any{
		"metadata": map[string]any{"uid": node.UID},
		"spec":     map[string]any{"podCIDR": cidrs[0], "podCIDRs": cidrs},
	})
	if err != nil {
		return err
	}
	// Remember the blocks even if the request fails, because it may have taken effect. The next
	// attempt assigns the same ones.
	r.allocated[node.Name] = prefixes
	for _, p := range prefixes {
		r.allocatedBlocks[p] = true
	}
	_, err = r.client.CoreV1().Nodes().Patch(ctx, node.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{})
	if err != nil {
		return fmt.Errorf("assign pod CIDRs to node %s: %w", node.Name, err)
	}
	return nil
}

// freeBlock returns the first free block of a set. While nodes are only added, it is the one after
// the previous, so that the other nodes need not be read.
func (r *reconciler) freeBlock(s cidrSet) (netip.Prefix, bool, error) {
	if i := r.next[s]; i < s.size() {
		if p := s.block(i); !r.allocatedBlocks[p] && len(r.holders(p)) == 0 {
			r.next[s]++
			return p, true, nil
		}
	}
	taken, err := r.inUse()
	if err != nil {
		return netip.Prefix{}, false, err
	}
	p, ok := s.nextFree(taken)
	if ok {
		r.next[s] = s.indexOf(p.Addr()) + 1
	}
	return p, ok, nil
}

// inUse returns the blocks of all nodes.
func (r *reconciler) inUse() ([]netip.Prefix, error) {
	all, err := r.nodes.List(labels.Everything())
	if err != nil {
		return nil, err
	}
	var out []netip.Prefix
	for _, n := range all {
		for _, c := range n.Spec.PodCIDRs {
			// Ignore other prefixes. A single invalid one could cover the whole cluster range.
			if p, err := netip.ParsePrefix(c); err == nil && r.isBlock(p) {
				out = append(out, p)
			}
		}
	}
	return slices.AppendSeq(out, maps.Keys(r.allocatedBlocks)), nil
}
