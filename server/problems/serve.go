package problems

import (
	"context"
	"net/http"
	"path"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/protocol/health"
	"skiff/server/api/adminapi"
)

// Serve serves health.Path.
func (e *Engine) Serve(r *http.Request) (any, error) {
	rights, err := adminapi.RightsOf(r, http.MethodGet, e.Authorizer)
	if err != nil {
		return nil, err
	}
	asked := r.URL.Query()
	q := query{maxAge: 2 * time.Second, own: asked.Has("own") && rights.SeesCluster()}
	if asked.Has("fresh") && rights.SeesCluster() {
		q.maxAge = 0
	}
	// Others share the report, so it is neither made as this user, nor interrupted by them.
	all := e.report(context.Background(), q)
	part := partFor(rights, all, asked.Has("applications"))
	if node := rights.Node(); node != "" {
		part.Cluster = e.summaryOf(node)
	}
	return part, nil
}

func partFor(rights *adminapi.Rights, all *health.Report, applications bool) *health.Report {
	part := &health.Report{Unknown: all.Unknown, Problems: []health.Problem{}}
	if rights.SeesCluster() {
		part.Cluster = all.Cluster
	}
	for _, p := range all.Problems {
		if p, ok := problemFor(rights, p, all.Unknown && p.Subject.Name == ""); ok {
			part.Problems = append(part.Problems, p)
		}
	}
	for _, a := range all.Applications {
		if !applications || !rights.Lists("", "pods", a.Namespace) {
			continue
		}
		if !rights.Lists("", "services", a.Namespace) || !rights.Lists(networkingv1.GroupName, "ingresses", a.Namespace) {
			a.URLs = nil
		}
		if !rights.Lists("", "persistentvolumeclaims", a.Namespace) {
			a.Volumes = nil
		}
		a.Workloads = keep(a.Workloads, rights.Sees)
		part.Applications = append(part.Applications, a)
	}
	return part
}

// problemFor returns what a user may know of a problem. Those whom it affects learn at least its name.
func problemFor(rights *adminapi.Rights, p health.Problem, affectsAll bool) (health.Problem, bool) {
	evidence := p.Subject
	if evidence.Name != "" {
		evidence = p.Objects[0]
	}
	p.Objects = keep(p.Objects, rights.Sees)
	p.Applications = keep(p.Applications, func(id string) bool { return rights.Lists("", "pods", path.Dir(id)) })
	if !rights.Sees(evidence) {
		vague := p.Severity.Problem(p.Name, "there is a problem elsewhere in the cluster ("+p.Name+")", "an administrator sees more with `skiff status` on a server")
		vague.Since, vague.Objects, vague.Applications = p.Since, p.Objects, p.Applications
		return vague, affectsAll || len(p.Objects)+len(p.Applications) > 0
	}
	if !rights.SeesCluster() {
		p.Symptoms = nil
	}
	// The message of a container that has ended can be the end of its log, and others come from events.
	if namespace := evidence.Namespace; rights.Node() == "" && !rights.Lists("", "events", namespace) {
		p = p.Public()
	}
	return p, true
}

// keep returns a new list with the elements that are wanted.
func keep[T any](list []T, wanted func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(list), func(v T) bool { return !wanted(v) })
}

func (e *Engine) summaryOf(node string) (s health.Summary) {
	if n, err := e.Informers.Nodes().Lister().Get(node); err == nil {
		if s.Nodes = 1; nodeutil.IsReady(n) {
			s.ReadyNodes = 1
		}
	}
	pods, _ := e.Informers.Pods().Lister().List(labels.Everything()) // a cache does not fail
	for _, p := range pods {
		if p.Spec.NodeName == node && p.Status.Phase != corev1.PodSucceeded && p.Status.Phase != corev1.PodFailed {
			s.Pods++
		}
	}
	return s
}
