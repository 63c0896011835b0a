package policy_test

import (
	"context"
	"fmt"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
)

func mutating(name, resource, reinvocation, spec string) string {
	return fmt.Sprintf("create mutatingadmissionpolicies {metadata: {name: %s}, spec: {%s reinvocationPolicy: %s, %s}}", name, on(resource), reinvocation, spec)
}

func bindMutating(policy, spec string) string {
	return fmt.Sprintf("create mutatingadmissionpolicybindings {metadata: {name: %s}, spec: {policyName: %s, %s}}", policy, policy, spec)
}

func jsonPatch(expression string) string {
	return fmt.Sprintf("mutations: [{patchType: JSONPatch, jsonPatch: {expression: %q}}]", expression)
}

func applyConfiguration(expression string) string {
	return fmt.Sprintf("mutations: [{patchType: ApplyConfiguration, applyConfiguration: {expression: %q}}]", expression)
}

func TestMutate(t *testing.T) {
	const pod = "create pods {metadata: {name: a, annotations: {size: '1e999999999'}}, spec: {containers: [{name: c, image: i}]}}"
	for name, c := range map[string]struct{ spec, binding, has, err string }{
		"patch":       {spec: jsonPatch(`[JSONPatch{op: "add", path: "/metadata/annotations/" + jsonpatch.escapeKey("a/b"), value: object.kind}]`), has: `"a/b":"Pod"`},
		"failed test": {spec: jsonPatch(`[JSONPatch{op: "test", path: "/metadata/name", value: "b"}, JSONPatch{op: "remove", path: "/spec"}]`), has: `"image":"i"`},
		"apply, with defaults": {
			spec: applyConfiguration(`Object{spec: Object.spec{containers: [Object.spec.containers{name: "d", image: "j"}]}}`),
			has:  `"name":"d","image":"j","resources":{},"terminationMessagePath"`,
		},
		"atomic list": {
			spec: applyConfiguration(`Object{spec: Object.spec{containers: [Object.spec.containers{name: "c", args: ["a"]}]}}`),
			err:  "may not mutate atomic arrays, maps or structs: .spec.containers[0].args",
		},
		"variables and parameters": {
			spec:    configMaps + `variables: [{name: v, expression: "params.data.a"}], ` + applyConfiguration(`Object{spec: Object.spec{hostname: variables.v}}`),
			binding: "paramRef: {name: c, parameterNotFoundAction: Deny}", has: `"hostname":"host"`,
		},
		"condition":     {spec: `matchConditions: [{name: a, expression: "false"}], ` + jsonPatch(`[JSONPatch{op: "remove", path: "/spec"}]`), has: `"image":"i"`},
		"error":         {spec: jsonPatch(`[JSONPatch{op: "remove", path: "/none"}]`), err: "policy 'p' with binding 'p' denied request: JSON Patch: error in remove for path: '/none': Unable to remove nonexistent key: none: missing value"},
		"ignored":       {spec: "failurePolicy: Ignore, " + jsonPatch(`[JSONPatch{op: "remove", path: "/none"}]`), has: `"image":"i"`},
		"unknown field": {spec: jsonPatch(`[JSONPatch{op: "add", path: "/spec/none", value: 1}]`), err: `strict decoding error: unknown field "spec.none"`},
		"other kind":    {spec: jsonPatch(`[JSONPatch{op: "replace", path: "/kind", value: "Node"}]`), err: "Kind=Node of a /v1, Kind=Pod"},
		"huge quantity": {spec: jsonPatch(`[JSONPatch{op: "add", path: "/spec/overhead", value: {"cpu": object.metadata.annotations.size}}]`), err: "and 2 in the exponent"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newServer(t)
			s.must(configMap("c", "a: host"), mutating("p", "pods", "Never", c.spec), bindMutating("p", c.binding))
			at.Check(t, "create", s.do(t.Context(), pod), c.err)
			if !strings.Contains(s.response, c.has) {
				t.Errorf("no %s in %s", c.has, s.response)
			}
		})
	}
}

// hook appends to a config map's trace like a webhook with the reinvocationPolicy IfNeeded.
type hook struct{}

func (hook) Name() string { return "hook" }

func (hook) Admit(_ context.Context, a *admission.Attributes) error {
	c, ok := a.Object.(*corev1.ConfigMap)
	if !ok {
		return nil
	}
	calls := a.BeginRound("hook")
	defer calls.EndRound()
	if calls.IsDue("hook") {
		c.Data["trace"] += "w"
		calls.Changed()
		calls.Reinvocable("hook")
	}
	return nil
}

// TestOrder checks that policies run by name, before webhooks, and again only if they ask for it.
func TestOrder(t *testing.T) {
	for _, c := range []struct{ a, b, want string }{
		{"Never", "Never", "abw"},
		{"Never", "IfNeeded", "abwbw"},
		{"IfNeeded", "IfNeeded", "abwabw"},
	} {
		s := newServer(t, hook{})
		for name, reinvocation := range map[string]string{"a": c.a, "b": c.b} {
			patch := fmt.Sprintf(`[JSONPatch{op: "replace", path: "/data/trace", value: object.data.trace + %q}]`, name)
			s.must(mutating(name, "configmaps", reinvocation, jsonPatch(patch)), bindMutating(name, ""))
		}
		if s.must(configMap("c", "trace: ''")); !strings.Contains(s.response, fmt.Sprintf(`"trace":%q`, c.want)) {
			t.Errorf("%+v: %s", c, s.response)
		}
	}
}
