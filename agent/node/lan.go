package node

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/grant"
	"skiff/internal/protocol/podlan"
)

// connectLAN is pod.Config.ConnectLAN. Admission has checked that the pod may have the address.
func (n *Node) connectLAN(ctx context.Context, rt *Runtime, pod *corev1.Pod, sandbox string, renew bool) (podlan.Result, error) {
	request, err := podlan.Parse(pod.Annotations[podlan.Annotation])
	switch {
	case err != nil:
		return podlan.Result{}, errors.New("the annotation " + podlan.Annotation + " " + err.Error())
	case pod.Spec.HostNetwork:
		return podlan.Result{}, errors.New("a pod with hostNetwork cannot have an address of its own")
	case n.cfg.OtherPodNetwork:
		return podlan.Result{}, errors.New("the cluster runs with --disable pod-network: add a macvlan link with Multus instead")
	case rt.daemon == nil:
		return podlan.Result{}, errors.New("the node has an external container runtime: select a node without --container-runtime-endpoint")
	}
	n.mu.Lock()
	ips := n.ips
	n.mu.Unlock()
	return rt.daemon.ConnectLAN(ctx, podlan.Spec{
		Request: request, Namespace: pod.Namespace, Name: lastingName(pod), SandboxID: sandbox, Renew: renew, Trusted: administersNetwork(pod),
		Ranges: slices.Concat(n.cfg.Proxy.PodCIDRs, n.cfg.Proxy.ServiceCIDRs), NodeIPs: ips, ServiceIPs: n.serviceIPs(),
	})
}

// serviceIPs returns the external addresses that nodes forward to services.
func (n *Node) serviceIPs() (list []netip.Addr) {
	for _, obj := range n.deps.Services.GetStore().List() {
		svc := obj.(*corev1.Service)
		list = append(list, grant.WholeAddresses(svc)...)
		for i := range svc.Status.LoadBalancer.Ingress {
			if a, ok := grant.Address(&svc.Status.LoadBalancer.Ingress[i]); ok {
				list = append(list, a)
			}
		}
	}
	slices.SortFunc(list, netip.Addr.Compare)
	return slices.Compact(list)
}

// lastingName returns a name that a pod shares with those that replace it. Its MAC, and so its lease, depend on that.
func lastingName(pod *corev1.Pod) string {
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil || pod.GenerateName == "" {
		return pod.Name
	}
	name := strings.TrimSuffix(pod.GenerateName, "-")
	switch owner.Kind {
	case "StatefulSet":
		return pod.Name
	case "ReplicaSet":
		return strings.TrimSuffix(name, "-"+pod.Labels[appsv1.DefaultDeploymentUniqueLabelKey])
	case "DaemonSet":
		return name + "-" + pod.Spec.NodeName
	case "Job": // a CronJob appends the time, and each run would take another lease
		const digits = 8
		if base, suffix, _ := strings.CutLast(name, "-"); base != "" && len(suffix) >= digits && strings.Trim(suffix, "0123456789") == "" {
			return base
		}
	}
	return name
}

// administersNetwork reports whether a container of the pod has CAP_NET_ADMIN.
func administersNetwork(pod *corev1.Pod) bool {
	return slices.ContainsFunc(slices.Concat(pod.Spec.InitContainers, pod.Spec.Containers), func(c corev1.Container) bool {
		sc := c.SecurityContext
		return sc != nil && (sc.Privileged != nil && *sc.Privileged ||
			sc.Capabilities != nil && (slices.Contains(sc.Capabilities.Add, "NET_ADMIN") || slices.Contains(sc.Capabilities.Add, "ALL")))
	})
}
