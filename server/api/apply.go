package api

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"reflect"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/yaml"

	"skiff/server/api/fieldmanager"
	"skiff/server/api/jsonlimit"
	"skiff/server/api/weight"
	"skiff/server/registry"
)

// configuration is the body of a server-side apply.
type configuration struct {
	json []byte
	// object is the decoded json, until it is used.
	object *unstructured.Unstructured
	// duplicates is the error of strict decoding. Unknown fields are always errors.
	duplicates error
}

func (c *configuration) decode(strict fieldValidation) (faults []error, err error) {
	c.object = &unstructured.Unstructured{}
	faults, err = unmarshal(c.json, c.object, strict)
	wholeNumbers(c.object.Object)
	return faults, err
}

// take returns the object without keeping it: it takes several times the length of the JSON, and the write only needs it
// again if another one comes first.
func (c *configuration) take() (obj *unstructured.Unstructured) {
	if c.object == nil {
		_, _ = c.decode(metav1.FieldValidationIgnore) // it has worked before
	}
	obj, c.object = c.object, nil
	return obj
}

// decodeConfiguration decodes the body of a server-side apply. That is YAML, but nearly all clients
// send JSON.
func (p *patcher) decodeConfiguration() error {
	if p.typ == types.ApplyCBORPatchType {
		if err := p.c.weighCBOR(p.data); err != nil {
			return err
		}
		js, err := cborToJSON(p.data)
		if err != nil {
			return fmt.Errorf("error decoding patch: %w", err)
		}
		p.data = js
	}
	js, isYAML := p.data, !json.Valid(p.data)
	if isYAML {
		err := p.c.weigh(weight.YAML(p.data), maxYAML)
		if err != nil {
			return err
		}
		if js, err = yamlToJSON(p.data); err != nil && bytes.HasPrefix(bytes.TrimSpace(p.data), []byte("{")) {
			return fmt.Errorf("error decoding patch: error converting YAML to JSON: %w", err)
		} else if err != nil {
			return fmt.Errorf("error encoding patch: %w", err)
		}
	}
	if err := jsonlimit.CheckNesting(js); err != nil {
		return err
	}
	if err := p.weighPatch(js); err != nil {
		return err
	}
	p.c.record.Patch(js)
	if err := checkQuantities(js, p.new); err != nil {
		return fmt.Errorf("error decoding patch: %w", err)
	}
	config := &configuration{json: js}
	faults, err := config.decode(p.strict)
	if err != nil {
		return fmt.Errorf("error decoding patch: error unmarshaling JSON: while decoding JSON: %w", err)
	}
	if isYAML && !p.strict.ignores() || len(faults) > 0 {
		if _, err := yaml.YAMLToJSONStrict(p.data); err != nil {
			config.duplicates = fmt.Errorf("error converting YAML to JSON: %w", err)
		}
	}
	p.config = config
	return nil
}

// wholeNumbers replaces numbers such as 1.0 with integers, as a YAML decoder does. That is how they are
// stored, so applying them again changes nothing.
func wholeNumbers(value any) any {
	switch v := value.(type) {
	case float64:
		if v == math.Trunc(v) && math.Abs(v) < math.MaxInt64 {
			return int64(v)
		}
	case map[string]any:
		for key, item := range v {
			v[key] = wholeNumbers(item)
		}
	case []any:
		for i, item := range v {
			v[i] = wholeNumbers(item)
		}
	}
	return value
}

// merge applies the configuration to an object of the request's version, or to nil if there is
// none.
func (p *patcher) merge(live runtime.Object) (runtime.Object, error) {
	out, err := p.c.fieldManager().Apply(live, p.config.take(), p.opts.FieldManager, ptr.Deref(p.opts.Force, false))
	switch {
	case err != nil || p.config.duplicates == nil:
		return out, err
	case p.strict == metav1.FieldValidationStrict:
		return nil, apierrors.NewBadRequest(fmt.Sprintf("error strict decoding patch: %v", p.config.duplicates))
	}
	p.c.warnStrict([]error{p.config.duplicates})
	return out, nil
}

// changesNothing reports whether an apply has at most changed the managers of a custom resource's object.
// Defaults would make it a change, again and again if the storage version lacks their fields.
func changesNothing(obj, old registry.Object) bool {
	return reflect.DeepEqual(fieldmanager.WithoutEntries(obj), fieldmanager.WithoutEntries(old))
}

// checkNew rejects a configuration for a missing object if it is meant for one that existed.
func (p *patcher) checkNew(obj registry.Object) error {
	if obj.GetUID() == "" {
		return nil
	}
	return apierrors.NewConflict(p.c.endpoint.gvr.GroupResource(), p.c.info.Name,
		fmt.Errorf("uid mismatch: the provided object specified uid %s, and no existing object was found", obj.GetUID()))
}
