package remote

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	psa "k8s.io/pod-security-admission/api"
	"k8s.io/pod-security-admission/policy"

	"skiff/internal/migrate/intake"
	"skiff/internal/migrate/objects"
	"skiff/internal/protocol/volumeapi"
)

// describe reports the items. Whatever reaches beyond a namespace has a line under Access, and such a line changes with
// what it grants: Plan.within relies on that.
func (p *planner) describe() {
	counts := map[string]map[string]int{}
	evaluator, _ := policy.NewEvaluator(policy.DefaultChecks(), nil) // the default checks are valid
	for _, o := range p.items {
		if counts[o.Namespace] == nil {
			counts[o.Namespace] = map[string]int{}
		}
		counts[o.Namespace][o.was.GetKind()]++
		if pod := o.pod(); pod != nil {
			p.describePods(o, pod, evaluator)
		}
		if access := accessOf(o); access != "" {
			p.Report.Add(intake.Access, "%s %s", o.Ref, access)
		}
		if lost := lostBy(o); len(lost) > 0 {
			p.Report.Add(intake.Changes, "%s cannot keep its %s", o.Ref, strings.Join(lost, ", "))
		}
		p.describeChanges(o)
	}
	for _, ns := range p.Record.Namespaces {
		var kinds []string
		for _, kind := range slices.Sorted(maps.Keys(counts[ns])) {
			kinds = append(kinds, fmt.Sprintf("%d %s", counts[ns][kind], kind))
		}
		p.Report.Add(intake.Comes, "namespace %s: %s", ns, cmp.Or(strings.Join(kinds, ", "), "nothing"))
	}
	for _, pod := range p.pods {
		if owner := metav1.GetControllerOf(pod); isStatic(pod) {
			p.Report.Add(intake.Stays, "pod %s/%s: it is a static pod, and goes on running in the source", pod.Namespace, pod.Name)
		} else if owner != nil && workloadOwner(pod) == nil && !hasEnded(pod) {
			p.Report.Add(intake.Changes, "%s %s/%s only gets its pods if its operator comes along, or runs here", owner.Kind, pod.Namespace, owner.Name)
		}
	}
}

// pod returns what an item's pods are made from, or nil.
func (o *item) pod() *corev1.PodTemplateSpec {
	pod := &corev1.PodTemplateSpec{}
	if t := o.template(); t == nil || runtime.DefaultUnstructuredConverter.FromUnstructured(t, pod) != nil {
		return nil
	}
	return pod
}

func (p *planner) describePods(o *item, pod *corev1.PodTemplateSpec, evaluator policy.Evaluator) {
	// Named after their owner, the ReplicaSets and Jobs that come and go add no lines.
	name := o.was.GetKind() + " " + o.Namespace + "/" + o.Name
	if owner := workloadOwner(o.was); owner != nil {
		name = owner.Kind + " " + o.Namespace + "/" + owner.Name
	}
	for _, result := range evaluator.EvaluatePod(psa.LevelVersion{Level: psa.LevelBaseline, Version: psa.LatestVersion()}, &pod.ObjectMeta, &pod.Spec) {
		if !result.Allowed && result.ForbiddenReason != "hostPath volumes" {
			p.Report.Add(intake.Access, "%s has %s: %s", name, result.ForbiddenReason, result.ForbiddenDetail)
		}
	}
	for _, v := range pod.Spec.Volumes {
		switch {
		case v.HostPath != nil:
			p.Report.Add(intake.Access, "%s mounts %s of its node; what the source has there is not copied", name, v.HostPath.Path)
		case v.NFS != nil:
			p.Report.Add(intake.Access, "%s mounts %s:%s", name, v.NFS.Server, v.NFS.Path)
		case v.ISCSI != nil:
			p.Report.Add(intake.Access, "%s mounts %s at %s", name, v.ISCSI.IQN, v.ISCSI.TargetPortal)
		case v.Ephemeral != nil:
			p.Report.Add(intake.Changes, "%s loses what is in its ephemeral volume %s, as whenever a pod is replaced", name, v.Name)
		}
	}
}

