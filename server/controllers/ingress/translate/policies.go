package translate

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// Policy is what matters of a custom resource that attaches to other objects (GEP-713).
type Policy struct {
	// ObjectMeta only identifies it.
	metav1.ObjectMeta
	Kind    string
	Targets []Target
	// Problem is why it closes routes, and follows its name in a sentence. It is empty if the policy is harmless.
	Problem string
	// Quiet means that its being ignored deserves no event.
	Quiet bool
	// BackendTLS is nil for other kinds. Skiff implements it for Services.
	BackendTLS *gatewayv1.BackendTLSPolicy
}

// Target is a reference or a selector of a policy.
type Target struct {
	// Name is empty for a selector. Namespace is empty for the policy's own, and * for all. Section is empty for all.
	Kind, Namespace, Name, Section string
	// Labels is nil for all objects.
	Labels labels.Selector
}

// targetGroups has the API groups of the kinds that Skiff serves. A reference may omit the group.
var targetGroups = map[string]string{
	"Service": "core", "Ingress": "networking.k8s.io", "IngressClass": "networking.k8s.io", "GatewayClass": gatewayv1.GroupName,
	"Gateway": gatewayv1.GroupName, "HTTPRoute": gatewayv1.GroupName, "GRPCRoute": gatewayv1.GroupName, "TLSRoute": gatewayv1.GroupName,
	"TCPRoute": gatewayv1.GroupName, "UDPRoute": gatewayv1.GroupName, "ListenerSet": gatewayv1.GroupName,
}

// maxTargets is four times the limit of most definitions. A policy with more is for all objects of those kinds in its namespace.
const maxTargets = 64

// ReadPolicy converts a custom resource, whatever its content.
func ReadPolicy(u *unstructured.Unstructured) *Policy {
	p := &Policy{Namespace: u.GetNamespace(), Name: u.GetName(), ResourceVersion: u.GetResourceVersion(), Kind: u.GetKind()}
	p.BackendTLS = readBackendTLS(u)
	spec, _ := u.Object["spec"].(map[string]any)
	for _, field := range []string{"targetRef", "targetRefs", "targetSelectors"} {
		list, isList := spec[field].([]any)
		if !isList {
			list = []any{spec[field]}
		}
		for _, one := range list {
			from, _ := one.(map[string]any)
			p.addTarget(from)
		}
	}
	// Istio's policies can also select the pods that it would have made for a Gateway.
	for _, label := range []string{gatewayv1.GatewayNameLabelKey, "istio.io/gateway-name"} {
		if name, _, _ := unstructured.NestedString(spec, "selector", "matchLabels", label); name != "" {
			p.addTarget(map[string]any{"kind": "Gateway", "name": name})
		}
	}
	if len(p.Targets) > 0 {
		p.judge(u.GroupVersionKind().GroupKind(), spec)
	}
	return p
}

func (p *Policy) addTarget(from map[string]any) {
	text := func(path ...string) string {
		s, _, _ := unstructured.NestedString(from, path...) // empty for other types
		return s[:min(len(s), maxMessage)]
	}
	t := Target{Kind: text("kind"), Namespace: text("namespace"), Name: text("name"), Section: text("sectionName")}
	if group, known := targetGroups[t.Kind]; !known || cmp.Or(text("group"), group) != group {
		return
	}
	if scope := text("namespaces", "from"); scope != "" && scope != string(gatewayv1.NamespacesFromSame) {
		t.Namespace = "*"
	}
	var selector metav1.LabelSelector
	if runtime.DefaultUnstructuredConverter.FromUnstructured(from, &selector) == nil && t.Name == "" && selector.Size() <= maxMessage {
		t.Labels, _ = metav1.LabelSelectorAsSelector(&selector) // an invalid one selects all
	}
	if len(p.Targets) < maxTargets {
		p.Targets = append(p.Targets, t)
	} else if !slices.ContainsFunc(p.Targets[maxTargets:], func(other Target) bool { return other.Kind == t.Kind }) {
		p.Targets = append(p.Targets, Target{Kind: t.Kind})
	}
}

