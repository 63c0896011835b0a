package migrate

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"
	"k8s.io/client-go/dynamic"
)

// listing has each field of each object, by "RESOURCE NAMESPACE/NAME" and the field's path. It shares no code
// with the migration.
type listing map[string]map[string]string

// list reads all objects with the kubeconfig of k3s, from whichever cluster has the box.
func (l *lab) list() listing {
	l.t.Helper()
	cfg := l.RESTConfig()
	groups, err := discovery.NewDiscoveryClientForConfigOrDie(cfg).ServerPreferredResources()
	if len(groups) == 0 { // that of metrics may be missing
		l.t.Fatal(err)
	}
	all, client := listing{}, dynamic.NewForConfigOrDie(cfg)
	for _, group := range groups {
		version, _ := schema.ParseGroupVersion(group.GroupVersion)
		for _, r := range group.APIResources {
			if !slices.Contains(r.Verbs, "watch") || r.Name == "events" || r.Name == "leases" {
				continue
			}
			objects, err := client.Resource(version.WithResource(r.Name)).List(l.t.Context(), metav1.ListOptions{})
			if err != nil {
				l.t.Fatalf("list %s: %v", r.Name, err)
			}
			for _, o := range objects.Items {
				o.SetManagedFields(nil)
				o.SetResourceVersion("")
				fields := map[string]string{}
				flatten(fields, "", o.Object)
				all[fmt.Sprintf("%s %s/%s", r.Name, o.GetNamespace(), o.GetName())] = fields
			}
		}
	}
	return all
}

func flatten(into map[string]string, path string, value any) {
	switch value := value.(type) {
	case map[string]any:
		for key, v := range value {
			flatten(into, path+"."+key, v)
		}
	case []any:
		for i, v := range value {
			flatten(into, fmt.Sprint(path, ".", i), v)
		}
	case nil:
	default:
		into[path] = fmt.Sprint(value)
	}
}

// without returns the listing without the objects of another.
func (l listing) without(other listing) listing {
	rest := maps.Clone(l)
	maps.DeleteFunc(rest, func(name string, _ map[string]string) bool { return other[name] != nil })
	return rest
}

// differences returns a line for each difference that matches none of the expected ones.
func differences(before, after listing, expected ...[]string) (lines []string) {
	for _, name := range keysOfBoth(before, after) {
		switch was, is := before[name], after[name]; {
		case was == nil:
			lines = append(lines, name+" added")
		case is == nil:
			lines = append(lines, name+" removed")
		default:
			for _, path := range keysOfBoth(was, is) {
				if was[path] != is[path] {
					lines = append(lines, fmt.Sprintf("%s %s: %.60q, was %.60q", name, path, is[path], was[path]))
				}
			}
		}
	}
	return slices.DeleteFunc(lines, regexp.MustCompile("^(?:"+strings.Join(slices.Concat(expected...), "|")+")").MatchString)
}

func keysOfBoth[V any](a, b map[string]V) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b)))))
}

// restarted are the differences after any restart of a box.
var restarted = []string{
	`(pods|nodes|apiservices) \S+ \.status\.`,
	`deployments \S+ \.status\.conditions\.`,
	`(endpoints|endpointslices) \S+ \.(subsets|endpoints|ports|metadata\.generation|metadata\.annotations)`, // the addresses of pods
	`secrets kube-system/k3s-serving \.data\.`,
	`secrets shop/ci \.metadata\.labels\.kubernetes\.io/legacy-token-last-used`,
}

// moved are the further differences between the user's objects in k3s and in Skiff.
var moved = []string{
	`\S+ (kube-\S+|default)?/\S+ added`, // Skiff's own

	// What k3s keeps for its own parts, and Skiff for those that replace them.
	`\S+ kube-system/svclb\S* removed`,
	`\S+ (kube-system)?/(helm-\S+|chart-\S+) removed`, `addons \S+ removed`,
	`\S+ \S+ \.metadata\.(labels|annotations)\.(objectset\.rio|helmcharts(\.helm)?)\.cattle\.io/`,
	`(configmaps wiki/motd|helmcharts \S+) \.metadata\.annotations\.(skiff/manifest|kubectl\.kubernetes\.io/last-applied)`,
	`helmcharts \S+ \.(metadata\.finalizers|spec\.driver|status)`,
	`nodes \S+ \.(metadata\.annotations\.(flannel|k3s|skiff)\.|metadata\.finalizers|spec\.providerID)`,
	`services \S+ \.(metadata\.finalizers|status\.conditions|status\.loadBalancer\.ingress\.0\.ports)`,
	`persistentvolumes \S+ \.(metadata\.annotations\.pv\.kubernetes\.io/provisioned-by|metadata\.finalizers|spec\.local\.path|spec\.hostPath)`,
	`(configmaps \S+/kube-root-ca\.crt|secrets shop/ci) \.data\.ca\.crt`,

	// What every cluster derives from other objects.
	`(endpoints|ipaddresses|apiservices) \S+ \.metadata\.(uid|creationTimestamp)`, `endpointslices \S+ (added|removed)`,

	// What the stand-in does not set, mostly because its Kubernetes is older.
	`\S+ \S+ \.status\.terminatingReplicas: "0"`, `jobs \S+ \.status\.ready: "", was "0"`,
	`statefulsets \S+ \S+maxUnavailable: "1", was ""`, `persistentvolumeclaims \S+ \.status\.conditions`, `ingresses \S+ \.status\.loadBalancer`,
}