// accessOf says how an item reaches beyond its namespace, other than by pods. It is "" if it does not.
func accessOf(o *item) string {
	u := o.now.Object
	values := func(value any) string {
		all := map[string]bool{}
		collect(value, all)
		return strings.Join(slices.Sorted(maps.Keys(all)), ",")
	}
	each := func(list []map[string]any, format func(map[string]any) string) string {
		var parts []string
		for _, element := range list {
			parts = append(parts, format(element))
		}
		return strings.Join(parts, "; ")
	}
	rule := func(r map[string]any) string {
		return values([]any{r["verbs"], r["operations"]}) + " " + values([]any{r["resources"], r["nonResourceURLs"]})
	}
	subject := func(s map[string]any) string {
		namespace, _ := s["namespace"].(string)
		return fmt.Sprintf("%v %s", s["kind"], strings.TrimPrefix(fmt.Sprint(namespace, "/", s["name"]), "/"))
	}
	switch {
	case o.is(kindRoles):
		return "allows " + cmp.Or(each(elements(u, "rules"), rule), "nothing")
	case o.is(kindBindings):
		return "gives " + text(o.now, "roleRef", "name") + " in the whole cluster to " + each(elements(u, "subjects"), subject)
	case o.is("rolebindings.rbac.authorization.k8s.io"):
		others := slices.DeleteFunc(elements(u, "subjects"), func(s map[string]any) bool {
			return s["kind"] == "ServiceAccount" && (s["namespace"] == nil || s["namespace"] == o.Namespace)
		})
		return prefixed("gives "+text(o.now, "roleRef", "name")+" to ", each(others, subject))
	case u["webhooks"] != nil && o.Namespace == "":
		return "sees, and may refuse or change: " + each(elements(u, "webhooks"), func(w map[string]any) string { return each(elements(w, "rules"), rule) })
	case o.is("namespaces"):
		var settings []string
		for _, all := range []map[string]string{o.now.GetLabels(), o.now.GetAnnotations()} {
			for _, key := range slices.Sorted(maps.Keys(all)) {
				if strings.HasPrefix(key, "skiff/") || key == psa.EnforceLevelLabel && all[key] == string(psa.LevelPrivileged) {
					settings = append(settings, key+"="+all[key])
				}
			}
		}
		return prefixed("has ", strings.Join(settings, ", "))
	case o.is(kindDefinitions):
		return "is created" + prefixed(", and converted by ", values([]any{fields(u, "spec", "conversion", "webhook", "clientConfig")["url"]}))
	case o.Namespace == "" && !o.is("persistentvolumes"):
		return "is created"
	case o.Group == "helm.cattle.io":
		return "installs or configures a chart with an administrator's rights" + prefixed(": ", strings.TrimSpace(text(o.now, "spec", "repo")+" "+text(o.now, "spec", "chart")))
	case o.is("services"):
		if kind := text(o.now, "spec", "type"); kind == "LoadBalancer" || kind == "NodePort" || fields(u, "spec")["externalIPs"] != nil {
			return "is reachable from the network, as " + kind + prefixed(" at ", values([]any{fields(u, "spec")["externalIPs"], fields(u, "spec")["loadBalancerIP"]})) +
				", for ports " + each(elements(u, "spec", "ports"), func(port map[string]any) string { return fmt.Sprint(port["port"]) })
		}
	case o.is("ingresses.networking.k8s.io"):
		return "answers for " + cmp.Or(each(elements(u, "spec", "rules"), func(r map[string]any) string { return cmp.Or(values(r["host"]), "any host") }), "any host")
	case strings.Contains(o.Resource, "route") || o.Resource == "gateways":
		return "gets requests from the network" + prefixed(" for ", values(fields(u, "spec")["hostnames"])+each(elements(u, "spec", "routes"), func(r map[string]any) string { return values(r["match"]) }))
	}
	return ""
}

func prefixed(prefix, text string) string {
	if text == "" {
		return ""
	}
	return prefix + text
}

// lostBy lists the addresses and ports that a Service has given up.
func lostBy(o *item) (lost []string) {
	if !o.is("services") {
		return nil
	}
	if ip := text(o.was, "spec", "clusterIP"); ip != text(o.now, "spec", "clusterIP") {
		lost = append(lost, "cluster IP "+ip)
	}
	now := elements(o.now.Object, "spec", "ports")
	for i, port := range elements(o.was.Object, "spec", "ports") {
		if port["nodePort"] != nil && now[i]["nodePort"] == nil {
			lost = append(lost, fmt.Sprint("node port ", port["nodePort"]))
		}
	}
	return lost
}

