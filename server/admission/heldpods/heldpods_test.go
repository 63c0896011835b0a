package heldpods

import (
	"cmp"
	"testing"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authentication/user"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/protocol/handover"
	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
)

func node(name string, phase handover.Phase, plan string) *corev1.Node {
	return &corev1.Node{Name: name, Annotations: map[string]string{handover.PhaseAnnotation: string(phase), handover.PlanAnnotation: plan}}
}

// pod returns a pod whose controller has the UID owner.
func pod(name, on, kind, owner string) *corev1.Pod {
	p := &corev1.Pod{Namespace: "shop", Name: name, Labels: map[string]string{"pod-template-hash": owner[len(owner)-1:]}}
	p.Spec.NodeName, p.OwnerReferences = on, []metav1.OwnerReference{{Kind: kind, Name: owner, UID: types.UID(owner), Controller: new(true)}}
	return p
}

func changed[T interface{ DeepCopy() T }](o T, change func(T)) T {
	o = o.DeepCopy()
	change(o)
	return o
}

func TestPlugin(t *testing.T) {
	const held = "on node b: move that box first, `skiff status` says how"
	var (
		b      = node("b", handover.Waiting, `{"pods": {"Deployment shop/web": 1, "Deployment shop/gone": 1, "Job shop/report": 1, "StatefulSet shop/db": 1}}`)
		web    = pod("web", "b", "ReplicaSet", "web-1")
		db     = pod("db-0", "b", "StatefulSet", "db")
		moved  = pod("api", "a", "ReplicaSet", "api-1")
		failed = changed(web, func(p *corev1.Pod) { p.Status.Phase = corev1.PodFailed })
		root   = &user.DefaultInfo{Name: "system:admin", Groups: []string{user.SystemPrivilegedGroup}}
		evict  = &policyv1.Eviction{ObjectMeta: web.ObjectMeta}
	)
	p := New(at.Indexer(t, node("a", handover.Moved, `{"pods": {"Deployment shop/api": 1}}`), b), corelisters.NewPodLister(at.Indexer(t, web, db, moved)))
	job := func(name string) *batchv1.Job {
		return &batchv1.Job{Namespace: "shop", Name: name}
	}
	create := func(p *corev1.Pod) *admission.Attributes { return at.Write(admission.Create, "pods", p, nil, at.Bob()) }
	remove := func(p *corev1.Pod) *admission.Attributes { return at.Write(admission.Delete, "pods", nil, p, root) }
	update := func(change func(*corev1.Pod)) *admission.Attributes {
		return at.Write(admission.Update, "pods", changed(web, change), web, root)
	}
	release := changed(b, func(n *corev1.Node) { n.Annotations[handover.PhaseAnnotation] = "Moved" })
	for name, c := range map[string]struct {
		write         *admission.Attributes
		want, boundTo string
	}{
		"delete":                 {write: remove(web), want: held},
		"evict":                  {write: at.Write(admission.Create, "pods/eviction", evict, nil, root), want: held},
		"relabel":                {write: update(func(p *corev1.Pod) { p.Labels = nil }), want: held},
		"orphan":                 {write: update(func(p *corev1.Pod) { p.OwnerReferences = nil }), want: held},
		"fail":                   {write: at.Write(admission.Update, "pods/status", failed, web, root), want: held},
		"fail by another node":   {write: at.Write(admission.Update, "pods/status", failed, web, at.Node("a")), want: held},
		"replace a Job":          {write: at.Write(admission.Delete, "jobs.batch", nil, job("report"), root), want: held},
		"roll out":               {write: create(pod("", "", "ReplicaSet", "web-2")), want: held},
		"roll out to a node":     {write: create(pod("", "a", "ReplicaSet", "web-2")), want: held},
		"create again":           {write: create(changed(pod("db-1", "", "StatefulSet", "db"), func(p *corev1.Pod) { p.OwnerReferences[0].UID = "new" })), want: held},
		"missing on a held node": {write: create(pod("", "", "ReplicaSet", "gone-1")), boundTo: "b"},

		"another replica":     {write: create(pod("", "", "ReplicaSet", "web-1"))},
		"another workload":    {write: create(pod("", "", "ReplicaSet", "api-2"))},
		"add a label":         {write: update(func(p *corev1.Pod) { p.Labels["x"] = "y" })},
		"fail by its kubelet": {write: at.Write(admission.Update, "pods/status", failed, web, at.Node("b"))},
		"delete a failed one": {write: remove(failed)},
		"delete a daemon":     {write: remove(pod("log", "b", "DaemonSet", "log"))},
		"delete a moved one":  {write: remove(moved)},
		"delete another Job":  {write: at.Write(admission.Delete, "jobs.batch", nil, job("other"), root)},

		"a node releases itself": {write: at.Write(admission.Update, "nodes/status", release, b, at.Node("b")), want: "annotation skiff.io/migration"},
		"a node registers held":  {write: at.Write(admission.Create, "nodes", b, nil, at.Node("b")), want: "annotation skiff.io/migration"},
		"a node reports":         {write: at.Write(admission.Update, "nodes/status", b, b, at.Node("b"))},
		"the server releases it": {write: at.Write(admission.Update, "nodes", release, b, root)},
		"give it up":             {write: at.Write(admission.Delete, "nodes", nil, b, at.Bob())},
	} {
		at.Check(t, name, cmp.Or(p.Admit(t.Context(), c.write), p.Validate(t.Context(), c.write)), c.want)
		if made, ok := c.write.Object.(*corev1.Pod); ok && c.want == "" && c.write.Operation == admission.Create && made.Spec.NodeName != c.boundTo {
			t.Errorf("%s: bound to %q, want %q", name, made.Spec.NodeName, c.boundTo)
		}
	}
}
