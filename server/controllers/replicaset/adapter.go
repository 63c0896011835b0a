package replicaset

import (
	"context"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/kubernetes"
	appslisters "k8s.io/client-go/listers/apps/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/utils/ptr"

	"skiff/server/controllers/reconcile/controllerref"
)

// adapter abstracts the differences between ReplicaSets and ReplicationControllers. Returned
// objects may share memory with the cache and are read-only.
type adapter interface {
	gvk() schema.GroupVersionKind
	source() cache.SharedIndexInformer
	enqueueAdopters(pod *corev1.Pod, enqueue func(string))
	get(namespace, name string) (*appsv1.ReplicaSet, error)
	getLive(ctx context.Context, namespace, name string) (metav1.Object, error)
	// siblings returns rs and all other objects with the same controller.
	siblings(rs *appsv1.ReplicaSet) ([]*appsv1.ReplicaSet, error)
	updateStatus(ctx context.Context, rs *appsv1.ReplicaSet, s appsv1.ReplicaSetStatus) error
	// countsTerminating reports whether the kind's status has a terminatingReplicas field.
	countsTerminating() bool
	// object returns the object for events.
	object(rs *appsv1.ReplicaSet) runtime.Object
}

type replicaSets struct {
	client   kubernetes.Interface
	informer cache.SharedIndexInformer
	lister   appslisters.ReplicaSetLister
}

func (r replicaSets) gvk() schema.GroupVersionKind {
	return appsv1.SchemeGroupVersion.WithKind("ReplicaSet")
}
func (r replicaSets) source() cache.SharedIndexInformer { return r.informer }

func (r replicaSets) enqueueAdopters(pod *corev1.Pod, enqueue func(string)) {
	controllerref.EnqueueMatching(r.informer.GetIndexer(), pod, func(rs *appsv1.ReplicaSet) *metav1.LabelSelector { return rs.Spec.Selector }, enqueue)
}

func (r replicaSets) get(namespace, name string) (*appsv1.ReplicaSet, error) {
	return r.lister.ReplicaSets(namespace).Get(name)
}

func (r replicaSets) getLive(ctx context.Context, namespace, name string) (metav1.Object, error) {
	return r.client.AppsV1().ReplicaSets(namespace).Get(ctx, name, metav1.GetOptions{})
}

func (r replicaSets) siblings(rs *appsv1.ReplicaSet) ([]*appsv1.ReplicaSet, error) {
	ref := metav1.GetControllerOfNoCopy(rs)
	if ref == nil {
		return []*appsv1.ReplicaSet{rs}, nil
	}
	all, err := r.lister.ReplicaSets(rs.Namespace).List(labels.Everything())
	if err != nil {
		return nil, err
	}
	var same []*appsv1.ReplicaSet
	for _, s := range all {
		if other := metav1.GetControllerOfNoCopy(s); other != nil && other.UID == ref.UID {
			same = append(same, s)
		}
	}
	return same, nil
}

func (r replicaSets) updateStatus(ctx context.Context, rs *appsv1.ReplicaSet, s appsv1.ReplicaSetStatus) error {
	update := *rs
	update.Status = s
	_, err := r.client.AppsV1().ReplicaSets(rs.Namespace).UpdateStatus(ctx, &update, metav1.UpdateOptions{})
	return err
}

func (r replicaSets) countsTerminating() bool { return true }

func (r replicaSets) object(rs *appsv1.ReplicaSet) runtime.Object { return rs }

type replicationControllers struct {
	client   kubernetes.Interface
	informer cache.SharedIndexInformer
	lister   corelisters.ReplicationControllerLister
}

func (r replicationControllers) gvk() schema.GroupVersionKind {
	return corev1.SchemeGroupVersion.WithKind("ReplicationController")
}
func (r replicationControllers) source() cache.SharedIndexInformer { return r.informer }

func (r replicationControllers) enqueueAdopters(pod *corev1.Pod, enqueue func(string)) {
	selector := func(rc *corev1.ReplicationController) *metav1.LabelSelector {
		return &metav1.LabelSelector{MatchLabels: rc.Spec.Selector}
	}
	controllerref.EnqueueMatching(r.informer.GetIndexer(), pod, selector, enqueue)
}

func (r replicationControllers) get(namespace, name string) (*appsv1.ReplicaSet, error) {
	rc, err := r.lister.ReplicationControllers(namespace).Get(name)
	if err != nil {
		return nil, err
	}
	return asReplicaSet(rc), nil
}

func (r replicationControllers) getLive(ctx context.Context, namespace, name string) (metav1.Object, error) {
	return r.client.CoreV1().ReplicationControllers(namespace).Get(ctx, name, metav1.GetOptions{})
}

func (r replicationControllers) siblings(rs *appsv1.ReplicaSet) ([]*appsv1.ReplicaSet, error) {
	return []*appsv1.ReplicaSet{rs}, nil
}

func (r replicationControllers) updateStatus(ctx context.Context, rs *appsv1.ReplicaSet, s appsv1.ReplicaSetStatus) error {
	rc, err := r.lister.ReplicationControllers(rs.Namespace).Get(rs.Name)
	if err != nil {
		return err
	}
	update := *rc
	update.Status = corev1.ReplicationControllerStatus{
		Replicas: s.Replicas, FullyLabeledReplicas: s.FullyLabeledReplicas, ReadyReplicas: s.ReadyReplicas,
		AvailableReplicas: s.AvailableReplicas, ObservedGeneration: s.ObservedGeneration,
	}
	for _, c := range s.Conditions {
		update.Status.Conditions = append(update.Status.Conditions, corev1.ReplicationControllerCondition{
			Type: corev1.ReplicationControllerConditionType(c.Type), Status: c.Status,
			LastTransitionTime: c.LastTransitionTime, Reason: c.Reason, Message: c.Message,
		})
	}
	_, err = r.client.CoreV1().ReplicationControllers(rs.Namespace).UpdateStatus(ctx, &update, metav1.UpdateOptions{})
	return err
}

func (r replicationControllers) countsTerminating() bool { return false }

func (r replicationControllers) object(rs *appsv1.ReplicaSet) runtime.Object {
	return &corev1.ReplicationController{ObjectMeta: rs.ObjectMeta}
}

// asReplicaSet converts rc to a ReplicaSet.
func asReplicaSet(rc *corev1.ReplicationController) *appsv1.ReplicaSet {
	rs := &appsv1.ReplicaSet{ObjectMeta: rc.ObjectMeta, Spec: appsv1.ReplicaSetSpec{
		Replicas: rc.Spec.Replicas, MinReadySeconds: rc.Spec.MinReadySeconds,
		Selector: &metav1.LabelSelector{MatchLabels: rc.Spec.Selector},
	}}
	rs.Spec.Template = ptr.Deref(rc.Spec.Template, rs.Spec.Template)
	rs.Status = appsv1.ReplicaSetStatus{
		Replicas: rc.Status.Replicas, FullyLabeledReplicas: rc.Status.FullyLabeledReplicas, ReadyReplicas: rc.Status.ReadyReplicas,
		AvailableReplicas: rc.Status.AvailableReplicas, ObservedGeneration: rc.Status.ObservedGeneration,
	}
	for _, c := range rc.Status.Conditions {
		rs.Status.Conditions = append(rs.Status.Conditions, appsv1.ReplicaSetCondition{
			Type: appsv1.ReplicaSetConditionType(c.Type), Status: c.Status,
			LastTransitionTime: c.LastTransitionTime, Reason: c.Reason, Message: c.Message,
		})
	}
	return rs
}
