package seed

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	kjson "sigs.k8s.io/json"

	"skiff/internal/kube/defaults"
	"skiff/internal/migrate/objects"
	"skiff/internal/pki"
	"skiff/server/config"
	"skiff/server/controllers/definitions"
	"skiff/server/controllers/reconcile/history"
	"skiff/server/extensions/crd"
	"skiff/server/registry"
	"skiff/server/registry/builtin"
	"skiff/server/registry/core"
	"skiff/store"
	"skiff/store/mvcc"
)

// loader fills one store.
type loader struct {
	cfg *config.Config
	// rootCA is what pods trust.
	rootCA []byte
	// backend has the bytes of store.
	backend  *mvcc.Store
	store    store.Store
	registry *registry.Registry
	crds     *crd.Manager
	checks   *checks

	stored int
	notes  []objects.Note
}

// load stores the plan's objects in a store in memory, which wrap may encrypt. If objects are refused, it begins again
// without them, because those that depend on them have to change.
func load(ctx context.Context, in Input, p *pki.PKI, wrap func(*mvcc.Store) (store.Store, error)) (*loader, error) {
	var earlier []objects.Note
	for plan := in.Plan; ; {
		l := &loader{cfg: in.Config, rootCA: p.Server.PEM(), backend: mvcc.NewStoreWithLimits(mvcc.Limits{Events: 1, Bytes: 1})}
		// Clients that have watched the other cluster must find their revisions too old, and list again.
		l.backend.State().Advance(plan.Revision)
		if err := l.open(wrap); err != nil {
			return nil, err
		}
		refused, err := l.addAll(ctx, plan.Objects)
		if err != nil || len(refused) == 0 {
			l.notes = append(earlier, l.notes...)
			return l, err
		}
		plan = plan.Without(refused)
		earlier = slices.Concat(earlier, refused, plan.Notes)
	}
}

func (l *loader) open(wrap func(*mvcc.Store) (store.Store, error)) (err error) {
	if l.store, err = wrap(l.backend); err != nil {
		return err
	}
	resources := builtin.Resources(builtin.Deps{RuntimeConfig: l.cfg.API.RuntimeConfig, Core: core.Deps{
		ServiceCIDRs: l.cfg.ServiceCIDRs, ServiceOwners: l.cfg.ServiceOwners(), ReservedPorts: l.cfg.ReservedPorts(),
		NodePorts: core.PortRange{Base: 1, Size: 65535}, // the other cluster may have had another range
	}})
	l.registry, err = registry.NewRegistry(l.store, nil, resources...)
	l.crds = crd.New(crd.Config{Store: l.store, API: func() crd.API { return installer{l.registry} }, Builtin: resources, Logger: slog.Default()})
	return err
}

// installer adds custom resources to a registry that nothing serves.
type installer struct{ registry *registry.Registry }

// Install implements crd.API.
func (i installer) Install(resources ...*registry.Resource) error {
	return i.registry.Add(resources...)
}

// Uninstall implements crd.API. No definition is ever removed here.
func (installer) Uninstall(...schema.GroupResource) {}

// Registry implements crd.API.
func (i installer) Registry() *registry.Registry { return i.registry }

// addAll stores the objects, and returns those that are refused. Definitions and ranges come first.
func (l *loader) addAll(ctx context.Context, all []objects.Object) (refused []objects.Note, err error) {
	l.checks = newChecks(l.cfg, all)
	add := func(first bool) {
		for _, o := range all {
			if ctx.Err() != nil || o.Is("customresourcedefinitions.apiextensions.k8s.io", "servicecidrs.networking.k8s.io") != first {
				continue
			}
			if err := l.add(ctx, o); err != nil {
				refused = append(refused, objects.Note{Ref: o.Ref, Fate: objects.Cannot, Text: err.Error()})
			} else {
				l.stored++
			}
		}
	}
	add(true)
	if err := l.addOwnDefinitions(ctx, all); err != nil {
		return nil, err
	}
	add(false)
	return refused, ctx.Err()
}

// addOwnDefinitions adds those of Skiff's standard definitions that the objects need.
func (l *loader) addOwnDefinitions(ctx context.Context, all []objects.Object) error {
	if err := l.crds.Sync(ctx); err != nil {
		return err
	}
	// Also those of disabled parts: the objects must not be lost.
	for _, standard := range definitions.AllStandard(func(string) bool { return false }) {
		_, defined := l.registry.Store(standard.Resource())
		if defined || !slices.ContainsFunc(all, func(o objects.Object) bool { return o.GroupResource() == standard.Resource() }) {
			continue
		}
		u, err := standard.Object()
		if err == nil {
			err = l.add(ctx, objects.New(established(u), "customresourcedefinitions"))
		}
		if err != nil {
			return fmt.Errorf("define %s: %w", standard.Resource(), err)
		}
	}
	return l.crds.Sync(ctx)
}

