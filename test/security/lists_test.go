package security

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/discovery"

	"skiff/server/api/weight"
)

const listRecord = "testdata/lists.txt"

// productBounds are the rules that bound the product of a list with others, each with the test that shows it.
var productBounds = map[string]string{
	"rules":      "proxy: TestBudget",
	"dns":        "proxy/dns: TestLargeService",
	"endpoints":  "server/controllers/reconcile/services: TestManyPorts",
	"policies":   "proxy/netpol/classifier",
	"ingress":    "server/controllers/ingress/translate",
	"node":       "agent/kubelet/budget",
	"terms":      "server/registry/podspec",
	"limits":     "server/admission/limitranger: TestManyValues",
	"escalation": "server/registry/rbac",
	"table":      "TestProductsOfLists",
	"namespace":  "server/api: TestAllowances",
}

// TestListsAreBounded checks that each list and map of the API has a bound on record, and that the API enforces it.
// When Kubernetes adds one, find out what reads it, and whether that combines it with another list.
func TestListsAreBounded(t *testing.T) {
	t.Parallel()
	h, fields := apiFieldsOf(t)
	record, missing := readListRecord(t), map[string][]string{}
	p := listProbe{newTenant(t, h, ""), creatablePaths(t, discovery.NewDiscoveryClientForConfigOrDie(h.RESTConfig()))}
	for _, f := range fields {
		if !strings.HasPrefix(f.typ, "[]") && !strings.HasPrefix(f.typ, "map[") {
			continue
		}
		bound, ok := record[f.String()]
		delete(record, f.String())
		if !ok && isCustom(f) && (strings.HasPrefix(f.name, "match") || strings.HasSuffix(f.owner, ".matchExpressions")) {
			bound, ok = record["*."+f.name]
		}
		switch {
		case ok:
			if err := p.check(f, bound); err != nil {
				t.Errorf("%s: %v", f, err)
			}
		case f.schema.MaxItems == nil && f.schema.MaxProperties == nil: // a definition is its own record
			missing[f.owner] = append(missing[f.owner], f.name)
		}
	}
	for _, owner := range slices.Sorted(maps.Keys(missing)) {
		t.Errorf("no bound in %s for %s %s", listRecord, owner, strings.Join(missing[owner], " "))
	}
	for name := range record {
		if !strings.HasPrefix(name, "*") {
			t.Errorf("%s: %s is no list or map of the API", listRecord, name)
		}
	}
}

// isCustom reports whether a field is in the spec or status of a custom resource.
func isCustom(f *apiField) bool { return strings.Count(f.owner, ".") > 1 }

// readListRecord returns the bounds by field, "" for those that only have the object's weight.
func readListRecord(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile(listRecord)
	if err != nil {
		t.Fatal(err)
	}
	record := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if words := strings.Fields(line); len(words) > 0 && words[0] != "#" {
			for _, word := range words[1:] {
				name, bound, _ := strings.Cut(word, ":")
				record[words[0]+"."+name] = bound
			}
		}
	}
	return record
}

// creatablePaths returns where the objects of each kind are created.
func creatablePaths(t *testing.T, client discovery.DiscoveryInterface) map[schema.GroupVersionKind]string {
	t.Helper()
	_, lists, err := client.ServerGroupsAndResources()
	if err != nil {
		t.Fatal(err)
	}
	paths := map[schema.GroupVersionKind]string{}
	for _, list := range lists {
		for _, r := range list.APIResources {
			path := "/apis/" + list.GroupVersion
			if list.GroupVersion == "v1" {
				path = "/api/v1"
			}
			if r.Namespaced {
				path += "/namespaces/default"
			}
			if !strings.Contains(r.Name, "/") && slices.Contains(r.Verbs, "create") {
				paths[schema.FromAPIVersionAndKind(list.GroupVersion, r.Kind)] = path + "/" + r.Name
			}
		}
	}
	return paths
}

// listProbe sends objects that only have one long list. None of them is valid.
type listProbe struct {
	tenant
	paths map[schema.GroupVersionKind]string
}

func (p listProbe) check(f *apiField, bounds string) error {
	kinds := slices.SortedFunc(maps.Keys(f.paths), func(a, b schema.GroupVersionKind) int { return strings.Compare(a.String(), b.String()) })
	kinds = slices.DeleteFunc(kinds, func(k schema.GroupVersionKind) bool { return p.paths[k] == "" })
	if (len(kinds) == 0) != (bounds == "-") {
		return fmt.Errorf("it is in %d kinds that can be created, and its bound is %q", len(kinds), bounds)
	}
	if len(kinds) == 0 {
		return nil
	}
	kind := kinds[0]
	for bound := range strings.SplitSeq(bounds, ",") {
		n, err := strconv.Atoi(bound)
		if err != nil && bound != "" && productBounds[bound] == "" {
			return fmt.Errorf("unknown bound %q", bound)
		}
		if err != nil {
			continue
		}
		tooMany := fmt.Sprintf("Too many: %d: must have at most %d item", n+1, n)
		if code, answer := p.send(f, kind, n+1); !strings.Contains(answer, tooMany) {
			return fmt.Errorf("%d items in a %s: %d %.300s", n+1, kind.Kind, code, answer)
		}
	}
	n := weight.Max/weight.Item + 1
	switch {
	case kind.Kind == "CustomResourceDefinition": // only administrators can write them
		n *= 8
	case isCustom(f): // untyped items are lighter, and have a higher limit
		n *= 3
	}
	if code, answer := p.send(f, kind, n); code != http.StatusRequestEntityTooLarge {
		return fmt.Errorf("%d items in a %s: %d %.300s", n, kind.Kind, code, answer)
	}
	return nil
}

// emptyItems returns a list or map of a type with n empty items.
func emptyItems(typ string, n int) string {
	item := `""`
	switch {
	case strings.HasSuffix(typ, "object"):
		item = "{}"
	case !strings.HasSuffix(typ, "]string"):
		item = "0"
	}
	if strings.HasPrefix(typ, "[]") {
		return "[" + item + strings.Repeat(","+item, n-1) + "]"
	}
	text := []byte("{")
	for i := range int64(n) {
		text = append(append(append(strconv.AppendInt(append(text, '"'), i, 36), `":`...), item...), ',')
	}
	return string(text[:len(text)-1]) + "}"
}

func (p listProbe) send(f *apiField, kind schema.GroupVersionKind, n int) (code int, answer string) {
	body := emptyItems(f.typ, n)
	for _, step := range slices.Backward(strings.Split(f.paths[kind], ".")) {
		for {
			if rest, ok := strings.CutSuffix(step, "[]"); ok {
				step, body = rest, "["+body+"]"
			} else if rest, ok := strings.CutSuffix(step, "{}"); ok {
				step, body = rest, `{"a":`+body+"}"
			} else {
				break
			}
		}
		body = `{"` + step + `":` + body + "}"
	}
	return p.do(http.MethodPost, p.paths[kind], fmt.Sprintf(`{"apiVersion":%q,"kind":%q,%s`, kind.GroupVersion(), kind.Kind, body[1:]))
}
