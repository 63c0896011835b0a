// Package kubernetesservice maintains the service default/kubernetes and its endpoints,
// through which pods reach the API servers.
package kubernetesservice

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	discoverylisters "k8s.io/client-go/listers/discovery/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/services"
)

const (
	name = "kubernetes"
	key  = metav1.NamespaceDefault + "/" + name
	// labelSkipMirror prevents the mirroring controller from creating a second slice.
	labelSkipMirror = "endpointslice.kubernetes.io/skip-mirror"
)

// Config configures the endpoints.
type Config struct {
	// Addresses returns the addresses at which pods reach the API servers. It is called on each
	// reconcile. Only addresses of the same family as the first one are published.
	Addresses func() []netip.Addr
	// NodeName, if not nil, returns the name of the server with one of them, "" if that is unknown. The traffic
	// policy Local needs it.
	NodeName func(netip.Addr) string
	// Changed, if not nil, receives a value when the result of Addresses changed.
	Changed <-chan struct{}
	// Port is the port that the API servers listen on.
	Port int32
	// ServiceIP is the service's cluster IP, the first address of the service range.
	ServiceIP netip.Addr
}

// New returns the controller. It has a single key.
func New(client kubernetes.Interface, f informers.Factory, cfg Config) reconcile.Controller {
	svc, ep, slice, ns := f.Services(), f.Endpoints(), f.EndpointSlices(), f.Namespaces()
	r := &reconciler{Config: cfg, client: client, services: svc.Lister(), endpoints: ep.Lister(), slices: slice.Lister(), namespaces: ns.Lister()}
	return reconcile.Controller{
		Name: "kubernetes-service", Reconciler: r, Keys: []string{key},
		Sources: []reconcile.Source{
			reconcile.ForOne(svc.Informer(), key), reconcile.ForOne(ep.Informer(), key), reconcile.ForOne(slice.Informer(), key),
			reconcile.Watch(ns.Informer(), func(old, new *corev1.Namespace, enqueue func(string)) {
				if old == nil && new.Name == metav1.NamespaceDefault {
					enqueue(key)
				}
			}),
		},
		Start: reconcile.OnSignal(cfg.Changed, key),
	}
}

type reconciler struct {
	Config
	client     kubernetes.Interface
	services   corelisters.ServiceLister
	endpoints  corelisters.EndpointsLister
	slices     discoverylisters.EndpointSliceLister
	namespaces corelisters.NamespaceLister
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, _ string) (reconcile.Result, error) {
	if _, err := r.namespaces.Get(metav1.NamespaceDefault); apierrors.IsNotFound(err) {
		return reconcile.Result{}, nil // the creation of the namespace triggers another reconcile
	}
	if err := r.service(ctx); err != nil {
		return reconcile.Result{}, fmt.Errorf("update service %s: %w", key, err)
	}
	addrs := r.addresses()
	if len(addrs) == 0 {
		return reconcile.Result{}, nil // keep the published endpoints
	}
	if err := r.publish(ctx, addrs); err != nil {
		return reconcile.Result{}, fmt.Errorf("publish endpoints of %s: %w", key, err)
	}
	return reconcile.Result{}, nil
}

func (r *reconciler) addresses() []netip.Addr {
	all := r.Addresses()
	if len(all) == 0 {
		return nil
	}
	first := all[0].Unmap()
	var out []netip.Addr
	for _, a := range all {
		if a = a.Unmap(); a.Is4() == first.Is4() {
			out = append(out, a)
		}
	}
	slices.SortFunc(out, netip.Addr.Compare)
	return slices.Compact(out)
}

func (r *reconciler) nodeName(a netip.Addr) *string {
	if r.NodeName != nil {
		if name := r.NodeName(a); name != "" {
			return &name
		}
	}
	return nil
}

