package api

import (
	"context"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	autoscalingv1 "k8s.io/api/autoscaling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/managedfields"
	"sigs.k8s.io/structured-merge-diff/v6/fieldpath"

	"skiff/server/api/fieldmanager"
	"skiff/server/registry"
)

// fieldManager returns the field manager for the request's resource or subresource.
func (c *call) fieldManager() fieldmanager.Manager {
	e := c.endpoint
	m := fieldmanager.Manager{Subresource: c.info.Subresource}
	if c.sub != nil && c.sub.Scale != nil {
		m.Version = fieldmanager.Version{Kind: scaleKind, New: newScale, Types: scaleTypes}
		return m
	}
	m.Version, m.Others = e.managed(), versions{c.ctx, c.s.routes.Load(), e, e.kind}
	m.Filter.Reset, m.Filter.Only = e.res.OwnableFields(c.sub)
	return m
}

func (e *endpoint) managed() fieldmanager.Version {
	return fieldmanager.Version{Kind: e.kind, New: e.version.New, Types: e.types}
}

// inVersion returns a hub object in the endpoint's version, without modifying it. nil stays nil.
func (e *endpoint) inVersion(obj registry.Object) (runtime.Object, error) {
	if obj == nil || e.version.ToHub == nil {
		return obj, nil
	}
	return e.fromHub(obj, true)
}

// managerName returns the name from the option fieldManager, or else that of the client's program.
func (c *call) managerName(option string) string {
	if option != "" {
		return option
	}
	name, _, _ := strings.Cut(c.r.UserAgent(), "/")
	name = strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) {
			return -1
		}
		return r
	}, strings.ToValidUTF8(name, "\ufffd"))
	end := min(len(name), validation.FieldManagerMaxLength)
	for end < len(name) && !utf8.RuneStart(name[end]) {
		end--
	}
	return name[:end]
}

// tracked returns hooks that also update the managed fields, for any write but an apply. This comes
// before admission, so nobody owns what admission adds. manager is the option fieldManager.
func (c *call) tracked(h registry.Hooks, manager string) registry.Hooks {
	admit := h.Admit
	h.Admit = func(ctx context.Context, obj, old registry.Object) error {
		if err := c.track(obj, old, manager); err != nil || admit == nil {
			return err
		}
		return admit(ctx, obj, old)
	}
	// Clients that know nothing of managed fields must be able to store what they could without.
	h.Shrink = func(obj registry.Object) { obj.SetManagedFields(nil) }
	return h
}

func (c *call) track(obj, old registry.Object, manager string) error {
	live, err := c.endpoint.inVersion(old)
	if err != nil {
		return err
	}
	sent, err := c.endpoint.inVersion(obj)
	if err != nil {
		return err
	}
	c.updateFields(live, sent, manager)
	fieldmanager.EntriesOf(sent).SetIn(obj)
	return nil
}

func (c *call) updateFields(live, obj runtime.Object, manager string) {
	if err := c.fieldManager().Update(live, obj, c.managerName(manager)); err != nil {
		// Usually the object is invalid, which the client is about to learn.
		c.s.cfg.Logger.Debug("managed fields are not updated", "path", c.r.URL.Path, "err", err)
	}
}

// admitKeepingFields runs mutating admission, and restores obj's managed fields if they are invalid
// afterwards.
func (c *call) admitKeepingFields(obj registry.Object, admit func() error) error {
	before := fieldmanager.EntriesOf(obj)
	if err := admit(); err != nil || fieldmanager.EntriesOf(obj).Equal(before) {
		return err
	}
	if err := fieldmanager.Validate(obj.GetManagedFields()); err != nil {
		before.SetIn(obj)
		c.warnings.AddWarning("", ".metadata.managedFields was in an invalid state after admission; "+
			"this could be caused by an outdated mutating admission controller; please fix your requests: "+err.Error())
	}
	return nil
}

// scaleFields gives a Scale the managers of its parent's replica count. The result passes those of
// the changed Scale back to the parent.
func (c *call) scaleFields(parent metav1.Object, scale *autoscalingv1.Scale) func(*autoscalingv1.Scale, metav1.Object) error {
	entries := parent.GetManagedFields()
	handler := managedfields.NewScaleHandler(entries, c.endpoint.gvr.GroupVersion(), c.replicasPaths())
	err := fieldmanager.Validate(entries)
	if err == nil {
		scale.ManagedFields, err = handler.ToSubresource()
	}
	if err != nil { // no reason not to scale
		return func(*autoscalingv1.Scale, metav1.Object) error { return nil }
	}
	return func(scale *autoscalingv1.Scale, parent metav1.Object) error {
		entries, err := handler.ToParent(scale.ManagedFields)
		parent.SetManagedFields(entries)
		return err
	}
}

// replicasPaths returns the path of the replica count in each version, nil if it cannot be scaled.
func (c *call) replicasPaths() managedfields.ResourcePathMappings {
	paths := managedfields.ResourcePathMappings{}
	for _, e := range append(slices.Collect(c.s.routes.Load().same(c.endpoint)), c.endpoint) {
		var path fieldpath.Path
		if i := slices.IndexFunc(e.res.Subresources, func(s registry.Subresource) bool { return s.Scale != nil }); i >= 0 {
			for _, name := range e.res.Subresources[i].Scale.Path() {
				path = append(path, fieldpath.PathElement{FieldName: &name})
			}
		}
		paths[e.apiVersion] = path
	}
	return paths
}
