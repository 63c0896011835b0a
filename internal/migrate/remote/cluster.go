package remote

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"skiff/internal/migrate/intake"
)

// takeClusterScoped adds the objects outside of the namespaces that these need, and names those that they may need.
func (p *planner) takeClusterScoped() {
	var candidates []*item
	for _, source := range p.source {
		if e := (Entry{source.Ref, source.Version}); e.Namespace == "" && !e.is("namespaces", "nodes", "persistentvolumes", kindClasses) {
			candidates = append(candidates, newItem(source))
		}
	}
	// Bindings name roles, and roles name the groups of definitions.
	for _, needed := range []func(*item, mentions) bool{p.servesNamespaces, isNamed, isDefinitionOf} {
		m := p.mentions()
		candidates = slices.DeleteFunc(candidates, func(o *item) bool {
			take := o.was.GetDeletionTimestamp() == nil && needed(o, m)
			if take {
				p.items = append(p.items, o)
			}
			return take
		})
	}
	m := p.mentions()
	for _, o := range candidates {
		_, exists := p.here[o.Ref]
		switch released := p.moves(o.was.GetAnnotations()["meta.helm.sh/release-namespace"]); {
		case exists || o.Group == snapshotGroup:
		case released:
			p.Report.Add(intake.Stays, "%s: it affects the whole cluster; the next upgrade of its Helm release creates it", o.Ref)
		case m.values[o.Name] && (stageOf(o.Entry) == stageCustom || strings.HasSuffix(o.Resource, "classes")):
			p.Report.Add(intake.Stays, "%s: objects that come seem to name it; create it here, or change them", o.Ref)
		}
	}
}

// mentions is what the items refer to.
type mentions struct {
	// values are the strings in the specs and annotations of namespaced items.
	values map[string]bool
	// roles are the ClusterRoles of bindings, kinds those of the items, and groups those in the rules of roles.
	roles, kinds, groups map[string]bool
}

func (p *planner) mentions() mentions {
	m := mentions{map[string]bool{}, map[string]bool{}, map[string]bool{}, map[string]bool{}}
	for _, o := range p.items {
		m.kinds[o.kind()] = true
		if o.Namespace != "" {
			collect(o.now.Object["spec"], m.values)
			collect(fields(o.now.Object, "metadata", "annotations"), m.values)
		}
		if text(o.now, "roleRef", "kind") == "ClusterRole" {
			m.roles[text(o.now, "roleRef", "name")] = true
		}
		if _, exists := p.here[o.Ref]; !exists || p.isOurs(o.Ref) {
			for _, rule := range elements(o.now.Object, "rules") {
				collect(rule["apiGroups"], m.groups)
			}
		}
	}
	return m
}

func collect(value any, into map[string]bool) {
	switch v := value.(type) {
	case string:
		into[v] = true
	case []any:
		for _, element := range v {
			collect(element, into)
		}
	case map[string]any:
		for _, field := range v {
			collect(field, into)
		}
	}
}

// servesNamespaces reports whether an object grants something to the namespaces' service accounts, or calls their
// Services. It cuts off the other subjects and webhooks, which would mean something else here.
func (p *planner) servesNamespaces(o *item, _ mentions) bool {
	only := func(list string, path ...string) bool {
		var kept []any
		for _, element := range elements(o.now.Object, list) {
			if ns, _, _ := unstructured.NestedString(element, path...); p.moves(ns) && (list != "subjects" || element["kind"] == "ServiceAccount") {
				kept = append(kept, element)
			}
		}
		o.now.Object[list] = kept
		return len(kept) > 0
	}
	switch {
	case o.is(kindBindings):
		return only("subjects", "namespace")
	case o.is("apiservices.apiregistration.k8s.io"):
		return p.moves(text(o.now, "spec", "service", "namespace"))
	case stageOf(o.Entry) == stageWebhooks:
		return only("webhooks", "clientConfig", "service", "namespace")
	}
	return o.is(kindRoles, kindDefinitions, "ingressclasses.networking.k8s.io") && p.moves(o.was.GetAnnotations()["meta.helm.sh/release-namespace"])
}

func isNamed(o *item, m mentions) bool {
	return o.is(kindRoles) && m.roles[o.Name] || o.is("priorityclasses.scheduling.k8s.io") && m.values[o.Name]
}

// isDefinitionOf includes the definitions without objects that an operator watches.
func isDefinitionOf(o *item, m mentions) bool {
	return o.is(kindDefinitions) && (m.kinds[o.Name] || m.groups[text(o.now, "spec", "group")])
}
