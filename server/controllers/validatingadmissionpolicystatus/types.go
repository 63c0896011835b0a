package validatingadmissionpolicystatus

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation"
	apiservercel "k8s.io/apiserver/pkg/cel"
	"k8s.io/apiserver/pkg/cel/common"
	"k8s.io/apiserver/pkg/cel/openapi"
	"k8s.io/apiserver/pkg/cel/openapi/resolver"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/kube-openapi/pkg/validation/spec"
	"k8s.io/utils/clock"
)

const (
	// maxKinds is the number of kinds that a policy is checked against, as in upstream.
	maxKinds = 10
	// maxSchemaBytes limits a schema with its references, which can multiply its size at each level.
	// schemaOverhead is about the memory of an empty one.
	maxSchemaBytes, schemaOverhead = 8 << 20, 1 << 10
	// keepTypes is how long the types of built-in kinds are cached. Policies come in batches, and reading
	// a type takes far longer than a check.
	keepTypes = 30 * time.Second
	// timeout limits how long an aggregated server that hangs can delay the checks of other policies.
	timeout = 30 * time.Second
)

// types reads the types of kinds from the published OpenAPI documents, so that custom resources and
// aggregated servers need no special cases.
type types struct {
	client discovery.DiscoveryInterfaceWithContext
	clock  clock.PassiveClock

	builtIn map[schema.GroupVersionKind]*apiservercel.DeclType
	used    time.Time
}

// expire drops the cache if it is unused, and returns when to call it again, 0 for never.
func (t *types) expire() time.Duration {
	left := keepTypes - t.clock.Since(t.used)
	if left <= 0 || t.builtIn == nil {
		t.builtIn = nil
		return 0
	}
	return left
}

// kinds returns the served kinds that rules name without wildcards, sorted.
func (t *types) kinds(ctx context.Context, match *admissionv1.MatchResources) ([]schema.GroupVersionKind, error) {
	var kinds []schema.GroupVersionKind
	served := map[schema.GroupVersion][]metav1.APIResource{}
	for _, rule := range match.ResourceRules {
		for _, gv := range groupVersions(&rule.Rule) {
			if _, known := served[gv]; !known {
				served[gv] = nil
				if list, err := t.client.ServerResourcesForGroupVersionWithContext(ctx, gv.String()); err == nil {
					served[gv] = list.APIResources
				} else if !apierrors.IsNotFound(err) {
					return nil, fmt.Errorf("discover %s: %w", gv, err)
				}
			}
			for _, r := range served[gv] {
				kind := gv.WithKind(r.Kind)
				if len(kinds) < maxKinds && !strings.Contains(r.Name, "/") && slices.Contains(rule.Resources, r.Name) && !slices.Contains(kinds, kind) {
					kinds = append(kinds, kind)
				}
			}
		}
	}
	slices.SortFunc(kinds, func(a, b schema.GroupVersionKind) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Version, b.Version), cmp.Compare(a.Kind, b.Kind))
	})
	return kinds, nil
}

// groupVersions returns those of a rule that can exist. Rules may have any text, which must not end up in
// the path of a request.
func groupVersions(rule *admissionv1.Rule) []schema.GroupVersion {
	var list []schema.GroupVersion
	for _, group := range rule.APIGroups {
		for _, version := range rule.APIVersions {
			if (group == "" || len(validation.IsDNS1123Subdomain(group)) == 0) && len(validation.IsDNS1035Label(version)) == 0 {
				list = append(list, schema.GroupVersion{Group: group, Version: version})
			}
		}
	}
	return list
}

// of returns the type of a kind, nil if it has no schema.
func (t *types) of(ctx context.Context, kind schema.GroupVersionKind) (*apiservercel.DeclType, error) {
	t.used = t.clock.Now()
	if known := t.builtIn[kind]; known != nil {
		return known, nil
	}
	s, err := t.schema(ctx, kind)
	if err != nil {
		return nil, fmt.Errorf("read the schema of %s: %w", kind, err)
	}
	if s == nil {
		return nil, nil
	}
	declType := common.SchemaDeclType(&openapi.Schema{Schema: s}, true)
	if declType == nil {
		return nil, nil
	}
	// The name must differ from those of other kinds and of CEL's own types.
	declType = declType.MaybeAssignTypeName(strings.NewReplacer(".", "_", "-", "_").Replace(kind.Kind + "_" + kind.Version + "_" + kind.Group))
	if scheme.Scheme.Recognizes(kind) { // the schemas of others can change
		if t.builtIn == nil {
			t.builtIn = map[schema.GroupVersionKind]*apiservercel.DeclType{}
		}
		t.builtIn[kind] = declType
	}
	return declType, nil
}

func (t *types) schema(ctx context.Context, kind schema.GroupVersionKind) (*spec.Schema, error) {
	location := path.Join("/openapi/v3/apis", kind.Group, kind.Version)
	if kind.Group == "" {
		location = path.Join("/openapi/v3/api", kind.Version)
	}
	text, err := t.client.RESTClient().Get().AbsPath(location).SetHeader("Accept", "application/json").DoRaw(ctx)
	if apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	var doc struct {
		Components struct {
			Schemas map[string]json.RawMessage `json:"schemas"`
		} `json:"components"`
	}
	if err := json.Unmarshal(text, &doc); err != nil {
		return nil, err
	}
	for name, text := range doc.Components.Schemas {
		var s struct {
			Kinds []metav1.GroupVersionKind `json:"x-kubernetes-group-version-kind"`
		}
		if json.Unmarshal(text, &s) != nil || !slices.Contains(s.Kinds, metav1.GroupVersionKind(kind)) {
			continue
		}
		return resolve(doc.Components.Schemas, name), nil
	}
	return nil, nil
}

// resolve returns a schema with its references replaced, nil if it is invalid or too large.
func resolve(schemas map[string]json.RawMessage, name string) *spec.Schema {
	size := 0
	s, _ := resolver.PopulateRefs(func(ref string) (*spec.Schema, bool) {
		s, text := &spec.Schema{}, schemas[path.Base(ref)]
		size += len(text) + schemaOverhead
		return s, size <= maxSchemaBytes && json.Unmarshal(text, s) == nil
	}, name)
	return s
}
