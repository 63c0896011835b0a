package noderestriction

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/kube/nodeutil"
	"skiff/server/admission"
)

// All servers keep the objects that nodes write in memory. Upstream does not limit their size, so a
// node with a valid certificate could fill the memory of all servers.
const (
	// maxMade is the maximum size of an object that a node creates, in protobuf. maxTold is the
	// maximum for its Node, its resource slices, the status of a pod, and updates of other objects.
	maxMade = 64 << 10
	maxTold = 256 << 10
	// maxMirrors is the maximum number of mirror pods per node, the same as upstream's default for
	// all pods.
	maxMirrors = 110
	// maxSlices is the maximum number of resource slices up to which a node can create more. Drivers
	// usually write them with service accounts, which have no limit.
	maxSlices = 128
)

// sized is an object that returns the length of its protobuf encoding.
type sized interface{ Size() int }

// size rejects objects that are too large, unless they were at least as large before.
func (w write) size() error {
	parts, most := [][2]any{{w.Object, w.OldObject}}, maxTold
	switch obj := w.Object.(type) {
	case *corev1.Node, *resourcev1.ResourceSlice:
	case *corev1.Pod:
		if old, ok := w.OldObject.(*corev1.Pod); ok { // the user wrote the spec
			parts = [][2]any{{withoutManagers(obj), withoutManagers(old)}, {&obj.Status, &old.Status}}
			parts = append(parts, [2]any{statusManagers(obj), statusManagers(old)})
			break
		}
		most = maxMade
	default:
		if w.Operation == admission.Create {
			most = maxMade
		}
	}
	for _, p := range parts {
		now, ok := p[0].(sized)
		if !ok || now.Size() <= most {
			continue
		}
		if before, ok := p[1].(sized); !ok || now.Size() > before.Size() {
			return w.refuse("the object has %d bytes, node %q may write at most %d", now.Size(), w.node, most)
		}
	}
	return nil
}

// withoutManagers returns a pod's metadata without managed fields. These grow with the node's first
// status, however large the user has made the metadata.
func withoutManagers(pod *corev1.Pod) *metav1.ObjectMeta {
	m := pod.ObjectMeta
	m.ManagedFields = nil
	return &m
}

// statusManagers returns the managed fields that writes of a pod's status can add.
func statusManagers(pod *corev1.Pod) *metav1.ObjectMeta {
	m := &metav1.ObjectMeta{}
	for _, e := range pod.ManagedFields {
		if e.Subresource == "status" {
			m.ManagedFields = append(m.ManagedFields, e)
		}
	}
	return m
}

// countMirrors returns an error if the node already has the maximum number of mirror pods.
func (p *Plugin) countMirrors(w write) error {
	pods, err := p.Pods.List(labels.Everything())
	if err != nil {
		return err
	}
	n := 0
	for _, pod := range pods {
		if nodeutil.IsMirrorPod(pod) && pod.Spec.NodeName == w.node {
			n++
		}
	}
	if n >= maxMirrors {
		return w.refuse("node %q already has %d mirror pods, which is the maximum", w.node, n)
	}
	return nil
}

// countSlices returns an error if the node already has the maximum number of resource slices.
func (p *Plugin) countSlices(ctx context.Context, w write) error {
	own := fields.OneTermEqualSelector(resourcev1.ResourceSliceSelectorNodeName, w.node)
	list, err := p.Client.ResourceV1().ResourceSlices().List(ctx, metav1.ListOptions{FieldSelector: own.String()})
	if err != nil {
		return err
	}
	if n := len(list.Items); n >= maxSlices {
		return w.refuse("node %q already has %d resource slices, and cannot create more", w.node, n)
	}
	return nil
}
