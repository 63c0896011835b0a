package oracle

import (
	"bytes"
	"fmt"
	"net/http"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/yaml"
)

// manager starts the names of the test's field managers. Upstream's controllers are others.
const manager = "oracle"

// applies compares one long sequence of writes to a manifest's stored object, and short ones that start
// without an object.
func (c *comparison) applies(t *testing.T, m manifest, path string) {
	c.applySequence(t, m, c.mutator(m, "apply stored"), path, c.rounds)
	const short = 10
	mu := c.mutator(m, "apply missing")
	for range max(c.rounds/short, 1) {
		c.remove(t, m)
		c.applySequence(t, m, mu, path, short)
	}
}

// applySequence compares writes by several managers. Each is tried as a dry run, and repeated for real
// if both servers agree.
func (c *comparison) applySequence(t *testing.T, m manifest, mu *mutator, path string, writes int) {
	c.sequences++
	for range writes {
		verb, r := nextWrite(t, m, mu, path)
		dry := r
		dry.path += "&dryRun=All"
		if !c.check(t, m, verb, dry) {
			continue
		}
		if differences := compare(c.ask(t, r)); len(differences) > 0 {
			t.Logf("%s differs from its dry run: %v", verb, differences)
			c.cutShort++
			return // the objects differ from here on, for example in allocated addresses
		}
	}
}

// nextWrite returns a random write, and its verb.
func nextWrite(t *testing.T, m manifest, mu *mutator, path string) (string, request) {
	g := generator{mu.Rand}
	query, force := g.writeOptions(), g.force()
	switch n := mu.IntN(14); {
	case n < 2 && m.has("status"):
		return "apply status", patchOf(path+"/status"+query+force, mediaApply, fields(t, mu.status(m.obj)))
	case n == 2 && m.has("scale"):
		return "apply scale", patchOf(path+"/scale"+query+force, mediaApply, scale(m.meta().GetName(), g.newReplicas()))
	case n == 3:
		return "patch", patchOf(path+query, string(types.StrategicMergePatchType), patch(t, m, mu))
	case n == 4:
		return "patch", g.sloppy(patchOf(path+query, mediaMerge, fields(t, withTimes(mu.mutant(m.obj)))))
	case n == 5 && m.Strategy.AllowUnconditionalUpdate:
		return "update", g.sloppy(request{method: http.MethodPut, path: path + query, body: fields(t, withTimes(mu.mutant(m.obj)))})
	case n == 6: // what client-side apply leaves for a later server-side apply
		meta := object{"annotations": object{corev1.LastAppliedConfigAnnotation: show(fields(t, m.obj))}}
		return "patch", patchOf(path+"?fieldManager=kubectl-client-side-apply", mediaMerge, object{"metadata": meta})
	}
	config := fields(t, withTimes(mu.mutant(m.obj)))
	if spec, ok := config["spec"].(object); ok && mu.chance(0.4) {
		for _, key := range union(spec, nil) {
			if mu.chance(0.3) {
				delete(spec, key)
			}
		}
	}
	return "apply", g.sloppy(patchOf(path+query+force, mediaApply, config))
}

// newReplicas returns a count that no object has yet. If a write to a scale changes nothing, upstream's
// library splits the entry of its manager in two, and later drops a random one.
func (g generator) newReplicas() int { return 100 + g.IntN(1_000_000) }

func scale(name string, replicas int) object {
	return object{"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": object{"name": name}, "spec": object{"replicas": float64(replicas)}}
}

// writeOptions returns a query with a field manager and a mode of field validation.
func (g generator) writeOptions() string {
	return "?fieldManager=" + oneOf(g, manager+"-a", manager+"-b", "kubectl") + "&fieldValidation=" + oneOf(g, "", "Warn", "Ignore", "Strict")
}

func (g generator) force() string { return fmt.Sprint("&force=", g.oneIn(2)) }

// sloppy sometimes gives a request an unknown or a duplicate field, or sends it as YAML.
func (g generator) sloppy(r request) request {
	prepend := func(member string) func([]byte) []byte {
		return func(js []byte) []byte {
			return bytes.Replace(js, []byte(`"metadata":{"`), []byte(`"metadata":{`+member+`,"`), 1)
		}
	}
	switch n := g.IntN(16); {
	case n == 0:
		r.rewrite = prepend(`"unknown":1`)
	case n == 1:
		r.rewrite = prepend(`"selfLink":"","selfLink":""`)
	case n < 5 && r.content != mediaMerge:
		r.content = or(r.content, "application/yaml")
		r.rewrite = func(js []byte) []byte {
			text, _ := yaml.JSONToYAML(js) // js is valid
			if n == 2 {
				return append([]byte("kind: Duplicate\n"), text...)
			}
			return text
		}
	}
	return r
}

// managedFields returns each field of the test's managers, with the time of its entry. The order of
// entries depends on the time.
func managedFields(list []any) map[string]any {
	entries := map[string]any{}
	for _, v := range list {
		e, _ := v.(map[string]any)
		if name := fmt.Sprint(e["manager"]); strings.HasPrefix(name, manager) || strings.HasPrefix(name, "kubectl") || name == "before-first-apply" {
			for _, path := range leaves(e["fieldsV1"], "") {
				entries[fmt.Sprint(name, " ", e["operation"], " ", e["subresource"], " ", path, " in ", e["apiVersion"])] = show(e["time"])
			}
		}
	}
	return entries
}

// disownTemplateGeneration removes an annotation of daemon sets from managed fields. Upstream's
// conversion adds it to every request, so it belongs to clients that have never set it.
func disownTemplateGeneration(entries []any) {
	for _, e := range entries {
		all, _ := e.(object)["fieldsV1"].(object)
		meta, _ := all["f:metadata"].(object)
		annotations, _ := meta["f:annotations"].(object)
		delete(annotations, ".")
		if delete(annotations, "f:"+appsv1.DeprecatedTemplateGeneration); len(annotations) == 0 {
			delete(meta, "f:annotations")
		}
		if len(meta) == 0 {
			delete(all, "f:metadata")
		}
	}
}

// leaves returns the sorted paths in a set of fields.
func leaves(set any, path string) (paths []string) {
	members, _ := set.(object)
	if len(members) == 0 && path != "" {
		return []string{path}
	}
	for _, name := range union(members, nil) {
		paths = append(paths, leaves(members[name], path+"/"+strings.TrimPrefix(name, "f:"))...)
	}
	return paths
}
