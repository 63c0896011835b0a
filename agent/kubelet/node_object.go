package kubelet

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"k8s.io/apimachinery/pkg/util/resourceversion"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// nodeObject is the last known Node object. It is safe for concurrent use.
type nodeObject struct {
	name   string
	events *events
	log    *slog.Logger

	mu   sync.Mutex
	node *corev1.Node
	// registered is true once the object has existed during this run. deleted is true if it was
	// deleted since, and deletedUID is then its UID.
	registered, deleted bool
	deletedUID          types.UID
	// changed is closed when the object changes. It is nil if nobody waits for that.
	changed chan struct{}
}

// get returns the object, which must not be modified.
func (o *nodeObject) get() (*corev1.Node, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.node == nil {
		return nil, errors.New("the node is not registered yet")
	}
	return o.node, nil
}

// labels returns the object's labels, which must not be modified.
func (o *nodeObject) labels() (map[string]string, error) {
	n, err := o.get()
	if err != nil {
		return nil, err
	}
	return n.Labels, nil
}

// setRegistered stores the object that the kubelet has registered.
func (o *nodeObject) setRegistered(n *corev1.Node) {
	o.observe(n)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.registered = true
}

// observe stores an object from the API and reports whether it is new. Informer events and
// responses to the kubelet's own writes may arrive out of order, so older versions are ignored.
func (o *nodeObject) observe(n *corev1.Node) (news bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.node != nil && o.node.UID == n.UID {
		if c, err := resourceversion.CompareResourceVersion(n.ResourceVersion, o.node.ResourceVersion); err == nil && c <= 0 {
			return false
		}
		if o.node.Spec.Unschedulable != n.Spec.Unschedulable {
			o.events.nodeStatus(schedulable(n))
		}
	}
	if !o.acceptLocked(n) {
		return false
	}
	if n.UID != "" && (o.node == nil || o.node.UID != n.UID) {
		o.events.setNodeRef(n.Name, n.UID)
	}
	o.node = n
	if o.changed != nil {
		close(o.changed)
		o.changed = nil
	}
	return true
}

// waitFor waits until ok returns true for the object.
func (o *nodeObject) waitFor(ctx context.Context, ok func(*corev1.Node) bool) error {
	for {
		o.mu.Lock()
		if o.node != nil && ok(o.node) {
			o.mu.Unlock()
			return nil
		}
		if o.changed == nil {
			o.changed = make(chan struct{})
		}
		changed := o.changed
		o.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func schedulable(n *corev1.Node) string {
	if n.Spec.Unschedulable {
		return "NodeNotSchedulable"
	}
	return "NodeSchedulable"
}

// setDeleted records that the object was deleted. An administrator who deletes it wants the node
// out of the cluster. So, like upstream's, the kubelet does not register again until it is
// restarted. Others may recreate the object, though.
func (o *nodeObject) setDeleted(uid types.UID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.node == nil || o.node.UID != uid {
		return
	}
	o.node = nil
	if !o.registered || o.deleted {
		return
	}
	o.deleted, o.deletedUID = true, uid
	o.log.Error("this node was deleted from the cluster and runs no new pods; restart skiff to join again, with its volumes",
		"node", o.name)
}

// isDeleted reports whether the object was deleted during this run and does not exist again.
func (o *nodeObject) isDeleted() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.deleted
}

// NodeDeleted reports whether the Node object was deleted since the start, and does not exist again.
func (k *Kubelet) NodeDeleted() bool { return k.node.isDeleted() }

// acceptLocked reports whether n is the node's current object, and not a late event about the
// deleted one.
func (o *nodeObject) acceptLocked(n *corev1.Node) bool {
	if !o.deleted {
		return true
	}
	if n.UID != "" && n.UID == o.deletedUID {
		return false
	}
	o.deleted = false
	o.log.Info("this node's Node object was recreated", "node", o.name)
	return true
}
