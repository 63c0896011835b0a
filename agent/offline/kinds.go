package offline

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/protocol/clusterinfo"
)

// object is an API object with a protobuf encoding.
type object interface {
	runtime.Object
	metav1.Object
	Marshal() ([]byte, error)
	Unmarshal([]byte) error
}

// kind describes a kind whose informer cache is saved to disk.
type kind struct {
	bucket bucket
	object func() object
	list   func() runtime.Object
	source func(c kubernetes.Interface, node string) *cache.ListWatch
	// urgent reports whether a change must be written promptly; nil means never.
	urgent func(before, now object) bool
	// trim returns the part of an object that is saved; nil means all of it.
	trim func(object) object
}

var kinds = []*kind{
	{
		bucket: bucketPod,
		object: func() object { return &corev1.Pod{} },
		list:   func() runtime.Object { return &corev1.PodList{} },
		source: func(c kubernetes.Interface, node string) *cache.ListWatch {
			return source(c.CoreV1().Pods(""), fields.OneTermEqualSelector("spec.nodeName", node).String())
		},
		urgent: podChanged,
	},
	{
		bucket: "nodes",
		object: func() object { return &corev1.Node{} },
		list:   func() runtime.Object { return &corev1.NodeList{} },
		source: func(c kubernetes.Interface, _ string) *cache.ListWatch { return source(c.CoreV1().Nodes(), "") },
		trim:   trimNode,
	},
	{
		bucket: "services",
		object: func() object { return &corev1.Service{} },
		list:   func() runtime.Object { return &corev1.ServiceList{} },
		source: func(c kubernetes.Interface, _ string) *cache.ListWatch { return source(c.CoreV1().Services(""), "") },
	},
	{
		bucket: "endpointslices",
		object: func() object { return &discoveryv1.EndpointSlice{} },
		list:   func() runtime.Object { return &discoveryv1.EndpointSliceList{} },
		source: func(c kubernetes.Interface, _ string) *cache.ListWatch {
			return source(c.DiscoveryV1().EndpointSlices(""), "")
		},
	},
	{
		bucket: "namespaces",
		object: func() object { return &corev1.Namespace{} },
		list:   func() runtime.Object { return &corev1.NamespaceList{} },
		source: func(c kubernetes.Interface, _ string) *cache.ListWatch { return source(c.CoreV1().Namespaces(), "") },
	},
	{
		bucket: clusterinfo.DNSName,
		object: func() object { return &corev1.ConfigMap{} },
		list:   func() runtime.Object { return &corev1.ConfigMapList{} },
		source: func(c kubernetes.Interface, _ string) *cache.ListWatch {
			return source(c.CoreV1().ConfigMaps(clusterinfo.Namespace), fields.OneTermEqualSelector(metav1.ObjectNameField, clusterinfo.DNSName).String())
		},
	},
}

// podChanged reports whether a pod's change must be saved promptly. It ignores the pod's status
// except for the phase, because the kubelet computes the status again from the runtime.
func podChanged(before, now object) bool {
	old, pod := before.(*corev1.Pod), now.(*corev1.Pod)
	return old.UID != pod.UID || old.Generation != pod.Generation || old.Status.Phase != pod.Status.Phase ||
		(old.DeletionTimestamp == nil) != (pod.DeletionTimestamp == nil)
}

// trimNode drops the fields that change with every heartbeat, so that heartbeats cause no writes,
// and fields that are not needed offline.
func trimNode(o object) object {
	n := *o.(*corev1.Node)
	n.ResourceVersion = ""
	n.Status.Images, n.Status.VolumesInUse, n.Status.VolumesAttached = nil, nil, nil
	conditions := make([]corev1.NodeCondition, len(n.Status.Conditions))
	for i, c := range n.Status.Conditions {
		c.LastHeartbeatTime = metav1.Time{}
		conditions[i] = c
	}
	n.Status.Conditions = conditions
	return &n
}

// lister is the common part of the typed clients.
type lister[L runtime.Object] interface {
	List(context.Context, metav1.ListOptions) (L, error)
	Watch(context.Context, metav1.ListOptions) (watch.Interface, error)
}

func source[L runtime.Object](c lister[L], selector string) *cache.ListWatch {
	return &cache.ListWatch{
		ListWithContextFunc: func(ctx context.Context, o metav1.ListOptions) (runtime.Object, error) {
			o.FieldSelector = selector
			return c.List(ctx, o)
		},
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			o.FieldSelector = selector
			return c.Watch(ctx, o)
		},
	}
}
