package policy_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/audit"

	at "skiff/server/admission/admissiontest"
)

const (
	denies     = `validations: [{expression: "false"}]`
	configMaps = "paramKind: {apiVersion: v1, kind: ConfigMap}, "
)

// step is a command and the end of its error.
type step struct{ command, err string }

func TestValidate(t *testing.T) {
	for name, c := range map[string]struct {
		policy, binding string
		steps           []step
	}{
		"message": {on("configmaps") + `validations: [{expression: "object.data.a != 'x'"}, {expression: "object.data.a != 'y'", message: text},
			{expression: "object.data.a.size() == 1", message: fallback, messageExpression: "'a is ' + object.data.a"}]`, "", []step{
			{configMap("c", "a: x"), `configmaps "c" is forbidden: ValidatingAdmissionPolicy 'p' with binding 'b' denied request: failed expression: object.data.a != 'x'`},
			{configMap("c", "a: 'y'"), "denied request: text"},
			{configMap("c", "a: long"), "denied request: a is long"},
			{configMap("c", `a: "two\nlines"`), "denied request: fallback"},
			{configMap("c", ""), "expression 'object.data.a != 'x'' resulted in error: no such key: data"},
			{configMap("c", "a: z"), ""},
			{"create secrets {metadata: {name: s}}", ""},
		}},
		"ignored failure": {on("configmaps") + `failurePolicy: Ignore, validations: [{expression: "object.data.a != 'x'"}]`, "", []step{
			{configMap("c", ""), ""},
			{configMap("d", "a: x"), "!= 'x'"},
		}},
		"variables": {on("configmaps") + `variables: [{name: a, expression: "int(object.data.a)"}, {name: twice, expression: "variables.a * 2"}, {name: unused, expression: "object.none"}],
			validations: [{expression: "variables.twice < 10", messageExpression: "string(variables.twice)"}]`, "", []step{
			{configMap("c", "a: '4'"), ""},
			{configMap("d", "a: '6'"), "denied request: 12"},
		}},
		"request": {on("configmaps") + `validations: [{expression: "request.operation == 'CREATE' && object.kind == 'ConfigMap'",
			messageExpression: "[request.userInfo.username, string(request.options.kind), string(oldObject.data.a), namespaceObject.metadata.labels.env, string(object == null)].join(' ')"}]`, "", []step{
			{configMap("c", "a: old"), ""},
			{"patch configmaps/c {data: {a: new}}", "Options old test false"},
			{"delete configmaps/c", "admin DeleteOptions old test true"},
		}},
		"conditions": {on("configmaps") + `matchConditions: [{name: a, expression: "object.data.a == 'x'"}], ` + denies, "", []step{
			{configMap("c", "a: z"), ""},
			{configMap("d", "a: x"), "failed expression: false"},
			{configMap("d", ""), "no such key: data"},
		}},
		"authorizer": {on("configmaps") + `validations: [{expression: "authorizer.group('').resource(object.data.a).check('get').allowed()", message: not allowed}]`, "", []step{
			{configMap("c", "a: pods"), ""},
			{"bob " + configMap("d", "a: secrets"), "not allowed"},
		}},
		"cost": {on("configmaps") + `variables: [{name: l, expression: "object.data.a.split('')"}],
			validations: [{expression: "variables.l.all(a, variables.l.all(b, object.data.a.contains(object.data.a)))"}]`, "", []step{
			{configMap("c", "a: "+strings.Repeat("x", 1000)), "actual cost limit exceeded"},
		}},
		"binding": {on("*") + denies, "matchResources: {objectSelector: {matchLabels: {a: b}}, namespaceSelector: {matchLabels: {env: test}}, excludeResourceRules: " + rule("", "v1", "secrets") + "}", []step{
			{configMap("c", ""), ""},
			{"patch configmaps/c {metadata: {labels: {a: b}}}", "false"},
			{"create secrets {metadata: {name: s, labels: {a: b}}}", ""},
			{"patch namespaces/default {metadata: {labels: {env: other}}}", ""},
			{"patch configmaps/c {metadata: {labels: {a: b}}}", ""},
		}},
		"equivalent version": {"matchConstraints: {resourceRules: " + rule("events.k8s.io", "v1", "events") + `}, validations: [{expression: "false", messageExpression: "string(object.note)"}]`, "", []step{
			{"create events {metadata: {name: e}, involvedObject: {namespace: default}, message: converted}", "denied request: converted"},
		}},
		"parameter by name": {on("secrets") + configMaps + `validations: [{expression: "false", messageExpression: "string(params.kind + params.data.a)"}]`, "paramRef: {name: c, parameterNotFoundAction: Deny}", []step{
			{"create secrets {metadata: {name: s}}", "failed to configure binding: no params found for policy binding with `Deny` parameterNotFoundAction"},
			{configMap("c", "a: '1'"), ""},
			{"create secrets {metadata: {name: s}}", "ConfigMap1"},
			{"patch configmaps/c {data: {a: '2'}}", ""},
			{"create secrets {metadata: {name: s}}", "ConfigMap2"},
			{"delete configmaps/c", ""},
			{"create secrets {metadata: {name: s}}", "parameterNotFoundAction"},
		}},
		"parameters by selector": {on("secrets") + configMaps + `validations: [{expression: "object.metadata.name != params.metadata.name", message: taken}]`,
			"paramRef: {selector: {matchLabels: {a: b}}, parameterNotFoundAction: Allow}", []step{
				{"create secrets {metadata: {name: s}}", ""},
				{"create configmaps {metadata: {name: a, labels: {a: b}}}", ""},
				{configMap("b", ""), ""},
				{"create secrets {metadata: {name: a}}", "taken"},
				{"create secrets {metadata: {name: b}}", ""},
				{"create configmaps {metadata: {name: c, labels: {a: b}}}", ""},
				{"create secrets {metadata: {name: c}}", "taken"},
			}},
		"parameters without a namespace": {on("namespaces") + configMaps + denies, "paramRef: {name: c, parameterNotFoundAction: Allow}", []step{
			{"create namespaces {metadata: {name: other}}", ""},
			{"patch validatingadmissionpolicies/p {spec: {" + on("nodes") + "}}", ""},
			{"create /api/v1/nodes {metadata: {name: a}}", "cannot use namespaced paramRef in policy binding that matches cluster-scoped resources"},
		}},
		"unknown kind of parameters": {on("secrets") + "paramKind: {apiVersion: example.com/v1, kind: Widget}, " + denies, "", []step{
			{"create secrets {metadata: {name: s}}", "ValidatingAdmissionPolicy 'p' denied request: failed to configure policy: failed to find resource referenced by paramKind: 'example.com/v1, Kind=Widget'"},
		}},
		"no lockout": {"matchConstraints: {resourceRules: " + rule("*", "*", "*/*") + "}, " + denies, "", []step{
			{configMap("c", ""), "false"},
			{"starter " + configMap("c", ""), ""},
			{"create /apis/authentication.k8s.io/v1/selfsubjectreviews {}", ""},
			{`patch validatingadmissionpolicies/p {spec: {validations: [{expression: "1 > 2"}]}}`, ""},
			{configMap("d", ""), "1 > 2"},
			{"delete validatingadmissionpolicybindings/b", ""},
			{configMap("d", ""), ""},
		}},
	} {
		for _, cached := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/cached=%t", name, cached), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newServer(t)
					if cached {
						s.informers.Start(t.Context())
					}
					s.must(validating("p", c.policy), bindValidating("b", "Deny", c.binding))
					s.play(t, c.steps)
				})
			})
		}
	}
}

