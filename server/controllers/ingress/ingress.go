// Package ingress is the control plane of the built-in ingress proxy. It translates Ingresses and the objects of
// Gateway API, publishes the result for the nodes (package ingressconfig), and writes the objects' statuses.
//
// Its informers and controllers only start with the first such object.
package ingress

import (
	"context"
	"fmt"
	"net/netip"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/record"
	"k8s.io/utils/clock"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"skiff/internal/kube/grant"
	"skiff/internal/kube/informers"
	"skiff/internal/protocol/ingressconfig"
	"skiff/server/controllers/ingress/certificates"
	"skiff/server/controllers/ingress/translate"
	"skiff/server/controllers/reconcile"
)

// ClassName is the name of the IngressClass, and of the GatewayClass, that Skiff creates.
const ClassName = translate.ClassName

// Options are the user's settings.
type Options struct {
	// TrustedProxies may name the client of a request.
	TrustedProxies []netip.Prefix
	ACME           certificates.ACME
}

// Config configures the controllers.
type Config struct {
	Options
	// Disabled removes what the controllers have created, except for certificates.
	Disabled bool
	// LoadBalancers means that services of that type get addresses of their own, and not those of the nodes.
	LoadBalancers bool
	ReservedPorts []corev1.ContainerPort
	// ClusterRanges are those of pods and services. InPool, if not nil, reports whether an address is one for load balancers.
	ClusterRanges []netip.Prefix
	InPool        func(netip.Addr) bool
	// IsServer reports whether a node runs one of the cluster's servers.
	IsServer func(node string) bool
	// Warnings, if not nil, is kept up to date.
	Warnings *Warnings
	// OnServed, if not nil, gets the hosts after each translation.
	OnServed func(grant.Served)

	Client      kubernetes.Interface
	Dynamic     dynamic.Interface
	Definitions informers.Definitions
	Informers   informers.Factory
	Events      record.EventRecorder
	Clock       clock.WithDelayedExecution
}

// New returns the controllers of the ingress proxy. All but that of its class start with the first Ingress, IngressRoute or GatewayClass.
func New(cfg Config) []reconcile.Controller {
	routes := reconcile.Controller{
		Name: "ingress", Lazy: reconcile.NewLazy(func() ([]reconcile.Controller, error) { return newReconciler(cfg).controllers(), nil }),
		// After a change of the leader, the last Ingress may be gone and its configuration still there.
		Sources: []reconcile.Source{reconcile.ForOne(cfg.Informers.Services().Informer(), ingressconfig.Namespace+"/"+ingressconfig.ServiceName)},
	}
	if !cfg.Disabled {
		routes.NeededBy = append(traefikResources("ingressroutes"), networkingv1.Resource("ingresses"), gatewayv1.Resource("gatewayclasses"))
	}
	return []reconcile.Controller{{Name: "ingress-class", Keys: []string{ClassName}, Reconciler: reconcile.Func(cfg.reconcileClass)}, routes}
}

// reconcileClass creates the IngressClass when a leader starts. It is only the default if the cluster has no other class,
// so that an upgrade does not take Ingresses from an installed controller.
func (c Config) reconcileClass(ctx context.Context, _ string) (reconcile.Result, error) {
	api := c.Client.NetworkingV1().IngressClasses()
	classes, err := api.List(ctx, metav1.ListOptions{})
	if err != nil {
		return reconcile.Result{}, err
	}
	for i := range classes.Items {
		if class := &classes.Items[i]; class.Name == ClassName && c.Disabled && class.Spec.Controller == translate.IngressController {
			return reconcile.Result{}, reconcile.IgnoreNotFound(api.Delete(ctx, ClassName, metav1.DeleteOptions{}))
		} else if class.Name == ClassName {
			return reconcile.Result{}, nil
		}
	}
	if c.Disabled {
		return reconcile.Result{}, nil
	}
	_, err = api.Create(ctx, &networkingv1.IngressClass{
		Name: ClassName, Annotations: map[string]string{networkingv1.AnnotationIsDefaultIngressClass: fmt.Sprint(len(classes.Items) == 0)},
		Spec: networkingv1.IngressClassSpec{Controller: translate.IngressController},
	}, metav1.CreateOptions{})
	return reconcile.Result{}, err
}
