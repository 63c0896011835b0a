package oracle

import (
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/types"
)

// manager starts the names of the test's field managers. Upstream's controllers are others.
const manager = "oracle"

// applies compares a sequence of writes by several managers to a stored manifest. Each write is
// tried as a dry run, and repeated for real if both servers agree.
func (c *comparison) applies(t *testing.T, m manifest, object string) {
	mu := c.mutator(m, "apply")
	for range c.rounds {
		verb, r := nextWrite(t, m, mu, object)
		dry := r
		dry.path += "&dryRun=All"
		c.check(t, m, verb, dry)
		if upstream, skiff := c.ask(t, dry); upstream.failure != nil || upstream.panicked || len(compare(upstream, skiff)) > 0 {
			continue
		}
		if len(compare(c.ask(t, r))) > 0 {
			return // the objects differ from here on, for example in allocated addresses
		}
	}
}

// nextWrite returns a random write, and the verb whose intended differences apply to it.
func nextWrite(t *testing.T, m manifest, mu *mutator, object string) (string, request) {
	r := request{method: http.MethodPatch, content: string(types.ApplyYAMLPatchType)}
	query := fmt.Sprintf("?fieldManager=%s-%d", manager, mu.IntN(2))
	force := fmt.Sprintf("&force=%t", mu.chance(0.6))
	switch n := mu.IntN(10); {
	case n < 2 && m.has("status"):
		r.path, r.body = object+"/status"+query+force, fields(t, mu.status(m.obj))
		return "status", r
	case n == 2 && m.has("scale"):
		r.path, r.body = object+"/scale"+query+force, map[string]any{
			"apiVersion": "autoscaling/v1", "kind": "Scale",
			"metadata": map[string]any{"name": m.meta().GetName()}, "spec": map[string]any{"replicas": float64(mu.IntN(3))},
		}
	case n == 3:
		r.path, r.content, r.body = object+query, string(types.StrategicMergePatchType), patch(t, m, mu)
	default:
		r.path, r.body = object+query+force, fields(t, mu.mutant(m.obj))
		if spec, ok := r.body["spec"].(map[string]any); ok && n < 7 {
			for _, key := range slices.Sorted(maps.Keys(spec)) {
				if mu.chance(0.3) {
					delete(spec, key)
				}
			}
		}
	}
	return "patch", r
}

// managedFields returns the test's entries of managed fields as text, by manager and operation.
// Their order depends on the time.
func managedFields(list []any) map[string]any {
	entries := map[string]any{}
	for _, v := range list {
		e, _ := v.(map[string]any)
		if name := fmt.Sprint(e["manager"]); strings.HasPrefix(name, manager) {
			entries[fmt.Sprint(name, " ", e["operation"], " ", e["subresource"])] = show(e)
		}
	}
	return entries
}
