package manifests

import (
	"strings"
	"testing"
)

func id(s string) identity {
	i, ok := parseIdentity(s)
	if !ok {
		panic(s)
	}
	return i
}

// of returns a file's items with these identities, and its record.
func of(file string, ids ...string) (items []*item, rec *fileRecord) {
	rec = &fileRecord{file: file}
	for n, s := range ids {
		items = append(items, &item{number: n + 1, json: []byte(file), identity: id(s), file: file})
		rec.Objects = append(rec.Objects, id(s))
	}
	return items, rec
}

func (p plan) String() string {
	var lines []string
	for _, it := range p.apply {
		lines = append(lines, "apply "+it.identity.String()+" of "+it.file)
	}
	for _, r := range p.remove {
		lines = append(lines, "remove "+r.identity.String()+" of "+r.file)
	}
	for _, x := range p.problems {
		lines = append(lines, x.file+": "+x.text)
	}
	return strings.Join(lines, "\n")
}

func TestPlan(t *testing.T) {
	const ns, crd, cm, other = "Namespace shop", "CustomResourceDefinition.apiextensions.k8s.io w.example.com", "ConfigMap shop/a", "ConfigMap shop/b"
	a, recA := of("a.yaml", cm, crd, ns)
	b, recB := of("b.yaml", other, cm)
	for _, tc := range []struct {
		name      string
		directory directory
		records   []*fileRecord
		want      string
	}{
		{
			"dependencies are applied first", directory{read: map[string][]*item{"a.yaml": a}}, nil,
			"apply " + ns + " of a.yaml\napply " + crd + " of a.yaml\napply " + cm + " of a.yaml",
		},
		{
			"and removed last", directory{read: map[string][]*item{"a.yaml": nil}}, []*fileRecord{recA},
			"remove " + cm + " of a.yaml\nremove " + crd + " of a.yaml\nremove " + ns + " of a.yaml",
		},
		{
			"the first file by name owns an object", directory{read: map[string][]*item{"b.yaml": b, "a.yaml": a}}, []*fileRecord{recB},
			"apply " + ns + " of a.yaml\napply " + crd + " of a.yaml\napply " + cm + " of a.yaml\napply " + other + " of b.yaml\n" +
				"b.yaml: document 2, ConfigMap shop/a: also appears in a.yaml, which takes precedence because it comes first",
		},
		{
			"also if it is invalid", directory{read: map[string][]*item{"b.yaml": b}, held: map[string]bool{"a.yaml": true}}, []*fileRecord{recA},
			"apply " + other + " of b.yaml\n" +
				"b.yaml: document 2, ConfigMap shop/a: also appears in a.yaml, which takes precedence because it comes first",
		},
		{
			"but not if it was removed", directory{read: map[string][]*item{"a.yaml": nil, "b.yaml": b}}, []*fileRecord{recA},
			"apply " + other + " of b.yaml\napply " + cm + " of b.yaml\nremove " + crd + " of a.yaml\nremove " + ns + " of a.yaml",
		},
		{
			"objects of held files are kept",
			directory{held: map[string]bool{"a.yaml": true, "b.yaml": true}}, []*fileRecord{recA, recB}, "",
		},
		{
			"objects in another file are kept", directory{read: map[string][]*item{"a.yaml": nil, "b.yaml": b[1:]}}, []*fileRecord{recA, recB},
			"apply " + cm + " of b.yaml\nremove " + other + " of b.yaml\nremove " + crd + " of a.yaml\nremove " + ns + " of a.yaml",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got := makePlan(tc.directory, tc.records).String(); got != tc.want {
				t.Errorf("got\n%s\nwant\n%s", got, tc.want)
			}
		})
	}
}

func TestIdentities(t *testing.T) {
	for _, i := range []identity{
		{Kind: "Namespace", name: "shop"},
		{Group: "apps", Kind: "Deployment", namespace: "shop", name: "web"},
		{Group: "rbac.authorization.k8s.io", Kind: "ClusterRole", name: "system:node"},
	} {
		if got, ok := parseIdentity(i.String()); !ok || got != i {
			t.Errorf("%s is parsed as %v, %v", i, got, ok)
		}
	}
	for _, s := range []string{"", "Deployment", "Deployment ", " web", "Deployment shop/"} {
		if got, ok := parseIdentity(s); ok {
			t.Errorf("%q is parsed as %v", s, got)
		}
	}
}
