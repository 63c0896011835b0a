package objects

import (
	"bytes"
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/helmchart"
)

// k3s notes in these annotations for which of its own objects it has made another one: for the Addon of a manifest, for
// a HelmChart, or for a Service.
const (
	objectSetPrefix = "objectset.rio.cattle.io/"
	ownerKindKey    = objectSetPrefix + "owner-gvk"
	ownerNameKey    = objectSetPrefix + "owner-name"

	addonKind = "k3s.cattle.io/v1, Kind=Addon"
	chartKind = "helm.cattle.io/v1, Kind=HelmChart"
)

const (
	serviceLBPrefix = "svccontroller.k3s.cattle.io/"
	// freezeName is that of the webhook with which a migration keeps k3s from changing pods.
	freezeName = "skiff-migration"
)

const (
	crds            = "customresourcedefinitions.apiextensions.k8s.io"
	charts          = "helmcharts." + helmchart.Group
	chartConfigs    = "helmchartconfigs." + helmchart.Group
	roles           = "roles." + rbacv1.GroupName
	clusterRoles    = "clusterroles." + rbacv1.GroupName
	bindings        = "rolebindings." + rbacv1.GroupName
	clusterBindings = "clusterrolebindings." + rbacv1.GroupName
)

// packaged has the part for each manifest that k3s writes itself, by its path in the folder.
var packaged = map[string]string{
	"ccm.yaml": byK3s, "rolebindings.yaml": byK3s, "runtimes.yaml": byK3s,
	"coredns.yaml": byCoreDNS, "local-storage.yaml": byLocalPath, "traefik.yaml": byTraefik, "gateway-api-crd.yaml": byTraefik,
	"metrics-server/aggregated-metrics-reader.yaml": byMetrics, "metrics-server/auth-delegator.yaml": byMetrics, "metrics-server/auth-reader.yaml": byMetrics,
	"metrics-server/metrics-apiservice.yaml": byMetrics, "metrics-server/metrics-server-deployment.yaml": byMetrics,
	"metrics-server/metrics-server-service.yaml": byMetrics, "metrics-server/resource-reader.yaml": byMetrics,
}

// classify decides the fate of all objects. They come unless a rule says otherwise.
func (d *decider) classify() {
	d.otherHelm = slices.ContainsFunc(d.pods, func(p *corev1.Pod) bool {
		return runs(p, "rancher/helm-controller") || runs(p, "k3s-io/helm-controller")
	})
	d.decideTraefik()
	for _, e := range d.entries {
		if part := d.partOf(e); part != "" {
			e.fate, e.by = Replaced, part
		} else if part := d.bookkeeperOf(e); part != "" {
			e.fate, e.by = Remade, part
		} else if e.why = obstacle(e); e.why != "" {
			e.fate = Cannot
		}
	}
	for _, e := range d.entries {
		d.follow(e)
	}
	d.keepWhatIsUsed()
	d.noteChanges()
}

func runs(p *corev1.Pod, image string) bool {
	return slices.ContainsFunc(p.Spec.Containers, func(c corev1.Container) bool { return strings.Contains(c.Image, image) })
}

// manifestOf returns the part whose packaged manifest has the object, "" if there is none.
func (d *decider) manifestOf(e *entry) string {
	if e == nil || e.meta.Annotations[ownerKindKey] != addonKind {
		return ""
	}
	name, source := e.meta.Annotations[ownerNameKey], ""
	if addon := d.find("addons.k3s.cattle.io", metav1.NamespaceSystem, name); addon != nil {
		source = text(addon.Unstructured().Object, "spec", "source")
	}
	for file, part := range packaged {
		// A user's file can give its Addon the same name, as traefik.custom.yaml does.
		if path.Base(file) == name+".yaml" && (source == "" || strings.HasSuffix(source, "/manifests/"+file)) {
			return part
		}
	}
	return ""
}

// partOf returns the replaced part that an object belongs to, "" if there is none.
func (d *decider) partOf(e *entry) string {
	switch part := d.manifestOf(e); {
	case part == byTraefik && d.keepsTraefik, e.Is("storageclasses.storage.k8s.io", "persistentvolumeclaims", "namespaces"):
		return ""
	case part != "":
		return part
	case d.replacesTraefik && isTraefiks(e), d.isOfPackagedRelease(e):
		return byTraefik
	case e.meta.Labels[serviceLBPrefix+"svcname"] != "" && e.Is("daemonsets.apps", "pods"), e.Is("serviceaccounts") && e.Name == "svclb":
		return byServiceLB
	case e.Is(crds) && strings.HasSuffix(e.Name, "."+helmchart.Group) && !d.otherHelm:
		return byHelm
	}
	return ""
}

