package crd

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	kubeversion "k8s.io/apimachinery/pkg/version"

	"skiff/internal/host/memory"
	"skiff/server/registry"
)

// resource is a custom resource with one spec and one set of accepted names.
type resource struct {
	schema.GroupResource
	manager  *Manager
	uid      types.UID
	spec     *apiextensionsv1.CustomResourceDefinitionSpec
	names    *apiextensionsv1.CustomResourceDefinitionNames
	lifetime *registry.Lifetime
	// versions has all versions by their apiVersion, whether they are served or not.
	versions map[string]*version
	storage  *version
	// webhook is nil if a conversion only changes the apiVersion.
	webhook *webhook
}

// version is one version of a custom resource. It implements registry.Codec.
type version struct {
	*apiextensionsv1.CustomResourceDefinitionVersion
	resource *resource
	kind     schema.GroupVersionKind
	// apiVersion is the group and version of kind.
	apiVersion string
	compiled   memory.Slot[*compiled]
	compiling  sync.Mutex
}

func newResource(m *Manager, d *definition) *resource {
	r := &resource{
		GroupResource: d.resource(), manager: m, uid: d.UID, spec: &d.Spec, names: &d.Status.AcceptedNames,
		lifetime: registry.NewLifetime(), versions: make(map[string]*version, len(d.Spec.Versions)),
		webhook: newWebhook(d.Spec.Conversion, m.cfg.Services),
	}
	for i := range d.Spec.Versions {
		v := &version{CustomResourceDefinitionVersion: &d.Spec.Versions[i], resource: r}
		v.kind = schema.GroupVersionKind{Group: r.Group, Version: v.Name, Kind: r.names.Kind}
		v.apiVersion = v.kind.GroupVersion().String()
		r.versions[v.apiVersion] = v
		if v.Storage {
			r.storage = v
		}
	}
	return r
}

// The verbs that discovery lists, in upstream's order. Updates remain possible while a definition
// is being deleted, to remove finalizers.
var (
	listedVerbs      = []string{"delete", "deletecollection", "get", "list", "patch", "create", "update", "watch"}
	terminatingVerbs = []string{"delete", "deletecollection", "get", "list", "watch"}
)

// row returns the row of the storage version. Its Versions lead to the other rows.
func (r *resource) row(terminating bool) *registry.Resource {
	common := registry.Resource{
		Group: r.Group, Plural: r.Resource, Singular: r.names.Singular, ShortNames: r.names.ShortNames, Categories: r.names.Categories,
		Kind: r.names.Kind, ListKind: r.names.ListKind, Namespaced: r.spec.Scope == apiextensionsv1.NamespaceScoped,
		Versions: make([]registry.Version, len(r.spec.Versions)), ListedVerbs: listedVerbs, Lifetime: r.lifetime,
	}
	if terminating {
		common.ListedVerbs = terminatingVerbs
	}
	successor := r.successor()
	for i := range r.spec.Versions {
		v := r.versions[r.Group+"/"+r.spec.Versions[i].Name]
		common.Versions[i] = registry.Version{
			Name: v.Name, New: newObject, Unserved: !v.Served, Deprecated: v.deprecation(successor),
			FromHub: shallowCopy, Convert: v.fromAnyVersion, Prune: v.pruneRequest, Schema: v.structuralSchema, Resource: v.row(common),
		}
	}
	return common.In(r.storage.Name)
}

func newObject() runtime.Object { return &unstructured.Unstructured{} }

// row completes a row with the rules of the version.
func (v *version) row(row registry.Resource) *registry.Resource {
	row.Codec, row.Strategy = v, v.strategy()
	row.Columns, row.Cells = printer(v.AdditionalPrinterColumns)
	row.FieldNames, row.Fields = selectable(v.SelectableFields)
	if v.hasStatus() {
		row.Subresources = append(row.Subresources, registry.Subresource{Name: "status", Update: v.statusStrategy()})
	}
	if s := v.scale(); s != nil {
		row.Subresources = append(row.Subresources, s.subresource())
	}
	return &row
}

func (v *version) hasStatus() bool { return v.Subresources != nil && v.Subresources.Status != nil }

// successor returns the served version with the highest priority that is not deprecated, or "".
func (r *resource) successor() (name string) {
	for _, v := range r.versions {
		if v.Served && !v.Deprecated && (name == "" || kubeversion.CompareKubeAwareVersionStrings(name, v.Name) < 0) {
			name = v.Name
		}
	}
	return name
}

// deprecation returns the warning for the version's clients.
func (v *version) deprecation(successor string) string {
	switch {
	case !v.Deprecated:
		return ""
	case v.DeprecationWarning != nil:
		return *v.DeprecationWarning
	}
	text := fmt.Sprintf("%s %s is deprecated", v.apiVersion, v.kind.Kind)
	if successor != "" && kubeversion.CompareKubeAwareVersionStrings(v.Name, successor) < 0 {
		text += fmt.Sprintf("; use %s/%s %s", v.kind.Group, successor, v.kind.Kind)
	}
	return text
}

// mayCreate looks at the latest definition, because admission can take longer than its deletion,
// which would leave the object behind.
func (r *resource) mayCreate(ctx context.Context, obj registry.Object) error {
	d, err := r.manager.current(ctx, r.String())
	if err == nil && (d == nil || d.UID != r.uid || d.terminating()) {
		return apierrors.NewForbidden(r.GroupResource, obj.GetName(), errors.New("create not allowed while custom resource definition is terminating"))
	}
	return registry.StoreError(err)
}

// content returns the fields of a custom resource's object.
func content(obj runtime.Object) map[string]any { return obj.(*unstructured.Unstructured).Object }

// splitPath splits a simple JSON path such as ".spec.replicas".
func splitPath(path string) []string { return strings.Split(strings.TrimPrefix(path, "."), ".") }