func (p *planner) describeChanges(o *item) {
	labels, annotations := o.was.GetLabels(), o.was.GetAnnotations()
	switch {
	case o.is("services") && text(o.now, "spec", "loadBalancerClass") != "":
		p.Report.Add(intake.Changes, "%s only gets an address if something here serves its class %s", o.Ref, text(o.now, "spec", "loadBalancerClass"))
	case o.is("services") && text(o.now, "spec", "type") == "LoadBalancer":
		p.Report.Add(intake.Changes, "%s gets an address of this cluster: point its clients and DNS names there", o.Ref)
	case o.is(kindJobs) && outcomeOf(o.was) == "":
		p.Report.Add(intake.Changes, "%s has not finished, and starts from the beginning", o.Ref)
	case o.is("pods"):
		p.Report.Add(intake.Changes, "%s has no controller: it is saved in a Secret of the source, and deleted there", o.Ref)
	case strings.HasSuffix(o.Group, ".fluxcd.io") || o.is("applications.argoproj.io"):
		p.Report.Add(intake.Access, "namespace %s has objects of Flux or Argo CD, which apply all that is in Git here, even what still runs in the source", o.Namespace)
	}
	if o.is(kindClaims) && cmp.Or(labels["kustomize.toolkit.fluxcd.io/name"], labels["helm.toolkit.fluxcd.io/name"], labels["argocd.argoproj.io/instance"], annotations["argocd.argoproj.io/tracking-id"]) != "" {
		p.Report.Add(intake.Changes, "Namespace %s is managed from Git, which cannot start it in the source. Removing it from Git deletes its volumes there, and with them the way back", o.Namespace)
	}
}

// fitToNodes frees an item's pods from the source's nodes.
func (p *planner) fitToNodes(o *item) {
	isHere := func(hostname any) bool {
		return slices.ContainsFunc(p.nodes, func(n *corev1.Node) bool { return hostname == volumeapi.Hostname(n) })
	}
	if unpin(o.template(), isHere) && workloadOwner(o.was) == nil {
		p.Report.Add(intake.Changes, "%s is no longer tied to nodes of the source: change that in its manifest or chart", o.Ref)
	}
}

// expect adapts what is expected of a workload to the nodes here. It reports false if no pod is.
func (p *planner) expect(o *item, w *objects.Workload) bool {
	pod := o.pod()
	if pod == nil || pod.Spec.RestartPolicy != corev1.RestartPolicyAlways {
		return false
	}
	hasClaims := fields(o.now.Object, "spec")["volumeClaimTemplates"] != nil ||
		slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool { return v.PersistentVolumeClaim != nil })
	fits := 0
	for _, n := range p.nodes {
		if ok, _ := nodeaffinity.GetRequiredNodeAffinity(&corev1.Pod{Spec: pod.Spec}).Match(n); ok && (!hasClaims || n.Name == p.Box.Node) {
			fits++
		}
	}
	apart := pod.Spec.Affinity != nil && pod.Spec.Affinity.PodAntiAffinity != nil && len(pod.Spec.Affinity.PodAntiAffinity.RequiredDuringSchedulingIgnoredDuringExecution) > 0 ||
		slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool {
			return slices.ContainsFunc(c.Ports, func(port corev1.ContainerPort) bool { return port.HostPort != 0 })
		})
	switch w.Nodes = nil; {
	case o.is("daemonsets.apps"):
		if w.Ready = min(fits, 1); fits == 0 {
			p.Report.Add(intake.Changes, "%s selects no node here", o.Ref)
		}
	case fits == 0:
		p.Report.Add(intake.Blocks, "the node selector or affinity of %s does not match node %s: give it those labels with `skiff kubectl label node`", o.Ref, p.Box.Node)
	case apart && w.Ready > fits:
		p.Report.Add(intake.Changes, "%s wants a node for each of its %d pods, and has %d here; `skiff volume move` spreads volumes afterwards", o.Ref, w.Ready, fits)
		w.Ready = fits
	}
	return w.Ready > 0
}
