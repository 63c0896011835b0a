package objects

import (
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
)

// rewrite adds an object to the plan, with the changes that it needs in Skiff. It may still turn out not to come.
func (d *decider) rewrite(e *entry) {
	change := d.changeFor(e)
	fromManifest := e.meta.Annotations[ownerKindKey] == addonKind
	if change == nil && !fromManifest && len(e.meta.Finalizers) == 0 && !d.isReleased(e) {
		d.Objects = append(d.Objects, e.Object) // most of the bytes, in Secrets and definitions, are never decoded
		return
	}
	u := e.Unstructured()
	if fromManifest {
		// Skiff's manifests adopt it. They would remove the fields that only an earlier kubectl apply had, which k3s does not.
		removeKeys(u, objectSetPrefix, corev1.LastAppliedConfigAnnotation)
	}
	if d.isReleased(e) {
		removeKeys(u, "meta.helm.sh/", "app.kubernetes.io/managed-by")
	}
	if finalizers := u.GetFinalizers(); len(finalizers) > 0 {
		u.SetFinalizers(slices.DeleteFunc(finalizers, func(name string) bool { return slices.Contains(abandonedFinalizers, name) }))
	}
	if change != nil {
		change(e, u)
	}
	if u.GetDeletionTimestamp() != nil && len(u.GetFinalizers()) == 0 && !e.Is("pods", "namespaces") {
		e.fate, e.by, e.why = Remade, byK3s, "it was being deleted"
		return
	}
	d.Objects = append(d.Objects, New(u, e.Resource))
}

// abandonedFinalizers are those of k3s, which nobody would remove.
var abandonedFinalizers = []string{
	"service.kubernetes.io/load-balancer-cleanup", serviceLBPrefix + "daemonset", "wrangler.cattle.io/node", "wrangler.cattle.io/managed-etcd-controller",
}

// changeFor returns the change for the object's kind, nil if there is none.
func (d *decider) changeFor(e *entry) func(*entry, *unstructured.Unstructured) {
	switch e.GroupResource().String() {
	case "nodes":
		return d.changeNode
	case "pods":
		return d.changePod
	case "deployments.apps", "replicasets.apps", "statefulsets.apps", "daemonsets.apps", "replicationcontrollers", "jobs.batch", "cronjobs.batch":
		return d.changeWorkload
	case "services":
		return d.changeService
	case "persistentvolumes":
		return d.changeVolume
	case "storageclasses.storage.k8s.io":
		return d.changeStorageClass
	case "leases.coordination.k8s.io":
		return d.changeLease
	case "apiservices.apiregistration.k8s.io":
		return func(_ *entry, u *unstructured.Unstructured) { delete(u.Object, "status") }
	case charts, chartConfigs:
		return d.changeChart
	case "ingressclasses.networking.k8s.io", "gatewayclasses." + gatewayGroup, "gateways." + gatewayGroup:
		return d.changeClass
	}
	return nil
}

// removeKeys removes the labels and annotations that begin with one of the prefixes.
func removeKeys(u *unstructured.Unstructured, prefixes ...string) {
	for _, field := range []string{"labels", "annotations"} {
		value, _, _ := unstructured.NestedFieldNoCopy(u.Object, "metadata", field)
		keys, _ := value.(map[string]any)
		maps.DeleteFunc(keys, func(key string, _ any) bool {
			return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
		})
	}
}

func annotate(u *unstructured.Unstructured, key, value string) {
	set(u, value, "metadata", "annotations", key)
}

func (d *decider) changeNode(e *entry, u *unstructured.Unstructured) {
	// The annotations of k3s have its arguments and variables, and those of flannel would make it take stale routes.
	removeKeys(u, "k3s.io/", "etcd.k3s.cattle.io/", "flannel.alpha.coreos.com/", "alpha.kubernetes.io/provided-node-ip", "p2p.k3s.cattle.io/")
	if strings.HasPrefix(text(u.Object, "spec", "providerID"), "k3s://") {
		unstructured.RemoveNestedField(u.Object, "spec", "providerID")
		removeItems(u, func(taint map[string]any) bool {
			return taint["key"] == "node.cloudprovider.kubernetes.io/uninitialized"
		}, "spec", "taints")
	}
	if _, has := e.meta.Labels[serviceLBPrefix+"enablelb"]; has {
		d.warn(e.Ref, "the label %senablelb has no effect: load balancers answer on all nodes without the label %s", serviceLBPrefix, corev1.LabelNodeExcludeBalancers)
	}
	now := time.Now().UTC().Format(time.RFC3339)
	unstructured.RemoveNestedField(u.Object, "status", "images")
	set(u, []any{map[string]any{
		"type": string(corev1.NodeReady), "status": string(corev1.ConditionFalse), "reason": "KubeletNotReady", "message": "The node is moving from k3s.",
		"lastHeartbeatTime": now, "lastTransitionTime": now,
	}}, "status", "conditions")
}

func hasEnded(phase corev1.PodPhase) bool {
	return phase == corev1.PodSucceeded || phase == corev1.PodFailed
}

