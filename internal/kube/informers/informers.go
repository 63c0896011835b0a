// Package informers creates shared informers for the kinds that Skiff watches.
//
//	f := informers.New(client, informers.Options{})
//	pods := f.Pods().Lister()
//	f.Start(ctx)
//	err := f.WaitForCacheSync(ctx)
//	list, err := pods.List(labels.Everything())
//
// The informers are client-go's, but the factory is not: client-go's SharedInformerFactory has
// informers for all versions of all kinds, and compiling them in each package that uses it took a
// fifth of the build time.
package informers

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	admissionregistration "k8s.io/client-go/informers/admissionregistration/v1"
	apps "k8s.io/client-go/informers/apps/v1"
	autoscaling "k8s.io/client-go/informers/autoscaling/v2"
	batch "k8s.io/client-go/informers/batch/v1"
	certificates "k8s.io/client-go/informers/certificates/v1"
	coordination "k8s.io/client-go/informers/coordination/v1"
	core "k8s.io/client-go/informers/core/v1"
	discovery "k8s.io/client-go/informers/discovery/v1"
	flowcontrol "k8s.io/client-go/informers/flowcontrol/v1"
	networking "k8s.io/client-go/informers/networking/v1"
	policy "k8s.io/client-go/informers/policy/v1"
	rbac "k8s.io/client-go/informers/rbac/v1"
	resource "k8s.io/client-go/informers/resource/v1"
	scheduling "k8s.io/client-go/informers/scheduling/v1"
	storage "k8s.io/client-go/informers/storage/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
)

// Factory has one informer per kind, which all callers share.
type Factory interface {
	// Start starts the informers that are not running yet. They run until ctx ends.
	Start(ctx context.Context)
	// Require starts the informers that were requested after Start, and waits until they have synced.
	// It is for kinds that few clusters have: their informers start when something needs them.
	Require(ctx context.Context) error
	// Shutdown waits until all informers have stopped.
	Shutdown()
	// WaitForCacheSync waits until all running informers have synced. If ctx ends first, the error
	// names the missing kinds.
	WaitForCacheSync(ctx context.Context) error

	CSIDrivers() storage.CSIDriverInformer
	CSINodes() storage.CSINodeInformer
	CSIStorageCapacities() storage.CSIStorageCapacityInformer
	CertificateSigningRequests() certificates.CertificateSigningRequestInformer
	ClusterRoleBindings() rbac.ClusterRoleBindingInformer
	ClusterRoles() rbac.ClusterRoleInformer
	ClusterTrustBundles() certificates.ClusterTrustBundleInformer
	ConfigMaps() core.ConfigMapInformer
	ControllerRevisions() apps.ControllerRevisionInformer
	CronJobs() batch.CronJobInformer
	DaemonSets() apps.DaemonSetInformer
	Deployments() apps.DeploymentInformer
	DeviceClasses() resource.DeviceClassInformer
	DeviceTaintRules() resource.DeviceTaintRuleInformer
	EndpointSlices() discovery.EndpointSliceInformer
	Endpoints() core.EndpointsInformer
	FlowSchemas() flowcontrol.FlowSchemaInformer
	HorizontalPodAutoscalers() autoscaling.HorizontalPodAutoscalerInformer
	IPAddresses() networking.IPAddressInformer
	IngressClasses() networking.IngressClassInformer
	Ingresses() networking.IngressInformer
	Jobs() batch.JobInformer
	Leases() coordination.LeaseInformer
	LimitRanges() core.LimitRangeInformer
	MutatingAdmissionPolicies() admissionregistration.MutatingAdmissionPolicyInformer
	MutatingAdmissionPolicyBindings() admissionregistration.MutatingAdmissionPolicyBindingInformer
	MutatingWebhookConfigurations() admissionregistration.MutatingWebhookConfigurationInformer
	Namespaces() core.NamespaceInformer
	NetworkPolicies() networking.NetworkPolicyInformer
	Nodes() core.NodeInformer
	PersistentVolumeClaims() core.PersistentVolumeClaimInformer
	PersistentVolumes() core.PersistentVolumeInformer
	PodDisruptionBudgets() policy.PodDisruptionBudgetInformer
	Pods() core.PodInformer
	PriorityClasses() scheduling.PriorityClassInformer
	PriorityLevelConfigurations() flowcontrol.PriorityLevelConfigurationInformer
	ReplicaSets() apps.ReplicaSetInformer
	ReplicationControllers() core.ReplicationControllerInformer
	ResourceClaimTemplates() resource.ResourceClaimTemplateInformer
	ResourceClaims() resource.ResourceClaimInformer
	ResourceQuotas() core.ResourceQuotaInformer
	ResourceSlices() resource.ResourceSliceInformer
	RoleBindings() rbac.RoleBindingInformer
	Roles() rbac.RoleInformer
	Secrets() core.SecretInformer
	ServiceAccounts() core.ServiceAccountInformer
	ServiceCIDRs() networking.ServiceCIDRInformer
	Services() core.ServiceInformer
	StatefulSets() apps.StatefulSetInformer
	StorageClasses() storage.StorageClassInformer
	ValidatingAdmissionPolicies() admissionregistration.ValidatingAdmissionPolicyInformer
	ValidatingAdmissionPolicyBindings() admissionregistration.ValidatingAdmissionPolicyBindingInformer
	ValidatingWebhookConfigurations() admissionregistration.ValidatingWebhookConfigurationInformer
	VolumeAttachments() storage.VolumeAttachmentInformer
	VolumeAttributesClasses() storage.VolumeAttributesClassInformer
}

// Options configures the informers of a factory. Managed fields are always dropped, because nothing
// in the process reads them.
type Options struct {
	Namespace                    string              // all of them if empty
	FieldSelector, LabelSelector string              // "metadata.name=a", "app=b"
	Transform                    cache.TransformFunc // may change an object before it is stored
	Informers                    []Informer          // replace those of their kinds
}

// Informer is an informer that the caller has created, for objects of Object's type.
type Informer struct {
	Object runtime.Object
	cache.SharedIndexInformer
}

// NewConfigMap returns an informer for the config maps with a name, in one namespace or, if
// namespace is empty, in all. Other config maps are not held in memory. The caller runs the
// informer.
func NewConfigMap(c kubernetes.Interface, namespace, name string) cache.SharedIndexInformer {
	return New(c, Options{Namespace: namespace, FieldSelector: metav1.ObjectNameField + "=" + name}).ConfigMaps().Informer()
}
