package quota

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	quotav1 "k8s.io/apiserver/pkg/quota/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/ptr"
)

var services = &Evaluator{
	Resource: schema.GroupResource{Resource: "services"},
	alias:    corev1.ResourceServices,
	tracks: func(name corev1.ResourceName) bool {
		return name == corev1.ResourceServicesNodePorts || name == corev1.ResourceServicesLoadBalancers
	},
	usage: func(_ context.Context, _ *Meter, obj runtime.Object) (corev1.ResourceList, error) {
		return serviceUsage(obj), nil
	},
	chargesUpdate: func(subresource string, _, _ runtime.Object) bool { return subresource == "" },
	changed:       func(obj, old runtime.Object) bool { return !quotav1.Equals(serviceUsage(obj), serviceUsage(old)) },
	list: func(ctx context.Context, c kubernetes.Interface, namespace string) (runtime.Object, error) {
		return c.CoreV1().Services(namespace).List(ctx, metav1.ListOptions{})
	},
}

func serviceUsage(obj runtime.Object) corev1.ResourceList {
	spec := &obj.(*corev1.Service).Spec
	var ports, balancers int64
	switch spec.Type {
	case corev1.ServiceTypeNodePort:
		ports = int64(len(spec.Ports))
	case corev1.ServiceTypeLoadBalancer:
		balancers = 1
		for _, p := range spec.Ports {
			if p.NodePort != 0 || ptr.Deref(spec.AllocateLoadBalancerNodePorts, true) {
				ports++
			}
		}
	}
	return corev1.ResourceList{corev1.ResourceServicesNodePorts: number(ports), corev1.ResourceServicesLoadBalancers: number(balancers)}
}