// changePod makes a pod that has not ended one that is bound to its node and has never started. A kubelet would
// otherwise miss its containers, and let it fail if its restartPolicy is Never.
func (d *decider) changePod(e *entry, u *unstructured.Unstructured) {
	phase := corev1.PodPhase(text(u.Object, "status", "phase"))
	if hasEnded(phase) {
		return
	}
	if len(e.meta.OwnerReferences) == 0 {
		d.checkPaths(e, u, "spec")
	}
	if policy := text(u.Object, "spec", "restartPolicy"); phase == corev1.PodRunning && policy != string(corev1.RestartPolicyAlways) && e.meta.DeletionTimestamp == nil {
		d.warn(e.Ref, "it is interrupted, and starts again from the beginning; to avoid that, let it finish first")
	}
	unstructured.RemoveNestedField(u.Object, "spec", "ephemeralContainers")
	removeItems(u, func(c map[string]any) bool { return c["type"] != string(corev1.PodScheduled) }, "status", "conditions")
	status, _ := u.Object["status"].(map[string]any)
	maps.DeleteFunc(status, func(field string, _ any) bool {
		return !slices.Contains([]string{"conditions", "qosClass", "startTime", "resourceClaimStatuses", "extendedResourceClaimStatus"}, field)
	})
	set(u, string(corev1.PodPending), "status", "phase")
}

// changeWorkload removes what says that pods are ready.
func (d *decider) changeWorkload(e *entry, u *unstructured.Unstructured) {
	for _, field := range []string{"readyReplicas", "availableReplicas", "numberReady", "numberAvailable", "ready"} {
		unstructured.RemoveNestedField(u.Object, "status", field)
	}
	removeItems(u, func(c map[string]any) bool { return c["type"] == "Available" }, "status", "conditions")
	if !e.Is("replicasets.apps", "jobs.batch") || len(e.meta.OwnerReferences) == 0 {
		d.checkLocalPort(e, u)
		d.checkPaths(e, u, "spec", "template", "spec")
		d.checkPaths(e, u, "spec", "jobTemplate", "spec", "template", "spec")
	}
}

// checkLocalPort finds a workload that reaches the API through the port that k3s has on each node. Cilium is often set up like that.
func (d *decider) checkLocalPort(e *entry, u *unstructured.Unstructured) {
	for _, c := range items(u.Object, "spec", "template", "spec", "containers") {
		env := map[string]string{}
		for _, v := range items(c, "env") {
			env[text(v, "name")] = text(v, "value")
		}
		if host := env["KUBERNETES_SERVICE_HOST"]; env["KUBERNETES_SERVICE_PORT"] == "6444" && slices.Contains([]string{"127.0.0.1", "::1", "localhost"}, host) {
			d.Obstacles = append(d.Obstacles, Note{Ref: e.Ref, Text: "it reaches the API at " + host + ", port 6444, which only k3s has; give it a server's address and port first (Cilium: k8sServiceHost, k8sServicePort)"})
			return
		}
	}
}

// checkPaths warns of a pod's volumes in the directories of k3s.
func (d *decider) checkPaths(e *entry, u *unstructured.Unstructured, spec ...string) {
	for _, volume := range items(u.Object, append(spec, "volumes")...) {
		d.checkPath(e, text(volume, "hostPath", "path"))
	}
}

func (d *decider) checkPath(e *entry, path string) {
	if strings.HasSuffix(path, "/run/k3s/containerd/containerd.sock") {
		return // Skiff's containerd gets that socket
	}
	for _, dir := range []string{"/var/lib/rancher/k3s/", "/run/k3s/", "/var/run/k3s/", "/etc/rancher/"} {
		if strings.HasPrefix(path+"/", dir) {
			d.warn(e.Ref, "it uses %s, which is in a directory of k3s: Skiff does not maintain it, and k3s-uninstall.sh removes that path", path)
		}
	}
}

func selectorOf(service *entry) labels.Set {
	selector, _, _ := unstructured.NestedStringMap(service.Unstructured().Object, "spec", "selector")
	return selector
}

// isBalancedByK3s reports whether ServiceLB has given a Service its addresses.
func (d *decider) isBalancedByK3s(service *entry) bool {
	return slices.ContainsFunc(d.all("daemonsets.apps"), func(e *entry) bool {
		return e.meta.Labels[serviceLBPrefix+"svcname"] == service.Name && e.meta.Labels[serviceLBPrefix+"svcnamespace"] == service.Namespace
	})
}

func (d *decider) changeService(e *entry, u *unstructured.Unstructured) {
	if text(u.Object, "spec", "type") == string(corev1.ServiceTypeLoadBalancer) && d.isBalancedByK3s(e) {
		unstructured.RemoveNestedField(u.Object, "status", "loadBalancer", "ingress") // Skiff would take them for those of another load balancer
	}
	addresses, _, _ := unstructured.NestedStringSlice(u.Object, "spec", "externalIPs")
	for _, a := range addresses {
		d.ask(e.Ref, "external-ip-cidr", asRange(a))
	}
	selector, part := selectorOf(e), ""
	for _, p := range d.pods {
		if len(selector) > 0 && p.Namespace == e.Namespace && selector.AsSelectorPreValidated().Matches(labels.Set(p.Labels)) {
			if part = d.byUID[p.UID].by; part == "" {
				return
			}
		}
	}
	if part != "" && part != byUpstream {
		d.warn(e.Ref, "it gets no endpoints, because it selects the pods of %s, and Skiff's built-in part has none", part)
	}
}

// changeLease frees the Lease of a leader election, which the restarted pod would otherwise have to wait for. With
// several nodes, its holder may still run.
func (d *decider) changeLease(_ *entry, u *unstructured.Unstructured) {
	holder, _, _ := strings.Cut(text(u.Object, "spec", "holderIdentity"), "_")
	if len(d.nodes) == 1 && text(u.Object, "spec", "renewTime") != "" && slices.ContainsFunc(d.pods, func(p *corev1.Pod) bool { return p.Name == holder }) {
		set(u, "", "spec", "holderIdentity")
	}
}
