package podtopologyspread

import (
	"maps"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	appslisters "k8s.io/client-go/listers/apps/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
)

// owners finds the services and controllers that pods belong to.
type owners struct {
	services     corelisters.ServiceLister
	controllers  corelisters.ReplicationControllerLister
	replicaSets  appslisters.ReplicaSetLister
	statefulSets appslisters.StatefulSetLister
	synced       []cache.DoneChecker
}

func newOwners(f informers.Factory) owners {
	services, controllers := f.Services(), f.ReplicationControllers()
	replicaSets, statefulSets := f.ReplicaSets(), f.StatefulSets()
	return owners{
		services: services.Lister(), controllers: controllers.Lister(),
		replicaSets: replicaSets.Lister(), statefulSets: statefulSets.Lister(),
		synced: []cache.DoneChecker{
			services.Informer().HasSyncedChecker(), controllers.Informer().HasSyncedChecker(),
			replicaSets.Informer().HasSyncedChecker(), statefulSets.Informer().HasSyncedChecker(),
		},
	}
}

// selector returns a selector for the pods that have the same services and controller as pod. It is
// empty if pod has neither.
func (o owners) selector(pod *corev1.Pod) labels.Selector {
	selector := o.serviceLabels(pod).AsSelector()
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil {
		return selector
	}
	requirements, _ := o.of(pod.Namespace, owner).Requirements()
	return selector.Add(requirements...)
}

// serviceLabels returns the combined selectors of the pod's services. They cannot conflict, because
// the pod matches all of them.
func (o owners) serviceLabels(pod *corev1.Pod) labels.Set {
	all := labels.Set{}
	services, _ := o.services.Services(pod.Namespace).List(labels.Everything()) // reads from memory and cannot fail
	for _, service := range services {
		if selects(service.Spec.Selector, pod.Labels) {
			maps.Copy(all, service.Spec.Selector)
		}
	}
	return all
}

// selects reports whether a service's selector matches the pod. It avoids the cost of a
// labels.Selector for each service. A service without a selector has no pods.
func selects(selector, podLabels map[string]string) bool {
	for key, value := range selector {
		if has, ok := podLabels[key]; !ok || has != value {
			return false
		}
	}
	return selector != nil
}

// of returns the selector of a controller. It matches nothing if the controller does not exist or
// has an unknown kind.
func (o owners) of(namespace string, owner *metav1.OwnerReference) labels.Selector {
	var selector *metav1.LabelSelector
	switch owner.APIVersion + "/" + owner.Kind {
	case corev1.SchemeGroupVersion.String() + "/ReplicationController":
		if rc, err := o.controllers.ReplicationControllers(namespace).Get(owner.Name); err == nil {
			selector = &metav1.LabelSelector{MatchLabels: rc.Spec.Selector}
		}
	case appsv1.SchemeGroupVersion.String() + "/ReplicaSet":
		if rs, err := o.replicaSets.ReplicaSets(namespace).Get(owner.Name); err == nil {
			selector = rs.Spec.Selector
		}
	case appsv1.SchemeGroupVersion.String() + "/StatefulSet":
		if ss, err := o.statefulSets.StatefulSets(namespace).Get(owner.Name); err == nil {
			selector = ss.Spec.Selector
		}
	}
	parsed, err := metav1.LabelSelectorAsSelector(selector)
	if err != nil {
		return labels.Nothing()
	}
	return parsed
}
