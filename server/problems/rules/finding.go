package rules

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/volumes"
	"skiff/internal/kube/workload"
	"skiff/internal/protocol/health"
)

// finding is a problem before it is known whether it is the symptom of another one.
type finding struct {
	health.Problem
	// It is a symptom if another finding breaks one of the things that it needs.
	needs, breaks []health.Object
	// advises keeps its texts if it is a symptom.
	advises bool
	cause   *finding
}

// Findings can also need and break these, which are no objects of the API.
func room(node string) health.Object    { return health.Object{Kind: "room for pods", Name: node} }
func disk(node string) health.Object    { return health.Object{Kind: "disk space", Name: node} }
func webhook(name string) health.Object { return health.Object{Kind: "webhook", Name: name} }

var failedWebhook = pattern(`failed calling webhook "([^"]+)"`)

// report adds a finding. since may be zero.
func (c *Cluster) report(subject health.Object, since metav1.Time, p health.Problem) *finding {
	if p.Subject, p.Since = subject, since.UTC(); subject.Name != "" {
		p.Objects = []health.Object{subject}
	}
	f := &finding{Problem: p}
	if name := firstMatch(failedWebhook, p.Detail); name != "" {
		f.needing(webhook(name))
	}
	c.findings = append(c.findings, f)
	return f
}

func (c *Cluster) reportNode(name string, since metav1.Time, p health.Problem) *finding {
	p.Expected = c.Boxes[name].Rebooting || c.isUpgrading()
	return c.report(health.Node(name), since, p)
}

// reportPod adds the finding of a pod. Its cause follows the pod's name.
func (c *Cluster) reportPod(pod *pod, since metav1.Time, p health.Problem) *finding {
	p.Cause, p.Pods, p.Expected, pod.diagnosed = pod.ref.String()+p.Cause, 1, c.Boxes[pod.Spec.NodeName].Rebooting, true
	f := c.report(pod.workload, since, p).needing(health.Node(pod.Spec.NodeName)).breaking(pod.workload).affecting(pod)
	f.Objects[0] = pod.ref
	return f
}

// reportWorkload adds the finding of a workload, which those of its pods explain. Its cause follows the workload's name.
func (c *Cluster) reportWorkload(o object, since metav1.Time, p health.Problem) *finding {
	ref := workload.Ref(o)
	top, application := c.top(ref, o)
	p.Cause, p.Applications = ref.String()+p.Cause, []string{application}
	return c.report(ref, since, p).needing(top).breaking(top)
}

func (f *finding) needing(things ...health.Object) *finding {
	f.needs = append(f.needs, things...)
	return f
}

func (f *finding) needingClaimsOf(p *pod) *finding {
	for name := range volumes.Claims(p.Pod) {
		f.needing(claimRef(p.Namespace, name))
	}
	return f
}

// needingPods is for a finding about what the pods serve.
func (f *finding) needingPods(pods []*pod) *finding {
	for _, p := range pods[:min(len(pods), maxObjects)] {
		f.needing(p.workload, health.Node(p.Spec.NodeName))
	}
	return f
}

func (f *finding) breaking(things ...health.Object) *finding {
	f.breaks = append(f.breaks, things...)
	return f
}

func (f *finding) affecting(pods ...*pod) *finding {
	for _, p := range pods[:min(len(pods), maxApplications)] {
		if n := len(f.Applications); n == 0 || f.Applications[n-1] != p.application {
			f.Applications = append(f.Applications, p.application)
		}
	}
	return f
}