// play sends commands, which may start with a user. It must run in a synctest bubble.
func (s *server) play(t *testing.T, steps []step) {
	for _, step := range steps {
		synctest.Wait()
		s.user = admin
		if rest, ok := strings.CutPrefix(step.command, "bob "); ok {
			s.user, step.command = bob, rest
		} else if rest, ok := strings.CutPrefix(step.command, "starter "); ok {
			s.user, step.command = starter, rest
		}
		at.Check(t, step.command[:min(len(step.command), 200)], s.do(t.Context(), step.command), step.err)
	}
}

func TestReason(t *testing.T) {
	s := newServer(t)
	s.must(validating("p", on("configmaps")+`validations: [{expression: "object.data.a != 'x'", reason: Forbidden}, {expression: "false"}]`), bindValidating("b", "Deny", ""))
	if err := s.do(t.Context(), configMap("c", "a: x")); !apierrors.IsForbidden(err) || !strings.Contains(s.response, `"code":403`) {
		t.Errorf("with a reason: %s", s.response)
	}
	if err := s.do(t.Context(), configMap("c", "a: z")); !apierrors.IsInvalid(err) || !strings.Contains(s.response, `"code":422`) {
		t.Errorf("without: %s", s.response)
	}
}

func TestWarnAndAudit(t *testing.T) {
	s := newServer(t)
	s.must(validating("p", on("configmaps")+`validations: [{expression: "true"}, {expression: "false", message: text}],
		auditAnnotations: [{key: name, valueExpression: "string(object.metadata.name)"}, {key: none, valueExpression: "null"}]`),
		bindValidating("a", "Warn", ""), bindValidating("b", "Audit", ""))
	ctx := audit.WithAuditContext(t.Context())
	at.Check(t, "create", s.do(ctx, configMap("c", "")), "")
	if want := []string{"Validation failed for ValidatingAdmissionPolicy 'p' with binding 'a': text"}; !slices.Equal(s.warnings, want) {
		t.Errorf("warnings: %q", s.warnings)
	}
	if got := audit.AuditContextFrom(ctx).GetEventAnnotations(); !maps.Equal(got, map[string]string{
		"p/name": "c",
		"validation.policy.admission.k8s.io/validation_failure": `[{"message":"text","policy":"p","binding":"b","expressionIndex":1,"validationActions":["Audit"]}]`,
	}) {
		t.Errorf("annotations: %q", got)
	}
}

