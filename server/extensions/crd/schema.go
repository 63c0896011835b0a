package crd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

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

	"skiff/internal/host/memory"
	"skiff/server/registry"
	"skiff/store"
)

const (
	// schemaMemory limits the compiled schemas that are not in steady use, in bytes.
	schemaMemory = 4 << 20
	// These are about what the parts of a compiled schema take: the schema of a field, its validator, a rule, and the name
	// of a field that is left out.
	fieldSize, validatorSize, ruleSize, omittedSize = 700, 800, 48 << 10, 80
)

// compiled is a subset of a version's schema in the forms that requests need.
type compiled struct {
	extraction
	subset     *subset
	structural *structuralschema.Structural
	outline    *outline
	// embeds is set if objects can have embedded resources.
	embeds bool
	// keepsUnknown is spec.preserveUnknownFields, which only old definitions can have.
	keepsUnknown bool
	// validators are made for the first write, which sets validates.
	validators func() (*validators, error)
	validates  atomic.Bool
}

// Size implements memory.Sized.
func (c *compiled) Size() int {
	n := c.schemas*(fieldSize+validatorSize) + c.omitted*omittedSize // the source of the validators is as large as they are
	if c.validates.Load() {
		n += c.rules * ruleSize
	}
	return n
}

// schema returns a compiled schema that is only good for these objects, with or without their defaults. Errors are API statuses.
func (v *version) schema(objects ...map[string]any) (*compiled, error) {
	set := &v.resource.manager.schemas
	if c, ok := v.compiled.Load(set); ok && c.covers(objects) {
		return c, nil
	}
	v.compiling.Lock()
	defer v.compiling.Unlock()
	n := need{resource: true}
	if c, ok := v.compiled.Load(set); ok && c.covers(objects) {
		return c, nil
	} else if ok {
		n.before = c.subset
	}
	defer memory.Spike()() // this is rare, except while a client goes through all kinds
	for _, obj := range objects {
		n.values = append(n.values, obj)
	}
	stored, err := v.readSchema()
	if err != nil {
		return nil, err
	}
	c, err := compileSchema(stored, n)
	if err != nil {
		return nil, v.unusable(err)
	}
	c.keepsUnknown = v.resource.spec.PreserveUnknownFields
	v.compiled.Store(set, c)
	return c, nil
}

func (c *compiled) covers(objects []map[string]any) bool {
	return !slices.ContainsFunc(objects, func(obj map[string]any) bool { return !c.subset.covers(obj) })
}

// structuralSchema implements registry.Version.Schema.
func (v *version) structuralSchema() ([]byte, error) {
	if v.resource.spec.PreserveUnknownFields {
		return nil, nil
	}
	return v.readSchema()
}

// readSchema reads the version's encoded schema from the store. If the definition has changed since the
// request began, that is the new one.
func (v *version) readSchema() ([]byte, error) {
	r := v.resource
	item, _, err := r.manager.cfg.Store.Get(context.Background(), prefix+r.String(), store.ReadOptions{Stale: true})
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return nil, internalError(registry.StoreError(err))
	}
	schema, found := storedSchema(item.Value, v.Name)
	if !found {
		gone := apierrors.NewServiceUnavailable(fmt.Sprintf("the definition of %s has just changed, retry", r))
		gone.ErrStatus.Details = &metav1.StatusDetails{RetryAfterSeconds: 1}
		return nil, gone
	}
	if schema == nil {
		return nil, v.unusable(errNoSchema)
	}
	return schema, nil
}

func (v *version) unusable(err error) error {
	return apierrors.NewInternalError(fmt.Errorf("the schema of %s in version %s is not usable: %w", v.resource, v.Name, err))
}

func compileSchema(stored []byte, n need) (*compiled, error) {
	c, ruled := &compiled{}, hasRules(stored)
	stored, c.subset = c.extract(stored, n)
	internal, structural, err := decodeSchema(stored)
	if err != nil {
		return nil, err
	}
	c.structural = structural.DeepCopy() // the defaults are shared with internal
	if err := defaulting.PruneDefaults(c.structural); err != nil {
		return nil, err
	}
	c.outline = newOutline(c.structural, &c.embeds)
	c.outline.omit(c.subset)
	c.validators = sync.OnceValues(func() (*validators, error) {
		c.validates.Store(true)
		return newValidators(internal, c.structural, ruled)
	})
	return c, nil
}

func decodeSchema(encoded []byte) (*apiextensions.JSONSchemaProps, *structuralschema.Structural, error) {
	props := &apiextensionsv1.JSONSchemaProps{}
	if err := props.Unmarshal(encoded); err != nil {
		return nil, nil, err
	}
	return structure(props)
}

var errNoSchema = errors.New("there is no schema")

// structure converts a schema to the types of upstream's algorithms.
func structure(props *apiextensionsv1.JSONSchemaProps) (*apiextensions.JSONSchemaProps, *structuralschema.Structural, error) {
	if props == nil {
		return nil, nil, errNoSchema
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
	fields := content(obj)
	c, err := v.schema(fields)
	if err != nil {
		return nil, err
	}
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
