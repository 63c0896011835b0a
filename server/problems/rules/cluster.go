package rules

import (
	"cmp"
	"slices"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/volumes"
	"skiff/internal/kube/workload"
	"skiff/internal/protocol/health"
	"skiff/store"
)

// Cluster is a snapshot of all that the rules look at. Its objects are shared, and sorted by namespace and name.
type Cluster struct {
	Now time.Time
	// Self is the server that looks.
	Self    string
	Servers []store.Server
	Boxes   map[string]health.Box
	// Connected are the agents with a tunnel to this server.
	Connected []string
	// ClockOffsets say by how much the clocks of nodes are ahead of this server's.
	ClockOffsets map[string]time.Duration
	// Checked are the problems that other components have found, and Summary has their part of it.
	Checked []health.Problem
	Summary health.Summary
	// RouteWarnings are those of the ingress controller, as the events that it has recorded once.
	RouteWarnings []corev1.Event
	// NameWarnings are likewise those about DNS settings and names in the LAN.
	NameWarnings []corev1.Event
	// OtherPolicyEngine is set if Skiff does not enforce NetworkPolicies.
	OtherPolicyEngine bool
	// Warning returns the latest warning about an object, or a zero event.
	Warning func(metav1.Object) corev1.Event `json:"-"`

	Nodes           []*corev1.Node
	Namespaces      []*corev1.Namespace
	Pods            []*corev1.Pod
	Claims          []*corev1.PersistentVolumeClaim
	Volumes         []*corev1.PersistentVolume
	Services        []*corev1.Service
	EndpointSlices  []*discoveryv1.EndpointSlice
	Deployments     []*appsv1.Deployment
	ReplicaSets     []*appsv1.ReplicaSet
	StatefulSets    []*appsv1.StatefulSet
	DaemonSets      []*appsv1.DaemonSet
	Jobs            []*batchv1.Job
	CronJobs        []*batchv1.CronJob
	Ingresses       []*networkingv1.Ingress
	IngressClasses  []*networkingv1.IngressClass
	NetworkPolicies []*networkingv1.NetworkPolicy
	Validating      []*admissionv1.ValidatingWebhookConfiguration
	Mutating        []*admissionv1.MutatingWebhookConfiguration

	Charts, Upgrades, APIServices, Gateways, Routes []*Custom

	// active are the pods that have not ended.
	active    []*pod
	workloads map[health.Object]metav1.Object
	// users has the pods on a node, of a workload, with a claim, or behind a Service.
	users map[health.Object][]*pod
	// serving has the Services with a ready endpoint.
	serving  map[health.Object]bool
	findings []*finding
}

// Custom has the fields that the rules need of kinds from outside of k8s.io/api.
type Custom struct {
	metav1.TypeMeta
	Metadata struct{ Namespace, Name string }
	Spec     struct {
		TargetNamespace string
		Service         struct{ Namespace, Name string }
		Hostnames       []string
		Rules           []struct {
			BackendRefs []struct{ Namespace, Name string }
		}
	}
	Status struct {
		Phase, Message string
		Conditions     []metav1.Condition
		Parents        []struct {
			ControllerName string
			Conditions     []metav1.Condition
		}
	}
}

func (o *Custom) ref() health.Object {
	return health.Object{APIVersion: o.APIVersion, Kind: o.Kind, Namespace: o.Metadata.Namespace, Name: o.Metadata.Name}
}

type pod struct {
	*corev1.Pod
	ref, workload health.Object
	// application is NAMESPACE/NAME.
	application string
	// diagnosed is true once a rule has found its problem. Later rules would only find consequences.
	diagnosed bool
}

func (p *pod) condition(kind corev1.PodConditionType) corev1.PodCondition {
	return first(p.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == kind })
}

// first returns the first element that is wanted, or the zero value.
func first[T any](list []T, wanted func(T) bool) (found T) {
	if i := slices.IndexFunc(list, wanted); i >= 0 {
		return list[i]
	}
	return found
}

