package cis

import (
	"context"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/utils/ptr"
)

var podSecurity = []control{
	{"5.2.1", "a policy controls which pods may run", plugin("PodSecurity", "")},
	{"5.2.2", "privileged containers", admits(func(p *corev1.PodSpec, c *corev1.SecurityContext) { c.Privileged = new(true) })},
	{"5.2.3", "pods that see the host's processes", admits(func(p *corev1.PodSpec, _ *corev1.SecurityContext) { p.HostPID = true })},
	{"5.2.4", "pods that share the host's IPC", admits(func(p *corev1.PodSpec, _ *corev1.SecurityContext) { p.HostIPC = true })},
	{"5.2.5", "pods in the host's network", admits(func(p *corev1.PodSpec, _ *corev1.SecurityContext) { p.HostNetwork = true })},
	{"5.2.6", "containers that may gain privileges", admits(func(_ *corev1.PodSpec, c *corev1.SecurityContext) { c.AllowPrivilegeEscalation = new(true) })},
	{"5.2.7", "containers that run as root", admits(func(_ *corev1.PodSpec, c *corev1.SecurityContext) {
		c.RunAsUser, c.RunAsNonRoot = ptr.To[int64](0), nil
	})},
	{"5.2.8", "containers with NET_RAW", admits(func(_ *corev1.PodSpec, c *corev1.SecurityContext) {
		c.Capabilities = &corev1.Capabilities{Add: []corev1.Capability{"NET_RAW"}}
	})},
	{"5.2.9", "containers with capabilities", admits(func(_ *corev1.PodSpec, c *corev1.SecurityContext) { c.Capabilities = nil })},
	{"5.2.10", "Windows host processes", absent("there are no Windows nodes")},
	{"5.2.11", "host path volumes", admits(func(p *corev1.PodSpec, _ *corev1.SecurityContext) {
		p.Volumes = []corev1.Volume{{Name: "host", HostPath: &corev1.HostPathVolumeSource{Path: "/"}}}
	})},
	{"5.2.12", "host ports", admits(func(p *corev1.PodSpec, _ *corev1.SecurityContext) {
		p.Containers[0].Ports = []corev1.ContainerPort{{ContainerPort: 80, HostPort: 80}}
	})},
}

// admits tries to create a pod in each namespace, as a dry run. The pod meets the strictest
// standard except for what worse changes.
func admits(worse func(*corev1.PodSpec, *corev1.SecurityContext)) look {
	return func(ctx context.Context, t *Target) finding {
		namespaces, err := t.namespaces()
		if err != nil {
			return unknown(err)
		}
		var admitted []string
		for _, ns := range namespaces {
			_, err := t.Client.CoreV1().Pods(ns).Create(ctx, modestPod(worse), dryRun())
			switch {
			case err == nil:
				admitted = append(admitted, ns)
			case !apierrors.IsForbidden(err) && !apierrors.IsInvalid(err):
				return unknown(err)
			}
		}
		if len(admitted) == 0 {
			return pass("refused in %s", some(namespaces))
		}
		do := "skiff kubectl label namespace " + admitted[0] + " pod-security.kubernetes.io/enforce=restricted"
		if _, ok, err := t.flag("pod-security"); err == nil && ok {
			do += ", or start the servers with --pod-security=restricted, which many charts do not meet"
		}
		return warn("admitted in "+some(admitted), do)
	}
}

func modestPod(worse func(*corev1.PodSpec, *corev1.SecurityContext)) *corev1.Pod {
	c := &corev1.SecurityContext{
		AllowPrivilegeEscalation: new(false), RunAsNonRoot: new(true), RunAsUser: ptr.To[int64](1000),
		Capabilities:   &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
		SeccompProfile: &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
	}
	p := &corev1.Pod{GenerateName: "cis-", Spec: corev1.PodSpec{
		Containers: []corev1.Container{{Name: "c", Image: "cis", SecurityContext: c}},
	}}
	worse(&p.Spec, c)
	if c.Privileged != nil { // a privileged container requires privilege escalation
		c.AllowPrivilegeEscalation = nil
	}
	return p
}

// eachPod lists the pods outside of kube- namespaces for which like returns true.
func (t *Target) eachPod(none, do string, like func(*corev1.Pod) bool) finding {
	pods, err := t.pods()
	if err != nil {
		return unknown(err)
	}
	var found []string
	for i := range pods {
		if p := &pods[i]; !strings.HasPrefix(p.Namespace, "kube-") && like(p) {
			found = append(found, p.Namespace+"/"+p.Name)
		}
	}
	if len(found) == 0 {
		return pass("%s (%d pods)", none, len(pods))
	}
	return warn(some(found), do)
}

// eachContainer lists the pods with a container for which like returns true.
func eachContainer(none, do string, like func(*corev1.Pod, *corev1.Container) bool) look {
	return func(_ context.Context, t *Target) finding {
		return t.eachPod(none, do, func(p *corev1.Pod) bool {
			for _, list := range [][]corev1.Container{p.Spec.InitContainers, p.Spec.Containers} {
				for i := range list {
					if like(p, &list[i]) {
						return true
					}
				}
			}
			return false
		})
	}
}
