package crd

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	structuralschema "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/objectmeta"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/pruning"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/kube-openapi/pkg/validation/spec"

	"skiff/server/registry"
	"skiff/store"
)

// compiled is the schema of a version in the forms that requests need.
type compiled struct {
	structural *structuralschema.Structural
	outline    *outline
	// embeds is set if objects can have embedded resources.
	embeds bool
	// keepsUnknown is spec.preserveUnknownFields, which only old definitions can have.
	keepsUnknown bool
	// validators are made for the first write.
	validators func() (*validators, error)
}

// schema returns the version's compiled schema. Errors are API statuses.
func (v *version) schema() (*compiled, error) { return v.compiled.get(v.compile) }

// openAPISchema implements registry.Version.Schema.
func (v *version) openAPISchema() (*spec.Schema, error) {
	c, err := v.schema()
	if err != nil || c.keepsUnknown {
		return nil, err
	}
	return c.structural.ToKubeOpenAPI(), nil
}

// compile reads the version's schema from the store. If the definition has changed since the
// request began, that is the new one.
func (v *version) compile() (*compiled, error) {
	r := v.resource
	item, _, err := r.manager.cfg.Store.Get(context.Background(), prefix+r.String(), store.ReadOptions{Stale: true})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return nil, internalError(registry.StoreError(err))
	}
	props, found, err := decodeSchema(item.Value, v.Name)
	if !found {
		gone := apierrors.NewServiceUnavailable(fmt.Sprintf("the definition of %s has just changed, retry", r))
		gone.ErrStatus.Details = &metav1.StatusDetails{RetryAfterSeconds: 1}
		return nil, gone
	}
	var c *compiled
	if err == nil {
		c, err = compileSchema(props)
	}
	if err != nil {
		return nil, apierrors.NewInternalError(fmt.Errorf("the schema of %s in version %s is not usable: %w", r, v.Name, err))
	}
	c.keepsUnknown = r.spec.PreserveUnknownFields
	return c, nil
}

func compileSchema(props *apiextensionsv1.JSONSchemaProps) (*compiled, error) {
	internal, structural, err := structure(props)
	if err != nil {
		return nil, err
	}
	structural = structural.DeepCopy() // the defaults are shared with internal
	if err := defaulting.PruneDefaults(structural); err != nil {
		return nil, err
	}
	c := &compiled{structural: structural}
	c.outline = newOutline(structural, &c.embeds)
	c.validators = sync.OnceValues(func() (*validators, error) { return newValidators(internal, structural) })
	return c, nil
}

// structure converts a schema to the types of upstream's algorithms.
func structure(props *apiextensionsv1.JSONSchemaProps) (*apiextensions.JSONSchemaProps, *structuralschema.Structural, error) {
	if props == nil {
		return nil, nil, errors.New("there is no schema")
	}
	internal := &apiextensions.JSONSchemaProps{}
	if err := apiextensionsv1.Convert_v1_JSONSchemaProps_To_apiextensions_JSONSchemaProps(props, internal, nil); err != nil {
		return nil, nil, err
	}
	structural, err := structuralschema.NewStructural(internal)
	return internal, structural, err
}

// pruneRequest implements registry.Version.Prune.
func (v *version) pruneRequest(obj runtime.Object) ([]string, error) {
	c, err := v.schema()
	if err != nil {
		return nil, err
	}
	fields := content(obj)
	for _, name := range []string{"kind", "apiVersion"} {
		if _, _, err := unstructured.NestedString(fields, name); err != nil {
			return nil, err
		}
	}
	unknown, err := coerceMetadata(fields, true)
	if err != nil || fields["kind"] != v.kind.Kind { // validation rejects other kinds
		return unknown, err
	}
	more, err := c.prune(fields, pruneOptions{report: true})
	return append(unknown, more...), err
}

type pruneOptions struct {
	// report makes prune return the paths of the removed fields.
	report bool
	// stored drops malformed metadata of embedded resources, which is an error otherwise.
	stored bool
}

// prune removes what the schema does not allow from an object, except from its own metadata.
func (c *compiled) prune(obj map[string]any, opts pruneOptions) (unknown []string, err error) {
	if !c.keepsUnknown {
		unknown = pruning.PruneWithOptions(obj, c.structural, true, structuralschema.UnknownFieldPathOptions{TrackUnknownFieldPaths: opts.report})
		defaulting.PruneNonNullableNullsWithoutDefaults(obj, c.structural)
	}
	if !c.embeds {
		return unknown, nil
	}
	invalid, more := objectmeta.CoerceWithOptions(nil, obj, c.structural, false, objectmeta.CoerceOptions{DropInvalidFields: opts.stored, ReturnUnknownFieldPaths: opts.report})
	if invalid != nil {
		return nil, invalid
	}
	return append(unknown, more...), nil
}

// internalError turns an error that is not an API status into one with code 500.
func internalError(err error) error {
	if _, ok := err.(apierrors.APIStatus); ok || err == nil {
		return err
	}
	return &apierrors.StatusError{ErrStatus: metav1.Status{Status: metav1.StatusFailure, Code: 500, Message: err.Error()}}
}