// established gives a definition the status that its controller would.
func established(u *unstructured.Unstructured) *unstructured.Unstructured {
	names, _, _ := unstructured.NestedMap(u.Object, "spec", "names")
	u.Object["status"] = map[string]any{"acceptedNames": names, "conditions": []any{
		map[string]any{"type": string(apiextensionsv1.NamesAccepted), "status": "True"}, map[string]any{"type": string(apiextensionsv1.Established), "status": "True"},
	}}
	// Skiff applies later versions of it, which must not conflict with whoever owns the fields of an object without managers.
	u.SetManagedFields([]metav1.ManagedFieldsEntry{{
		Manager: "skiff", Operation: metav1.ManagedFieldsOperationApply, APIVersion: u.GetAPIVersion(), FieldsType: "FieldsV1", FieldsV1: metav1.NewFieldsV1(`{"f:spec":{"f:versions":{}}}`),
	}})
	return u
}

func (l *loader) warn(r objects.Ref, text string) {
	l.notes = append(l.notes, objects.Note{Ref: r, Text: text})
}

func (l *loader) add(ctx context.Context, o objects.Object) error {
	s, ok := l.registry.Store(o.GroupResource())
	if !ok {
		return fmt.Errorf("there is no such resource in Skiff (%s/%s)", o.Group, o.Version)
	}
	res := s.Resource()
	if res.Codec != nil && o.Version != res.Storage().Name {
		return l.addUnconverted(ctx, o)
	}
	obj, err := l.decode(o, res)
	if err != nil {
		return err
	}
	if err := l.adapt(obj); err != nil {
		return err
	}
	return s.Import(ctx, obj, func(obj registry.Object) {
		for _, text := range l.checks.admit(ctx, o, obj) {
			l.warn(o.Ref, text)
		}
	})
}

// addUnconverted stores a custom resource in a version that is not its storage version, as if that had been one earlier.
// Its conversion webhook is not running.
func (l *loader) addUnconverted(ctx context.Context, o objects.Object) error {
	u := o.Unstructured()
	u.SetResourceVersion("")
	value, err := json.Marshal(u.Object)
	if err == nil {
		_, err = l.store.Txn(ctx, store.Op{Key: registry.Key(o.GroupResource(), o.Namespace, o.Name), Value: value})
	}
	return err
}

// decode returns the object in its storage version. One of a beta version that Skiff does not serve is read as its
// successor, which mostly has the same fields.
func (l *loader) decode(o objects.Object, res *registry.Resource) (registry.Object, error) {
	if res.Codec != nil {
		return o.Unstructured(), nil
	}
	version := res.Storage()
	if i := slices.IndexFunc(res.Versions, func(v registry.Version) bool { return v.Name == o.Version }); i >= 0 {
		version = &res.Versions[i]
	}
	typed := version.New()
	unknown, err := kjson.UnmarshalStrict(o.JSON, typed, kjson.DisallowUnknownFields)
	if err != nil {
		return nil, err
	}
	for _, field := range unknown {
		if text := field.Error(); !strings.Contains(text, `"status.`) {
			l.warn(o.Ref, "Skiff drops the "+text)
		}
	}
	typed.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{})
	if version.ToHub != nil {
		return version.ToHub(typed)
	}
	obj := typed.(registry.Object)
	if version.Name != o.Version {
		managers := obj.GetManagedFields()
		for i := range managers {
			managers[i].APIVersion = schema.GroupVersion{Group: o.Group, Version: version.Name}.String()
		}
		obj.SetManagedFields(managers)
	}
	return obj, nil
}

// adapt makes the changes that depend on this server's code and keys.
func (l *loader) adapt(obj registry.Object) error {
	switch obj := obj.(type) {
	case *corev1.ConfigMap:
		if obj.Name == "kube-root-ca.crt" { // pods start before its controller has come to it
			obj.Data = map[string]string{corev1.ServiceAccountRootCAKey: string(l.rootCA)}
		}
	case *apiextensionsv1.CustomResourceDefinition:
		// Objects are in a served version if the storage version is not, see addUnconverted.
		unserved := slices.ContainsFunc(obj.Spec.Versions, func(v apiextensionsv1.CustomResourceDefinitionVersion) bool { return v.Storage && !v.Served })
		for _, v := range obj.Spec.Versions {
			if (v.Storage || unserved && v.Served) && !slices.Contains(obj.Status.StoredVersions, v.Name) {
				obj.Status.StoredVersions = append(obj.Status.StoredVersions, v.Name)
			}
		}
	case *appsv1.ControllerRevision:
		return renew(obj)
	}
	return nil
}

// renew writes the revision of a StatefulSet or DaemonSet as this version of Kubernetes does. Their controllers compare
// the JSON, and would replace all pods because of a new default or an omitted null.
func renew(revision *appsv1.ControllerRevision) error {
	if owner := cmp.Or(metav1.GetControllerOfNoCopy(revision), &metav1.OwnerReference{}); owner.APIVersion != appsv1.SchemeGroupVersion.String() {
		return nil
	}
	template, err := history.Template(revision)
	if err != nil {
		return err
	}
	defaults.PodTemplate(template)
	revision.Data.Raw, err = history.Data(template)
	return err
}
