package objects_test

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	jsonpatch "gopkg.in/evanphx/json-patch.v4"

	"skiff/internal/migrate/objects"
	"skiff/internal/migrate/objects/objectstest"
)

var update = flag.Bool("update", false, "rewrite the expected plans in testdata")

// TestDecide compares the plan for the objects of each file in testdata with the one that it has.
func TestDecide(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.txtar")
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			a, err := txtar.ParseFile(file)
			if err != nil {
				t.Fatal(err)
			}
			listing := objectstest.Listing(t, string(a.Files[0].Data))
			plan, err := objects.Decide(listing, objects.Options{VolumeDir: "/disk", VolumePath: func(v objects.Volume) string { return "/new/" + v.Node + "/" + filepath.Base(v.Path) }})
			if err != nil {
				t.Fatal(err)
			}
			got := describe(t, listing, plan)
			if *update {
				a.Files[1].Data = []byte(got)
				if err := os.WriteFile(file, txtar.Format(a), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if want := string(a.Files[1].Data); got != want {
				t.Errorf("got:\n%s\nwant:\n%s", got, want)
			}
		})
	}
}

var now = regexp.MustCompile(`Time":"[^"]*"`)

// describe has a line for each note, setting, volume and ready workload, and a patch for each object that is rewritten.
func describe(t *testing.T, l *objects.Listing, p *objects.Plan) string {
	t.Helper()
	var lines []string
	add := func(format string, args ...any) {
		lines = append(lines, strings.TrimRight(fmt.Sprintf(format, args...), ": "))
	}
	left := 0
	for _, n := range p.Notes {
		add("%s %s: %s", []string{"note", "replaced by " + n.By + ":", "remade by " + n.By + ":", "cannot come:"}[n.Fate], n.Ref, n.Text)
		if n.Fate != objects.Comes {
			left++
		}
	}
	for _, o := range p.Objects {
		i := slices.IndexFunc(l.Objects, func(was objects.Object) bool { return was.UID == o.UID })
		if i < 0 {
			add("new %s", o.JSON)
			left--
		} else if patch, err := jsonpatch.CreateMergePatch(l.Objects[i].JSON, o.JSON); err != nil {
			t.Fatal(err)
		} else if string(patch) != "{}" {
			add("changed %s: %s", o.Ref, now.ReplaceAll(patch, []byte(`Time":"now"`)))
		}
	}
	if len(p.Objects)+left != len(l.Objects) {
		t.Errorf("%d objects neither come nor have a note", len(l.Objects)-len(p.Objects)-left)
	}
	for _, s := range p.Settings {
		add("setting %s: %v from %s", s.Key, s.Values, s.From)
	}
	for _, n := range p.Obstacles {
		add("obstacle %s: %s", n.Ref, n.Text)
	}
	for _, v := range p.Volumes {
		add("volume %+v", v)
	}
	for _, w := range p.Ready {
		add("ready %s on %v", w.Ref, w.Nodes)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n") + "\n"
}

func TestDiff(t *testing.T) {
	const common = `
- {apiVersion: v1, kind: Service, metadata: {namespace: a, name: web}, spec: {selector: {app: web}}}
`
	before := objectstest.Listing(t, common+`
- {apiVersion: v1, kind: Secret, metadata: {namespace: a, name: edited}, data: {password: b2xk}}
- {apiVersion: v1, kind: ConfigMap, metadata: {namespace: a, name: removed}}
- {apiVersion: v1, kind: ConfigMap, metadata: {namespace: a, name: recreated, uid: first}}
- {apiVersion: apps/v1, kind: Deployment, metadata: {namespace: a, name: web, resourceVersion: "1"}, status: {replicas: 1}}
`)
	after := objectstest.Listing(t, common+`
- {apiVersion: v1, kind: Secret, metadata: {namespace: a, name: edited}, data: {password: bmV3}}
- {apiVersion: v1, kind: PersistentVolumeClaim, metadata: {namespace: a, name: added}}
- {apiVersion: v1, kind: ConfigMap, metadata: {namespace: a, name: recreated, uid: second}}
- {apiVersion: apps/v1, kind: Deployment, metadata: {namespace: a, name: web, resourceVersion: "2"}, status: {replicas: 2}}
- {apiVersion: v1, kind: Pod, metadata: {namespace: a, name: web-1, ownerReferences: [{kind: ReplicaSet, controller: true}]}}
- {apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition, metadata: {name: middlewares.traefik.io, annotations: {skiff.io/digest: x}}}
- {apiVersion: v1, kind: Secret, metadata: {namespace: kube-system, name: skiff-ingress-ports, labels: {app.kubernetes.io/managed-by: ingress.skiff.io}}}
- {apiVersion: v1, kind: Endpoints, metadata: {namespace: a, name: web}}
- {apiVersion: coordination.k8s.io/v1, kind: Lease, metadata: {namespace: a, name: leader}}
`)
	got, _ := json.Marshal(objects.Diff(objects.Digest(before.Objects), objects.Digest(after.Objects)))
	const want = `[{"Object":"configmaps a/recreated","Kind":"changed"},{"Object":"configmaps a/removed","Kind":"removed"},` +
		`{"Object":"persistentvolumeclaims a/added","Kind":"added"},{"Object":"secrets a/edited","Kind":"changed"}]`
	if string(got) != want {
		t.Errorf("got %s", got)
	}
}
