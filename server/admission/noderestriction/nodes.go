package noderestriction

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/kube/nodeutil"
	"skiff/server/admission"
)

// wireguardKey is the value of overlay.KeyAnnotation. Plugins do not import the proxy.
const wireguardKey = "skiff.io/wireguard-public-key"

// nodes lets a node only write its own Node, and no fields that affect which pods it gets, what it
// may read or whose traffic it receives. The node sets the labels and taints for scheduling when it
// registers. Afterwards, only administrators can change them.
func (p *Plugin) nodes(ctx context.Context, w write) error {
	if name := w.ObjectName(); name != w.node {
		return w.refuse("node %q is not allowed to modify node %q", w.node, name)
	}
	switch w.Operation {
	case admission.Create:
		return p.createNode(w)
	case admission.Update:
		return p.updateNode(ctx, w)
	}
	return nil
}

func (p *Plugin) createNode(w write) error {
	node, ok := w.Object.(*corev1.Node)
	if !ok {
		return w.unexpectedType(w.Object)
	}
	if node.Spec.ConfigSource != nil {
		return w.refuse("node %q is not allowed to create pods with a non-nil configSource", w.node)
	}
	if len(node.OwnerReferences) > 0 {
		return w.refuse("node %q is not allowed to set ownerReferences", w.node)
	}
	if bad := changedLabels(node.Labels, nil, ForbiddenLabel); len(bad) > 0 {
		return w.refuse("node %q is not allowed to set the following labels: %s", w.node, strings.Join(bad, ", "))
	}
	return p.identity(w, node, &corev1.Node{})
}

func (p *Plugin) updateNode(ctx context.Context, w write) error {
	node, ok := w.Object.(*corev1.Node)
	if !ok {
		return w.unexpectedType(w.Object)
	}
	old, ok := w.OldObject.(*corev1.Node)
	if !ok {
		return w.unexpectedType(w.Object)
	}
	if node.Spec.ConfigSource != nil && !equality.Semantic.DeepEqual(node.Spec.ConfigSource, old.Spec.ConfigSource) {
		return w.refuse("node %q is not allowed to update configSource to a new non-nil configSource", w.node)
	}
	if !equality.Semantic.DeepEqual(node.Spec.Taints, old.Spec.Taints) {
		return w.refuse("node %q is not allowed to modify taints", w.node)
	}
	if w.Subresource == "" && node.Spec.Unschedulable != old.Spec.Unschedulable {
		return w.refuse("node %q is not allowed to modify unschedulable", w.node)
	}
	if !equality.Semantic.DeepEqual(node.OwnerReferences, old.OwnerReferences) {
		return w.refuse("node %q is not allowed to modify ownerReferences", w.node)
	}
	bad, err := p.withoutTopology(ctx, w, old, changedLabels(node.Labels, old.Labels, func(key string) bool { return !slices.Contains(ownLabels, key) }))
	if err != nil {
		return w.Forbidden(err)
	}
	if len(bad) > 0 {
		return w.refuse("is not allowed to modify labels: %s", strings.Join(bad, ", "))
	}
	return p.identity(w, node, old)
}

// identity prevents a node from impersonating another one. It also prevents a node from reporting
// Ready as Unknown, because the time of this condition determines when its pods are evicted.
func (p *Plugin) identity(w write, node, old *corev1.Node) error {
	if now := nodeutil.ReadyCondition(node); now != nil && now.Status == corev1.ConditionUnknown && !equality.Semantic.DeepEqual(now, nodeutil.ReadyCondition(old)) {
		return w.refuse("node %q is not allowed to report the condition Ready as Unknown", w.node)
	}
	if err := p.hostname(w, node, old); err != nil {
		return err
	}
	return p.network(w, node, old)
}