// TestPolicyObjects checks that expressions are compiled, and parameters authorized, when policies and
// bindings are written.
func TestPolicyObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const secrets, ref = "paramKind: {apiVersion: v1, kind: Secret}, ", "paramRef: {name: s, namespace: default, parameterNotFoundAction: Deny}"
		newServer(t).play(t, []step{
			{validating("p", on("pods")+`validations: [{expression: "1"}]`), `spec.validations[0].expression: Invalid value: "1": must evaluate to bool but got int`},
			{validating("p", on("pods")+`variables: [{name: a, expression: "1"}], validations: [{expression: "true", messageExpression: "variables.a"}]`), "must evaluate to string but got int"},
			{validating("p", on("pods")+`validations: [{expression: "params"}]`), "undeclared reference to 'params' (in container '')\n | params\n | ^"},
			{mutating("m", "pods", "Never", jsonPatch("1")), "must evaluate to list(JSONPatch) but got int"},
			{"bob " + bindValidating("b", "Deny", ref), `does not have "get" permission for all groups, versions and resources`},
			{"bob " + validating("p", on("pods")+secrets+denies), "on all objects of the referenced paramKind (kind=Secret, apiVersion=v1)"},
			{"bob " + validating("p", on("pods")+configMaps+denies), ""},
			{"bob " + bindValidating("b", "Deny", ref), ""},
			{"bob patch validatingadmissionpolicies/p {spec: {" + secrets + "}}", "(kind=Secret, apiVersion=v1)"},
			{"patch validatingadmissionpolicies/p {spec: {" + secrets + "}}", ""},
			{"bob patch validatingadmissionpolicybindings/b {metadata: {labels: {a: b}}}", ""},
			{"bob patch validatingadmissionpolicybindings/b {spec: {validationActions: [Warn]}}", `does not have "get" permission on the object referenced by paramRef`},
		})
	})
}