func (r *reconciler) service(ctx context.Context) error {
	ports := []corev1.ServicePort{{Name: "https", Protocol: corev1.ProtocolTCP, Port: 443, TargetPort: intstr.FromInt32(r.Port)}}
	have, err := r.services.Services(metav1.NamespaceDefault).Get(name)
	if apierrors.IsNotFound(err) {
		family := corev1.IPv4Protocol
		if r.ServiceIP.Is6() {
			family = corev1.IPv6Protocol
		}
		return services.Create(ctx, r.client, &corev1.Service{
			Name: name, Namespace: metav1.NamespaceDefault, Labels: map[string]string{"provider": "kubernetes", "component": "apiserver"},
			Spec: corev1.ServiceSpec{
				Type: corev1.ServiceTypeClusterIP, ClusterIP: r.ServiceIP.String(), Ports: ports, SessionAffinity: corev1.ServiceAffinityNone,
				IPFamilies: []corev1.IPFamily{family}, IPFamilyPolicy: ptr.To(corev1.IPFamilyPolicySingleStack),
			},
		})
	}
	if err != nil {
		return err
	}
	if len(have.Spec.Ports) > 0 {
		ports[0].NodePort = have.Spec.Ports[0].NodePort // an administrator may have changed the type
	}
	if apiequality.Semantic.DeepEqual(have.Spec.Ports, ports) {
		return nil
	}
	update := have.DeepCopy()
	update.Spec.Ports = ports
	_, err = r.client.CoreV1().Services(metav1.NamespaceDefault).Update(ctx, update, metav1.UpdateOptions{})
	return err
}

func (r *reconciler) publish(ctx context.Context, addrs []netip.Addr) error {
	if err := r.publishEndpoints(ctx, addrs); err != nil {
		return err
	}
	return r.publishSlice(ctx, addrs)
}

func (r *reconciler) publishEndpoints(ctx context.Context, addrs []netip.Addr) error {
	want := corev1.EndpointSubset{Ports: []corev1.EndpointPort{{Name: "https", Port: r.Port, Protocol: corev1.ProtocolTCP}}}
	for _, a := range addrs {
		want.Addresses = append(want.Addresses, corev1.EndpointAddress{IP: a.String(), NodeName: r.nodeName(a)})
	}
	subsets := []corev1.EndpointSubset{want}
	have, err := r.endpoints.Endpoints(metav1.NamespaceDefault).Get(name)
	if apierrors.IsNotFound(err) {
		_, err = r.client.CoreV1().Endpoints(metav1.NamespaceDefault).Create(ctx, &corev1.Endpoints{
			Name: name, Namespace: metav1.NamespaceDefault, Labels: map[string]string{labelSkipMirror: "true"},
			Subsets: subsets,
		}, metav1.CreateOptions{})
		if apierrors.IsAlreadyExists(err) {
			return nil // the cache is stale; its update triggers another reconcile
		}
		return err
	}
	if err != nil || apiequality.Semantic.DeepEqual(have.Subsets, subsets) && have.Labels[labelSkipMirror] == "true" {
		return err
	}
	update := have.DeepCopy()
	update.Subsets = subsets
	metav1.SetMetaDataLabel(&update.ObjectMeta, labelSkipMirror, "true")
	_, err = r.client.CoreV1().Endpoints(metav1.NamespaceDefault).Update(ctx, update, metav1.UpdateOptions{})
	return err
}

func (r *reconciler) publishSlice(ctx context.Context, addrs []netip.Addr) error {
	family := discoveryv1.AddressTypeIPv4
	if addrs[0].Is6() {
		family = discoveryv1.AddressTypeIPv6
	}
	want := &discoveryv1.EndpointSlice{
		Name: name, Namespace: metav1.NamespaceDefault, Labels: map[string]string{discoveryv1.LabelServiceName: name},
		AddressType: family,
		Ports:       []discoveryv1.EndpointPort{{Name: new("https"), Port: new(r.Port), Protocol: ptr.To(corev1.ProtocolTCP)}},
	}
	for _, a := range addrs {
		want.Endpoints = append(want.Endpoints, discoveryv1.Endpoint{
			Addresses: []string{a.String()}, NodeName: r.nodeName(a), Conditions: discoveryv1.EndpointConditions{Ready: new(true)},
		})
	}
	return services.EnsureSlice(ctx, r.client, r.slices, want)
}
