package oracle

import (
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"
)

// check sends a request for a manifest to both servers, and reports each new difference that is not
// intended, with the smallest body that shows it. The request must not change anything. The result
// is whether both servers have accepted it, with the same response.
func (c *comparison) check(t *testing.T, m manifest, verb string, r request) bool {
	t.Helper()
	upstream, skiff := c.ask(t, r)
	c.count(verb, upstream)
	differences := compare(upstream, skiff)
	for _, d := range differences {
		name := t.Name() + " " + verb + " " + d.what + remarkOn(d, upstream)
		if lacksKey(r, upstream) && !c.intended.cover(name) {
			name += ", with a list element without its key"
		}
		if !c.isNews(name) {
			continue
		}
		small := r
		small.body = runtime.DeepCopyJSON(r.body)
		shrink(small.body, func() bool {
			list := compare(c.ask(t, small))
			i := slices.IndexFunc(list, func(other difference) bool { return other.what == d.what })
			if i >= 0 {
				d = list[i]
			}
			return i >= 0
		})
		body, err := yaml.Marshal(small.body)
		if err != nil {
			t.Fatal(err)
		}
		t.Errorf("%s\nmade of %s\n%s %s\n%s\nupstream: %s\nskiff:    %s", name, m.file, r.method, r.path, body, d.upstream, d.skiff)
	}
	return upstream.body != nil && len(differences) == 0
}

// remarkOn returns the fact about an object that an intended difference depends on, if there is one.
func remarkOn(d difference, upstream answer) string {
	if spec, _ := upstream.body["spec"].(object); spec["type"] == "ExternalName" && strings.Contains(d.what, "internalTrafficPolicy") {
		return ", of type ExternalName"
	}
	if d.upstream == show(show("NOW")) && d.skiff == show(show(nil)) { // both have the entry, see managedFields
		return ", without a time"
	}
	return ""
}

// lacksKey reports whether the stored object has an element of a list without its merge key, or the request a condition
// without a type.
func lacksKey(r request, upstream answer) bool {
	status, _ := r.body["status"].(object)
	conditions, _ := status["conditions"].([]any)
	return strings.Contains(message(upstream), "omits all key fields") || slices.ContainsFunc(conditions, func(v any) bool {
		condition, _ := v.(object)
		return condition["type"] == nil
	})
}

// isNews reports whether a difference is neither intended nor reported already.
func (c *comparison) isNews(name string) bool {
	news := !c.seen[name] && !c.intended.cover(name)
	c.seen[name] = true
	return news
}
