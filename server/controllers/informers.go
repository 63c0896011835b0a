package controllers

import (
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
)

// sharedInformers returns the informers that the process runs anyway, so that the garbage collector
// needs no additional watches for these resources.
func sharedInformers(f informers.Factory) map[schema.GroupVersionResource]cache.SharedIndexInformer {
	r := func(group, resource string) schema.GroupVersionResource {
		return schema.GroupVersionResource{Group: group, Version: "v1", Resource: resource}
	}
	return map[schema.GroupVersionResource]cache.SharedIndexInformer{
		r("", "pods"):                   f.Pods().Informer(),
		r("", "nodes"):                  f.Nodes().Informer(),
		r("", "namespaces"):             f.Namespaces().Informer(),
		r("", "services"):               f.Services().Informer(),
		r("", "endpoints"):              f.Endpoints().Informer(),
		r("", "serviceaccounts"):        f.ServiceAccounts().Informer(),
		r("", "replicationcontrollers"): f.ReplicationControllers().Informer(),
		r("", "persistentvolumeclaims"): f.PersistentVolumeClaims().Informer(),
		r("", "resourcequotas"):         f.ResourceQuotas().Informer(),
		r("", "persistentvolumes"):      f.PersistentVolumes().Informer(),

		r("apps", "deployments"):         f.Deployments().Informer(),
		r("apps", "replicasets"):         f.ReplicaSets().Informer(),
		r("apps", "statefulsets"):        f.StatefulSets().Informer(),
		r("apps", "daemonsets"):          f.DaemonSets().Informer(),
		r("apps", "controllerrevisions"): f.ControllerRevisions().Informer(),

		r("batch", "jobs"):     f.Jobs().Informer(),
		r("batch", "cronjobs"): f.CronJobs().Informer(),

		{Group: "autoscaling", Version: "v2", Resource: "horizontalpodautoscalers"}: f.HorizontalPodAutoscalers().Informer(),

		r("admissionregistration.k8s.io", "mutatingadmissionpolicies"):         f.MutatingAdmissionPolicies().Informer(),
		r("admissionregistration.k8s.io", "mutatingadmissionpolicybindings"):   f.MutatingAdmissionPolicyBindings().Informer(),
		r("admissionregistration.k8s.io", "validatingadmissionpolicies"):       f.ValidatingAdmissionPolicies().Informer(),
		r("admissionregistration.k8s.io", "validatingadmissionpolicybindings"): f.ValidatingAdmissionPolicyBindings().Informer(),

		r("policy", "poddisruptionbudgets"):                    f.PodDisruptionBudgets().Informer(),
		r("discovery.k8s.io", "endpointslices"):                f.EndpointSlices().Informer(),
		r("coordination.k8s.io", "leases"):                     f.Leases().Informer(),
		r("certificates.k8s.io", "certificatesigningrequests"): f.CertificateSigningRequests().Informer(),
		r("networking.k8s.io", "servicecidrs"):                 f.ServiceCIDRs().Informer(),
		r("networking.k8s.io", "networkpolicies"):              f.NetworkPolicies().Informer(),
		r("networking.k8s.io", "ipaddresses"):                  f.IPAddresses().Informer(),
		r("rbac.authorization.k8s.io", "clusterroles"):         f.ClusterRoles().Informer(),
		r("storage.k8s.io", "storageclasses"):                  f.StorageClasses().Informer(),
		r("storage.k8s.io", "volumeattributesclasses"):         f.VolumeAttributesClasses().Informer(),
	}
}