// bookkeeperOf returns the part that keeps an object for itself, "" if there is none.
func (d *decider) bookkeeperOf(e *entry) string {
	switch {
	case isOfK3s(e):
		return byK3s
	case d.isHelperOfChart(e):
		return byHelm
	case e.Is("pods") && strings.HasPrefix(e.Name, "helper-pod-") && d.manifestOf(d.find("serviceaccounts", e.Namespace, text(e.Unstructured().Object, "spec", "serviceAccountName"))) != "":
		return byLocalPath
	case isDefault(e) && !isEdited(e), d.isDerived(e):
		return byUpstream
	}
	return ""
}

// isOfK3s reports whether k3s keeps its own state in the object.
func isOfK3s(e *entry) bool {
	switch {
	case e.Group == "k3s.cattle.io", e.Is(crds) && strings.HasSuffix(e.Name, ".k3s.cattle.io"):
		return true
	case e.Is("validatingwebhookconfigurations.admissionregistration.k8s.io"):
		return e.Name == freezeName
	case e.Namespace != metav1.NamespaceSystem:
		return false
	case e.Is("secrets"): // its join tokens must not join boxes to Skiff
		return e.Name == "k3s-serving" || strings.HasSuffix(e.Name, ".node-password.k3s") || strings.HasPrefix(e.Name, "bootstrap-token-")
	case e.Is("configmaps"):
		return e.Name == "k3s-etcd-snapshots"
	}
	return e.Is("leases.coordination.k8s.io") && (e.Name == "k3s" || strings.HasPrefix(e.Name, "k3s-"))
}

// isDefault reports whether Kubernetes creates the object in each cluster. Skiff has its own, and completes those that come.
func isDefault(e *entry) bool {
	switch {
	case e.Group == rbacv1.GroupName:
		return e.meta.Labels["kubernetes.io/bootstrapping"] == "rbac-defaults" && e.meta.Annotations[rbacv1.AutoUpdateAnnotationKey] != "false"
	case e.Group == flowcontrolv1.GroupName:
		return e.meta.Annotations[flowcontrolv1.AutoUpdateAnnotationKey] == "true"
	}
	return e.Is("priorityclasses.scheduling.k8s.io") && strings.HasPrefix(e.Name, "system-")
}

// ownManagers are how the names of the field managers of k3s and Kubernetes begin.
var ownManagers = []string{"k3s", "kube-", "deploy@", "clusterrole-aggregation-controller", "api-priority-and-fairness-"}

// isEdited reports whether anybody but k3s has written to the object.
func isEdited(e *entry) bool {
	return slices.ContainsFunc(e.meta.ManagedFields, func(f metav1.ManagedFieldsEntry) bool {
		return f.Subresource != "status" && !slices.ContainsFunc(ownManagers, func(own string) bool { return strings.HasPrefix(f.Manager, own) })
	})
}

// isDerived reports whether the object only describes the running control plane, its nodes or its pods.
func (d *decider) isDerived(e *entry) bool {
	inSystem := func(names ...string) bool {
		return e.Namespace == metav1.NamespaceSystem && slices.Contains(names, e.Name)
	}
	isAPI := e.Namespace == metav1.NamespaceDefault && e.Name == "kubernetes"
	switch e.GroupResource().String() {
	case "certificatesigningrequests.certificates.k8s.io", "podcertificaterequests.certificates.k8s.io", "storageversions.internal.apiserver.k8s.io",
		"leasecandidates.coordination.k8s.io":
		return true
	case "leases.coordination.k8s.io":
		return e.Namespace == corev1.NamespaceNodeLease || inSystem("kube-controller-manager", "kube-scheduler", "cloud-controller-manager") ||
			e.meta.Labels["apiserver.kubernetes.io/identity"]+e.meta.Labels["k8s.io/component"] == "kube-apiserver"
	case "configmaps":
		return inSystem("extension-apiserver-authentication", "kube-apiserver-legacy-service-account-token-tracking")
	case "services":
		return isAPI
	case "endpoints":
		service := d.find("services", e.Namespace, e.Name)
		return isAPI || service != nil && len(selectorOf(service)) > 0
	case "endpointslices.discovery.k8s.io":
		return isAPI || strings.HasSuffix(e.meta.Labels[discoveryv1.LabelManagedBy], "-controller.k8s.io")
	case "ipaddresses.networking.k8s.io":
		return e.meta.Labels[networkingv1.LabelManagedBy] == "ipallocator.k8s.io"
	case "servicecidrs.networking.k8s.io":
		return e.Name == "kubernetes"
	case "clustertrustbundles.certificates.k8s.io":
		return strings.HasPrefix(e.Name, "kubernetes.io:")
	case "apiservices.apiregistration.k8s.io":
		return e.meta.Labels["kube-aggregator.kubernetes.io/automanaged"] != ""
	case "pods":
		return e.meta.Annotations[corev1.MirrorPodAnnotationKey] != ""
	}
	return false
}