// hostname prevents a node from setting the hostname label of another one, because pods may be
// pinned to that label. Upstream allows it.
func (p *Plugin) hostname(w write, node, old *corev1.Node) error {
	name := node.Labels[corev1.LabelHostname]
	if name == old.Labels[corev1.LabelHostname] {
		return nil
	}
	if name != w.node {
		return w.refuse("node %q is not allowed to use a name other than its own in the label %s", w.node, corev1.LabelHostname)
	}
	other, err := p.other(w.node, func(n *corev1.Node) bool { return n.Labels[corev1.LabelHostname] == name })
	if err == nil && other != "" {
		err = w.refuse("node %q is not allowed to have the label %s of node %q", w.node, corev1.LabelHostname, other)
	}
	return err
}

// other returns the name of a node for which is returns true, excluding the node named but; "" if
// there is none.
func (p *Plugin) other(but string, is func(*corev1.Node) bool) (string, error) {
	all, err := p.Nodes.List(labels.Everything())
	if err != nil {
		return "", err
	}
	for _, n := range all {
		if n.Name != but && is(n) {
			return n.Name, nil
		}
	}
	return "", nil
}

// network prevents a node from choosing its pods' addresses, impersonating another machine of the
// cloud, and publishing another node's WireGuard key. Upstream allows all of these.
func (p *Plugin) network(w write, node, old *corev1.Node) error {
	spec := w.Subresource == "" // a write to the status does not change the spec
	if spec && (node.Spec.PodCIDR != old.Spec.PodCIDR || !slices.Equal(node.Spec.PodCIDRs, old.Spec.PodCIDRs)) {
		return w.refuse("node %q is not allowed to set podCIDRs, the cluster assigns them", w.node)
	}
	if spec && node.Spec.ProviderID != old.Spec.ProviderID {
		return w.refuse("node %q is not allowed to set providerID", w.node)
	}
	key := node.Annotations[wireguardKey]
	if key == "" || key == old.Annotations[wireguardKey] {
		return nil
	}
	other, err := p.other(w.node, func(n *corev1.Node) bool { return n.Annotations[wireguardKey] == key })
	if err == nil && other != "" {
		err = w.refuse("node %q is not allowed to publish the key of node %q", w.node, other)
	}
	return err
}

// changedLabels returns the keys of forbidden labels that differ.
func changedLabels(now, before map[string]string, forbidden func(key string) bool) []string {
	var bad []string
	consider := func(a, b map[string]string) {
		for k, v := range a {
			if other, ok := b[k]; (!ok || other != v) && forbidden(k) {
				bad = append(bad, k)
			}
		}
	}
	consider(now, before)
	consider(before, now)
	slices.Sort(bad)
	return slices.Compact(bad)
}

// ForbiddenLabel reports whether a node must not set a label on itself. These are the labels that
// Kubernetes reserves, because scheduling may depend on them.
func ForbiddenLabel(key string) bool {
	domain, _, ok := strings.Cut(key, "/")
	if !ok {
		return false
	}
	if within(domain, corev1.LabelNamespaceNodeRestriction) {
		return true
	}
	if !within(domain, "kubernetes.io") && !within(domain, "k8s.io") {
		return false
	}
	return !slices.Contains(kubeletLabels, key) &&
		!within(domain, corev1.LabelNamespaceSuffixKubelet) && !within(domain, corev1.LabelNamespaceSuffixNode)
}

func within(domain, parent string) bool {
	return domain == parent || strings.HasSuffix(domain, "."+parent)
}

// ownLabels are the labels that a node keeps up to date: its platform and its name.
var ownLabels = []string{
	corev1.LabelHostname, corev1.LabelOSStable, corev1.LabelArchStable, "beta.kubernetes.io/os", "beta.kubernetes.io/arch",
}

// kubeletLabels are the labels in Kubernetes' namespaces that a node sets when it registers.
var kubeletLabels = []string{
	corev1.LabelHostname, corev1.LabelTopologyZone, corev1.LabelTopologyRegion,
	corev1.LabelFailureDomainBetaZone, corev1.LabelFailureDomainBetaRegion,
	corev1.LabelInstanceType, corev1.LabelInstanceTypeStable,
	corev1.LabelOSStable, corev1.LabelArchStable,
	"beta.kubernetes.io/os", "beta.kubernetes.io/arch",
}
