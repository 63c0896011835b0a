package seed

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	corelisters "k8s.io/client-go/listers/core/v1"
	rbaclisters "k8s.io/client-go/listers/rbac/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/migrate/objects"
	"skiff/server/admission"
	"skiff/server/admission/addressrestriction"
	"skiff/server/admission/helmchartrestriction"
	"skiff/server/admission/unsupportedfeaturewarning"
	"skiff/server/config"
	"skiff/server/controllers/ingress/translate"
	"skiff/server/registry"
)

// checks are the admission plugins that only Skiff has. The objects have passed the others in their own cluster.
type checks struct {
	// grants notes in routes that an administrator has written them, as whoever moves the cluster is.
	grants   admission.Mutator
	warnings []admission.Validator
	classes  []*networkingv1.IngressClass
}

func newChecks(cfg *config.Config, all []objects.Object) *checks {
	admin := authorizer.AuthorizerFunc(func(context.Context, authorizer.Attributes) (authorizer.Decision, string, error) {
		return authorizer.DecisionAllow, "", nil
	})
	c := &checks{grants: &addressrestriction.Plugin{Authorizer: admin}, classes: objects.All[networkingv1.IngressClass](all, networkingv1.GroupName, "ingressclasses")}
	if !cfg.Disabled.Ingress {
		c.classes = withOwnClass(c.classes)
	}
	c.warnings = []admission.Validator{
		helmchartrestriction.Plugin{Authorizer: admin, Disabled: cfg.Disabled.Helm},
		unsupportedfeaturewarning.New(unsupportedfeaturewarning.Deps{
			ServiceLB: !cfg.LoadBalancer().Disabled, NetworkPolicies: !cfg.Disabled.NetworkPolicy,
			ClusterRoles: rbaclisters.NewClusterRoleLister(index(objects.All[rbacv1.ClusterRole](all, rbacv1.GroupName, "clusterroles"))),
			Nodes:        corelisters.NewNodeLister(index(objects.All[corev1.Node](all, "", "nodes"))),
			Services:     corelisters.NewServiceLister(index(objects.All[corev1.Service](all, "", "services"))),
			Volumes:      corelisters.NewPersistentVolumeLister(index[corev1.PersistentVolume](nil)), // only a drain asks for them
			IngressClasses: func(context.Context) (list []networkingv1.IngressClass, _ error) {
				for _, class := range c.classes {
					list = append(list, *class)
				}
				return list, nil
			},
		}),
	}
	return c
}

// withOwnClass adds the IngressClass that the server will create.
func withOwnClass(classes []*networkingv1.IngressClass) []*networkingv1.IngressClass {
	own := &networkingv1.IngressClass{Spec: networkingv1.IngressClassSpec{Controller: translate.IngressController}}
	if own.Name = translate.ClassName; len(classes) == 0 {
		own.Annotations = map[string]string{networkingv1.AnnotationIsDefaultIngressClass: "true"}
	}
	return append(classes, own)
}

func index[T any](all []*T) cache.Indexer {
	i := cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
	for _, obj := range all {
		_ = i.Add(obj) // they have metadata
	}
	return i
}

// admit adds the grants to obj, which is o in its storage version, and returns the warnings.
func (c *checks) admit(ctx context.Context, o objects.Object, obj registry.Object) (warnings []string) {
	a := &admission.Attributes{
		Operation: admission.Create, Kind: schema.GroupVersionKind{Group: o.Group, Version: o.Version, Kind: o.Kind}, Resource: o.GroupResource().WithVersion(o.Version),
		Namespace: o.Namespace, Name: o.Name, Object: obj, User: &user.DefaultInfo{}, Warn: func(text string) { warnings = append(warnings, text) },
	}
	if err := c.grants.Admit(ctx, a); err != nil {
		a.Warn(err.Error())
	}
	for _, plugin := range c.warnings {
		if err := plugin.Validate(ctx, a); err != nil {
			a.Warn(err.Error())
		}
	}
	return warnings
}
