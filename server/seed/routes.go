package seed

import (
	"context"
	"crypto/x509"
	"net/netip"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"skiff/internal/kube/grant"
	"skiff/internal/migrate/objects"
	"skiff/server/controllers/ingress/translate"
	"skiff/server/registry"
	"skiff/store"
)

// checkRoutes adds what the ingress controller will say of the stored Ingresses and routes to the notes.
func (l *loader) checkRoutes(ctx context.Context) error {
	if l.cfg.Disabled.Ingress {
		return nil
	}
	s, never := &stored{ctx: ctx, loader: l}, func(int32) bool { return false }
	in := translate.Input{
		Now: time.Now(), Objects: s, IngressClasses: l.checks.classes, Ingresses: list[networkingv1.Ingress](s, networkingv1.Resource("ingresses")),
		GatewayClasses:  list[gatewayv1.GatewayClass](s, gatewayv1.Resource("gatewayclasses")),
		Gateways:        list[gatewayv1.Gateway](s, gatewayv1.Resource("gateways")),
		ListenerSets:    list[gatewayv1.ListenerSet](s, gatewayv1.Resource("listenersets")),
		ReferenceGrants: list[gatewayv1.ReferenceGrant](s, gatewayv1.Resource("referencegrants")),
		HTTPRoutes:      list[gatewayv1.HTTPRoute](s, gatewayv1.Resource("httproutes")),
		GRPCRoutes:      list[gatewayv1.GRPCRoute](s, gatewayv1.Resource("grpcroutes")),
		TLSRoutes:       list[gatewayv1.TLSRoute](s, gatewayv1.Resource("tlsroutes")),
		TCPRoutes:       list[gatewayv1.TCPRoute](s, gatewayv1.Resource("tcproutes")),
		UDPRoutes:       list[gatewayv1.UDPRoute](s, gatewayv1.Resource("udproutes")),
		ConfigMap: func(namespace, name string) *corev1.ConfigMap {
			return get[corev1.ConfigMap](s, "configmaps", namespace, name)
		},
		SystemCAs: func() []byte { return l.rootCA }, // it only matters here that there are some
		IsOpen:    never, IsBalanced: never, IsInside: l.isInside,
		HasTrustedProxies: len(l.cfg.Ingress.TrustedProxies) > 0, LoadBalancers: l.cfg.LoadBalancer().HasPools(),
	}
	for _, group := range grant.TraefikGroups {
		for _, resource := range translate.TraefikResources {
			for _, u := range list[unstructured.Unstructured](s, schema.GroupResource{Group: group, Resource: resource}) {
				in.Traefik, in.HasTraefik = append(in.Traefik, translate.ReadTraefik(u)), true
			}
		}
	}
	policies, err := l.crds.Policies(ctx)
	for _, resource := range policies {
		for _, u := range list[unstructured.Unstructured](s, resource) {
			in.Policies = append(in.Policies, translate.ReadPolicy(u))
		}
	}
	for _, w := range translate.Translate(in).Warnings {
		resource, _ := meta.UnsafeGuessKindToResource(w.Object.GroupVersionKind())
		if w.Object.Kind == "Gateway" { // the guess is "gatewaies"
			resource.Resource = "gateways"
		}
		l.warn(objects.Ref{Group: resource.Group, Resource: resource.Resource, Namespace: w.Object.Namespace, Name: w.Object.Name}, w.Message)
	}
	return err
}

func (l *loader) isInside(a netip.Addr) bool {
	return slices.ContainsFunc(slices.Concat(l.cfg.ClusterCIDRs, l.cfg.ServiceCIDRs), func(r netip.Prefix) bool { return r.Contains(a) })
}

// stored implements translate.Objects with a loader's store. What it cannot read counts as missing.
type stored struct {
	ctx context.Context //nolint:containedctx // the interface has none
	*loader
}

func list[T any](s *stored, resource schema.GroupResource) (all []*T) {
	objects, ok := s.registry.Store(resource)
	if !ok {
		return nil
	}
	found, _ := s.store.List(s.ctx, registry.KeyPrefix(resource), store.ListOptions{})
	for _, item := range found.Items {
		obj, err := objects.Decode(item.Key, item.Value, item.Revision)
		typed, ok := any(obj).(*T)
		if u, custom := obj.(*unstructured.Unstructured); custom && !ok {
			typed = new(T)
			err = runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, typed)
		}
		if err == nil {
			all = append(all, typed)
		}
	}
	return all
}

func get[T any](s *stored, resource, namespace, name string) *T {
	objects, _ := s.registry.Store(corev1.Resource(resource))
	obj, _ := objects.Get(s.ctx, namespace, name)
	typed, _ := any(obj).(*T)
	return typed
}

// Service implements translate.Objects.
func (s *stored) Service(namespace, name string) *corev1.Service {
	return get[corev1.Service](s, "services", namespace, name)
}

// Secret implements translate.Objects.
func (s *stored) Secret(namespace, name string) *corev1.Secret {
	return get[corev1.Secret](s, "secrets", namespace, name)
}

// NamespaceLabels implements translate.Objects.
func (s *stored) NamespaceLabels(name string) map[string]string {
	if namespace := get[corev1.Namespace](s, "namespaces", "", name); namespace != nil {
		return namespace.Labels
	}
	return nil
}

// Lookup implements translate.Objects. A report asks no name server: each name has an address for documentation.
func (*stored) Lookup(string) ([]netip.Addr, bool) {
	return []netip.Addr{netip.AddrFrom4([4]byte{192, 0, 2, 1})}, true
}

// Certificate implements translate.Objects.
func (*stored) Certificate(secret *corev1.Secret) (*x509.Certificate, error) {
	return translate.ParseCertificate(secret)
}