// Sort sorts objects by namespace and name.
func Sort[T metav1.Object](list []T) {
	slices.SortFunc(list, func(a, b T) int {
		return cmp.Or(cmp.Compare(a.GetNamespace(), b.GetNamespace()), cmp.Compare(a.GetName(), b.GetName()))
	})
}

// get returns an object of a sorted list, or nil.
func get[T metav1.Object](list []T, namespace, name string) (found T) {
	if i, ok := slices.BinarySearchFunc(list, name, func(o T, name string) int {
		return cmp.Or(cmp.Compare(o.GetNamespace(), namespace), cmp.Compare(o.GetName(), name))
	}); ok {
		return list[i]
	}
	return found
}

type object interface {
	runtime.Object
	metav1.Object
}

func addWorkloads[T object](c *Cluster, list []T) {
	for _, o := range list {
		c.workloads[workload.Ref(o)] = o
	}
}

func (c *Cluster) index() {
	c.workloads, c.users, c.serving = map[health.Object]metav1.Object{}, map[health.Object][]*pod{}, map[health.Object]bool{}
	addWorkloads(c, c.Deployments)
	addWorkloads(c, c.ReplicaSets)
	addWorkloads(c, c.StatefulSets)
	addWorkloads(c, c.DaemonSets)
	addWorkloads(c, c.Jobs)
	addWorkloads(c, c.CronJobs)
	use := func(o health.Object, p *pod) { c.users[o] = append(c.users[o], p) }
	for _, o := range c.Pods {
		if o.Status.Phase == corev1.PodSucceeded || o.Status.Phase == corev1.PodFailed {
			continue
		}
		p := c.podOf(o)
		c.active = append(c.active, p)
		use(health.Node(p.Spec.NodeName), p)
		use(p.workload, p)
		for name := range volumes.Claims(o) {
			use(claimRef(p.Namespace, name), p)
		}
	}
	for _, s := range c.EndpointSlices {
		service := health.Core("Service", s.Namespace, s.Labels[discoveryv1.LabelServiceName])
		for _, e := range s.Endpoints {
			c.serving[service] = c.serving[service] || ptr.Deref(e.Conditions.Ready, true)
			if p := get(c.active, s.Namespace, ptr.Deref(e.TargetRef, corev1.ObjectReference{}).Name); p != nil {
				use(service, p)
			}
		}
	}
}

func (c *Cluster) podOf(o *corev1.Pod) *pod {
	p := &pod{Pod: o, ref: health.Core("Pod", o.Namespace, o.Name)}
	p.workload, p.application = c.top(p.ref, o)
	return p
}

// top returns the workload and the application of an object.
func (c *Cluster) top(ref health.Object, o metav1.Object) (health.Object, string) {
	top, name := workload.Lookup(func(ref health.Object) metav1.Object { return c.workloads[ref] }).Top(ref, o)
	return top, ref.Namespace + "/" + name
}

// undiagnosed returns the pods that should run, and have no finding yet.
func (c *Cluster) undiagnosed(yield func(*pod) bool) {
	for _, p := range c.active {
		if !p.diagnosed && p.DeletionTimestamp == nil && !yield(p) {
			return
		}
	}
}

func claimRef(namespace, name string) health.Object {
	return health.Core("PersistentVolumeClaim", namespace, name)
}

// Leader returns the name of the leader, "" if there is none.
func (c *Cluster) Leader() string {
	return first(c.Servers, func(s store.Server) bool { return s.Leader }).ID
}

func (c *Cluster) isUnreachable(server string) bool {
	return slices.ContainsFunc(c.Servers, func(s store.Server) bool { return s.ID == server && !s.Reachable })
}

func (c *Cluster) isUpgrading() bool {
	return slices.ContainsFunc(c.Upgrades, func(u *Custom) bool { return u.Status.Phase == "Upgrading" })
}

// olderThan reports whether more than d has passed since all of the times.
func (c *Cluster) olderThan(d time.Duration, times ...metav1.Time) bool {
	return !slices.ContainsFunc(times, func(t metav1.Time) bool { return c.Now.Sub(t.Time) <= d })
}
