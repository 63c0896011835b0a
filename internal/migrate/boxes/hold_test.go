package boxes

import (
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"skiff/internal/migrate/objects"
	"skiff/internal/protocol/handover"
)

func parse(t *testing.T, resource string, texts ...string) (all []objects.Object) {
	for _, text := range texts {
		u := &unstructured.Unstructured{}
		if err := yaml.Unmarshal([]byte(text), &u.Object); err != nil {
			t.Fatal(err)
		}
		all = append(all, objects.New(u, resource))
	}
	return all
}

func TestHold(t *testing.T) {
	const server, ready = `labels: {node-role.kubernetes.io/control-plane: "true"}`, `status: {conditions: [{type: Ready, status: "True"}]}`
	pod := func(name, kind, owner, policy, status string) string {
		return `{metadata: {namespace: shop, name: ` + name + `, uid: ` + name + `, labels: {pod-template-hash: abc}, ownerReferences: [{controller: true, kind: ` + kind + `, name: ` + owner + `}]},
spec: {nodeName: c, restartPolicy: ` + policy + `}, ` + status + `}`
	}
	nodes := parse(t, "nodes", `metadata: {name: a, `+server+`}`, `metadata: {name: b, `+server+`, annotations: {skiff.io/migration-box: x}}`,
		`metadata: {name: c, `+server+`, annotations: {k3s.io/node-args: '["agent"]'}}`+"\nstatus: {conditions: [{type: Ready, status: Unknown}]}")
	come := slices.Concat(nodes, parse(t, "pods",
		pod("web1", "ReplicaSet", "web-abc", "Always", ready), pod("web2", "ReplicaSet", "web-abc", "Always", ""), pod("log", "DaemonSet", "log", "Always", ready),
		pod("job", "Job", "job", "Never", ready), pod("done", "Job", "done", "Never", "status: {phase: Succeeded}")))
	l := &objects.Listing{Objects: slices.Concat(come, parse(t, "pods", pod("coredns", "ReplicaSet", "coredns-abc", "Always", ready)))}
	plan := &objects.Plan{Objects: come, Volumes: []objects.Volume{{Name: "pv", Node: "c", Path: "/old", NewPath: "/new"}, {Name: "shared"}}}
	others, err := Hold(plan, l, "a", nil)
	if err != nil || !slices.Equal(others, []Box{{"b", "server", false}, {"c", "agent", true}}) {
		t.Fatalf("got %v, %v", others, err)
	}
	for i, want := range []string{
		`Verifying {"role":"server"}`, `Waiting {"role":"server"}`,
		`Waiting {"role":"agent","pods":{"Deployment shop/web":2,"Job shop/job":1},"ready":{"DaemonSet shop/log":1,"Deployment shop/web":1},"volumes":[{"name":"pv","path":"/old","newPath":"/new"}]}`,
	} {
		a := plan.Objects[i].Meta().Annotations
		if got := a[handover.PhaseAnnotation] + " " + a[handover.PlanAnnotation] + a[handover.SecretAnnotation]; got != want {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}

	alone := &objects.Plan{Objects: slices.Clone(nodes[:1])}
	if others, err := Hold(alone, &objects.Listing{Objects: nodes[:1]}, "a", nil); others != nil || err != nil || alone.Objects[0].Meta().Annotations != nil {
		t.Errorf("one box: got %v, %v, %s", others, err, alone.Objects[0].JSON)
	}
}