// judge looks up the fields of a policy in foreign.txt.
func (p *Policy) judge(kind schema.GroupKind, spec map[string]any) {
	v := foreign().policies[kind.String()]
	if p.Quiet = true; v == nil {
		p.Problem = "is not supported"
		return
	}
	for _, name := range slices.Sorted(maps.Keys(spec)) {
		fields := map[string]any{name: spec[name]}
		if name == "targetRef" || name == "targetRefs" || name == "targetSelectors" {
			continue
		} else if inner, _ := spec[name].(map[string]any); len(inner) > 0 {
			clear(fields)
			for field, value := range inner {
				fields[name+"."+field] = value
			}
		}
		for _, field := range slices.Sorted(maps.Keys(fields)) {
			value, _ := fields[field].(string)
			how := v.treatmentOf(field, value)
			if p.Quiet = p.Quiet && how == quiet; how == closes {
				p.Problem = truncate("has the field " + field + ", which is not supported")
				return
			}
		}
	}
}

// policyKey selects policies. An empty namespace or name stands for all. The namespace of a class is that of its users.
type policyKey struct{ kind, namespace, name string }

type attachedPolicy struct {
	*Policy
	target Target
}

// systemNamespaces are where administrators put the policies for a whole class. Those of tenants only affect themselves.
var systemNamespaces = []string{metav1.NamespaceSystem, "istio-system", "envoy-gateway-system", "kgateway-system"}

// indexPolicies decides which objects each policy may affect: those of its own namespace, and those for which it has a ReferenceGrant.
func (t *translator) indexPolicies() {
	type sender struct{ kind, namespace string }
	grants := map[sender][]*gatewayv1.ReferenceGrant{}
	for _, g := range t.ReferenceGrants {
		for _, from := range g.Spec.From {
			if key := (sender{string(from.Kind), string(from.Namespace)}); key.namespace != g.Namespace {
				grants[key] = append(grants[key], g)
			}
		}
	}
	for _, p := range slices.SortedFunc(slices.Values(t.Policies), func(a, b *Policy) int { return cmp.Or(compareAge(a, b), strings.Compare(a.Kind, b.Kind)) }) {
		for _, target := range p.Targets {
			isClass := strings.HasSuffix(target.Kind, "Class")
			switch {
			case p.BackendTLS != nil && target.Kind == "Service":
				continue
			case isClass && (p.Namespace == "" || slices.Contains(systemNamespaces, p.Namespace)):
				t.attachPolicy(p, target, "")
			case p.Namespace == "":
				t.attachPolicy(p, target, strings.TrimPrefix(target.Namespace, "*"))
			case isClass || slices.Contains([]string{"", "*", p.Namespace}, target.Namespace):
				t.attachPolicy(p, target, p.Namespace)
			}
			for _, g := range grants[sender{p.Kind, p.Namespace}] {
				for _, to := range g.Spec.To {
					granted := target
					if to.Name != nil {
						granted.Name = string(*to.Name)
					}
					if (target.Namespace == "*" || target.Namespace == g.Namespace) && string(to.Kind) == target.Kind && cmp.Or(target.Name, granted.Name) == granted.Name {
						t.attachPolicy(p, granted, g.Namespace)
					}
				}
			}
		}
	}
}

// maxPolicies is for each policyKey, because each selector is tried on each object.
const maxPolicies = 100

func (t *translator) attachPolicy(p *Policy, target Target, namespace string) {
	key := policyKey{target.Kind, namespace, target.Name}
	switch list := t.policies[key]; {
	case len(list) < maxPolicies:
		t.policies[key] = append(list, attachedPolicy{p, target})
	case len(list) == maxPolicies:
		excess := &Policy{ObjectMeta: p.ObjectMeta, Kind: p.Kind, Problem: fmt.Sprintf("is one of more than %d that may be for it", maxPolicies)}
		t.policies[key] = append(list, attachedPolicy{Policy: excess})
	}
}

// checkPolicies is the part of check that is about policies.
func (t *translator) checkPolicies(o object, namespace, section string) error {
	for _, key := range []policyKey{{o.kind, namespace, o.GetName()}, {o.kind, namespace, ""}, {o.kind, "", o.GetName()}, {o.kind, "", ""}} {
		for _, p := range t.policies[key] {
			if cmp.Or(p.target.Section, section) != section || p.target.Labels != nil && !p.target.Labels.Matches(labels.Set(o.GetLabels())) {
				continue
			}
			title := object{Object: p.Policy, kind: p.Kind}.title()
			if p.Problem != "" {
				if err := closure(o, p.Kind+"/"+p.Name, "the "+title+" "+p.Problem); err != nil {
					return err
				}
			}
			// Events for a class would let a tenant write into the namespace default.
			if (p.Problem != "" || !p.Quiet) && o.GetNamespace() != "" {
				t.warn(o, "UnsupportedPolicy", "The %s has no effect", title)
			}
		}
	}
	return nil
}