// obstacle returns why an object cannot come, "" if it can.
func obstacle(e *entry) string {
	if e.Is("plans.upgrade.cattle.io") && strings.Contains(text(e.Unstructured().Object, "spec", "upgrade", "image"), "k3s-upgrade") {
		return "it would drain the nodes to upgrade k3s; remove it from your manifests too, and use `skiff upgrade`"
	}
	return ""
}

// follow leaves an object behind that only exists for another one that does not come.
func (d *decider) follow(e *entry) {
	var leader *entry
	switch owner := metav1.GetControllerOfNoCopy(e.meta); {
	case e.Is("secrets"):
		leader = d.find("serviceaccounts", e.Namespace, e.meta.Annotations[corev1.ServiceAccountNameKey])
	case owner != nil && e.Is("pods", "replicasets.apps", "controllerrevisions.apps"):
		leader = d.byUID[owner.UID]
	}
	if leader == nil || leader == e || leader.Is("pods") {
		return
	}
	if e.Is("pods") { // a ReplicaSet may not have followed its own leader yet
		d.follow(leader)
	}
	if !leader.comes() {
		e.fate, e.by = Remade, cmp.Or(leader.by, byK3s)
	}
}

// keepWhatIsUsed lets those objects of replaced parts come on which the user's depend.
func (d *decider) keepWhatIsUsed() {
	keep := func(e *entry) {
		if e != nil && e.fate == Replaced {
			e.fate, e.by = Comes, ""
		}
	}
	for _, e := range d.all(bindings, clusterBindings) {
		if !e.comes() {
			continue
		}
		if binding := e.Unstructured().Object; text(binding, "roleRef", "kind") == "Role" {
			keep(d.find(roles, e.Namespace, text(binding, "roleRef", "name")))
		} else {
			keep(d.find(clusterRoles, "", text(binding, "roleRef", "name")))
		}
	}
	for _, e := range d.all(clusterRoles) {
		for label := range e.meta.Labels {
			if strings.Contains(label, "/aggregate-to-") {
				keep(e)
			}
		}
	}
	for _, class := range d.all("runtimeclasses.node.k8s.io") {
		use := fmt.Appendf(nil, `"runtimeClassName":%q`, class.Name)
		if slices.ContainsFunc(d.entries, func(e *entry) bool { return e.comes() && bytes.Contains(e.JSON, use) }) {
			keep(class)
		}
	}
}

// noteChanges says which changes to replaced objects are lost, and asks for the settings that keep others.
func (d *decider) noteChanges() {
	for _, e := range d.entries {
		i := slices.IndexFunc(e.meta.ManagedFields, func(f metav1.ManagedFieldsEntry) bool {
			return slices.Contains([]string{"kubectl-edit", "kubectl-patch", "kubectl-replace", "kubectl-client-side-apply", "kubectl"}, f.Manager) && f.Subresource == ""
		})
		if e.fate != Replaced || i < 0 || e.why != "" {
			continue
		}
		if e.why = "what was changed in it with kubectl does not come"; e.by == byCoreDNS && e.Is("configmaps") {
			e.why += "; put forwarding, hosts and rewrites into the ConfigMap coredns-custom"
		}
	}
	var dns corev1.Service
	if e := d.find("services", metav1.NamespaceSystem, "kube-dns"); e != nil && e.fate == Replaced && e.Into(&dns) == nil && len(dns.Spec.ClusterIPs) > 0 {
		d.ask(e.Ref, "cluster-dns", dns.Spec.ClusterIPs...)
	}
}
