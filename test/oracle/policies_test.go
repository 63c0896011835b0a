package oracle

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"testing"
)

// policyParts is the content of testdata/policies.yaml.
type policyParts struct {
	// Validating and Mutating have specs of policies. The first of each list refuses everything.
	Validating, Mutating, Variations []object
	// Deployment is what the policies are applied to.
	Deployment object
}

const deployments = "/apis/apps/v1/deployments"

// TestPolicies creates, changes, scales and deletes a deployment under each policy, and under random
// variations of them.
func TestPolicies(t *testing.T) {
	c, parts, g := newComparison(t, "policies"), &policyParts{}, newGenerator(1)
	readYAML(t, "testdata/policies.yaml", parts)
	for _, kind := range []string{"validating", "mutating"} {
		list := map[string][]object{"validating": parts.Validating, "mutating": parts.Mutating}[kind]
		sequences := make([]*sequence, len(list)+c.rounds)
		for i := range sequences {
			given := []object{list[i%len(list)]}
			if i >= len(list) {
				given = append(given, oneOf(g, parts.Variations...), oneOf(g, parts.Variations...))
			}
			c.policy(t, kind, fmt.Sprint(kind, i), given...)
			sequences[i] = c.sequence(t, given)
			if strings.Contains(show(given), "ApplyConfiguration") {
				sequences[i].remarks = ", with an apply configuration"
			}
		}
		// This one only refuses when the parameters have been read, too.
		c.policy(t, kind, kind, list[0], object{
			"paramKind":       object{"apiVersion": "v1", "kind": "ConfigMap"},
			"matchConditions": []any{object{"name": "a", "expression": "params.data.max == '2'"}},
			"binding":         object{"paramRef": object{"name": "params", "parameterNotFoundAction": "Allow"}},
		})
		c.await(t, post(in(kind, deployments)+"?dryRun=All", parts.Deployment), map[string]string{"validating": "failed expression", "mutating": "nonexistent key"}[kind])
		for i, s := range sequences {
			collection := in(fmt.Sprint(kind, i), deployments)
			if s.same("create", post(collection, parts.Deployment)) {
				s.same("patch", patchOf(collection+"/d", mediaMerge, object{"metadata": object{"labels": object{"stage": "two"}}, "spec": object{"replicas": 3}}))
				s.same("scale", patchOf(collection+"/d/scale", mediaMerge, object{"spec": object{"replicas": 5}}))
				s.same("delete", request{method: http.MethodDelete, path: collection + "/d", body: object{}})
			}
		}
	}
	c.logCounts(t)
	c.finish(t, "create", "patch", "scale", "delete")
}

// policy creates a namespace, and a policy with a binding for the deployments in it.
func (c *comparison) policy(t *testing.T, kind, namespace string, given ...object) {
	c.namespace(t, namespace)
	c.must(t, post(in(namespace, "/api/v1/configmaps"), object{"metadata": object{"name": "params", "labels": object{"a": "b"}}, "data": object{"max": "2"}}))
	rule := object{"apiGroups": []any{"apps"}, "apiVersions": []any{"v1"}, "operations": []any{"*"}, "resources": []any{"deployments", "deployments/scale"}}
	spec := object{"matchConstraints": object{
		"namespaceSelector": object{"matchLabels": object{"kubernetes.io/metadata.name": namespace}}, "resourceRules": []any{rule},
	}}
	binding := object{"policyName": namespace}
	if kind == "validating" {
		binding["validationActions"] = []any{"Deny"}
	} else {
		spec["reinvocationPolicy"] = "Never"
	}
	for _, part := range given {
		maps.Copy(spec, part)
		own, _ := part["binding"].(object)
		maps.Copy(binding, own)
	}
	delete(spec, "binding")
	c.must(t, post("/apis/admissionregistration.k8s.io/v1/"+kind+"admissionpolicies", named(namespace, object{"spec": spec})))
	c.must(t, post("/apis/admissionregistration.k8s.io/v1/"+kind+"admissionpolicybindings", named(namespace, object{"spec": binding})))
}
