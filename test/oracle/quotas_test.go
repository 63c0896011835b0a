package oracle

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/types"
)

// quotaParts is the content of testdata/quotas.yaml.
type quotaParts struct {
	// Limits are items of limit ranges, Quotas and Pods are specs.
	Limits, Quotas, Pods []object
	Others               map[string]struct{ Objects, Changes []object }
}

func named(name string, rest object) object {
	obj := object{"metadata": object{"name": name}}
	maps.Copy(obj, rest)
	return obj
}

// in returns the path of a resource such as /api/v1/pods in a namespace.
func in(namespace, resource string) string {
	return path.Join(path.Dir(resource), "namespaces", namespace, path.Base(resource))
}

func (c *comparison) namespace(t *testing.T, name string) {
	c.must(t, post("/api/v1/namespaces", named(name, nil)))
	c.must(t, post(in(name, "/api/v1/serviceaccounts"), named("default", nil)))
}

// quota creates a quota with the status that the controller would write in an empty namespace.
func (c *comparison) quota(t *testing.T, namespace string, spec object) {
	quotas, used := in(namespace, "/api/v1/resourcequotas"), object{}
	c.must(t, post(quotas, named("q", object{"spec": spec})))
	for name := range spec["hard"].(object) {
		used[name] = "0"
	}
	c.must(t, patchOf(quotas+"/q/status", mediaMerge, object{"status": object{"hard": spec["hard"], "used": used}}))
}

// TestQuotasAndLimitRanges writes random objects to namespaces with a quota and a limit range, and
// compares the responses and the quota's usage.
func TestQuotasAndLimitRanges(t *testing.T) {
	c, parts, g := newComparison(t, "quotas"), &quotaParts{}, newGenerator(1)
	readYAML(t, "testdata/quotas.yaml", parts)
	for _, class := range []string{"low", "high"} {
		c.must(t, post("/apis/scheduling.k8s.io/v1/priorityclasses", named(class, object{"value": 1})))
	}
	c.must(t, post("/apis/node.k8s.io/v1/runtimeclasses", named("heavy", object{"handler": "h", "overhead": object{"podFixed": object{"cpu": "50m"}}})))
	c.must(t, post("/apis/storage.k8s.io/v1/storageclasses", named("gold", object{"provisioner": "example.com/p", "allowVolumeExpansion": true})))
	sequences := make([]*sequence, max(len(parts.Quotas), 2*c.rounds))
	for i := range sequences {
		namespace, quota, limits := fmt.Sprint("n", i), parts.Quotas[i%len(parts.Quotas)], parts.limits(g)
		c.namespace(t, namespace)
		c.quota(t, namespace, quota)
		c.must(t, post(in(namespace, "/api/v1/limitranges"), named("l", object{"spec": object{"limits": limits}})))
		sequences[i] = c.sequence(t, object{"quota": quota, "limits": limits})
	}
	c.namespace(t, "last")
	c.quota(t, "last", object{"hard": object{"configmaps": "0"}})
	c.await(t, post(in("last", "/api/v1/configmaps")+"?dryRun=All", named("c", nil)), "exceeded quota")
	for i, s := range sequences {
		namespace := fmt.Sprint("n", i)
		for j := range 10 {
			parts.writePod(g, s, in(namespace, "/api/v1/pods"), fmt.Sprint("o", j))
			parts.writeOther(g, s, namespace, fmt.Sprint("o", j))
		}
		s.same("usage", get(in(namespace, "/api/v1/resourcequotas")+"/q"))
	}
	c.logCounts(t)
	c.finish(t, "create pod", "resize pod", "create", "change")
}

// limits returns up to two items of different types.
func (p *quotaParts) limits(g generator) (items []object) {
	for range g.IntN(3) {
		item := oneOf(g, p.Limits...)
		if !slices.ContainsFunc(items, func(other object) bool { return other["type"] == item["type"] }) {
			items = append(items, item)
		}
	}
	return items
}

// writePod creates a pod, and may resize it or move it into another scope.
func (p *quotaParts) writePod(g generator, s *sequence, pods, name string) {
	spec, bestEffort := g.copyOf(p.Pods), g.oneIn(5)
	container := func(name string) object {
		if bestEffort {
			return object{"name": name, "image": "i"}
		}
		return object{"name": name, "image": "i", "resources": g.resources()}
	}
	spec["containers"] = []any{container("a"), container("b")}[:oneOf(g, 1, 1, 2)]
	if g.oneIn(4) {
		first := container("first")
		first["restartPolicy"] = oneOf[any](g, nil, "Always")
		spec["initContainers"] = []any{first, container("second")}[:oneOf(g, 1, 2)]
	}
	if !s.same("create pod", post(pods, named(name, object{"spec": spec}))) {
		return
	}
	if g.oneIn(2) {
		cpu := object{"cpu": oneOf(g, "50m", "200m", "700m", "1500m")}
		resized := object{"name": "a", "resources": oneOf(g, object{"requests": cpu}, object{"limits": cpu}, object{"requests": cpu, "limits": cpu})}
		s.same("resize pod", patchOf(pods+"/"+name+"/resize", string(types.StrategicMergePatchType), object{"spec": object{"containers": []any{resized}}}))
	}
	if g.oneIn(3) {
		s.same("change pod", patchOf(pods+"/"+name, mediaMerge, object{"spec": object{"activeDeadlineSeconds": 100}}))
	}
}

// resources returns requests that do not exceed their limits.
func (g generator) resources() object {
	requests, limits := object{}, object{}
	for _, r := range []struct {
		name    string
		rarity  int
		amounts []string
	}{
		{"cpu", 1, []string{"0", "10m", "100m", "100m", "250m", "700m", "700m", "1100m"}},
		{"memory", 1, []string{"16Mi", "32Mi", "100M", "110M", "128Mi", "1Gi"}},
		{"ephemeral-storage", 4, []string{"100Mi", "600Mi"}},
		{"example.com/gpu", 6, []string{"2"}},
		{"hugepages-2Mi", 10, []string{"4Mi"}},
	} {
		if !g.oneIn(r.rarity) {
			continue
		}
		a, b := g.IntN(len(r.amounts)), g.IntN(len(r.amounts))
		if !g.oneIn(5) {
			requests[r.name] = r.amounts[min(a, b)]
		}
		if !g.oneIn(5) {
			limits[r.name] = r.amounts[max(a, b)]
		}
	}
	return object{"requests": requests, "limits": limits}
}

// writeOther creates an object that is not a pod, and changes it.
func (p *quotaParts) writeOther(g generator, s *sequence, namespace, name string) {
	resource := oneOf(g, append(union(p.Others, nil), "/api/v1/persistentvolumeclaims", "/api/v1/services")...)
	cases, collection := p.Others[resource], in(namespace, resource)
	if !s.same("create", post(collection, named(name, oneOf(g, cases.Objects...)))) {
		return
	}
	for _, change := range cases.Changes {
		at := collection + "/" + name
		if change["status"] != nil {
			at += "/status"
		}
		if g.oneIn(2) {
			s.same("change", patchOf(at, mediaMerge, change))
		}
	}
}
