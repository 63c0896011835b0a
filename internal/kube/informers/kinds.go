package informers

import (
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
)

func (f *factory) admissionregistration() admissionregistration.Interface {
	return admissionregistration.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) apps() apps.Interface {
	return apps.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) batch() batch.Interface {
	return batch.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) certificates() certificates.Interface {
	return certificates.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) coordination() coordination.Interface {
	return coordination.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) core() core.Interface {
	return core.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) discovery() discovery.Interface {
	return discovery.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) flowcontrol() flowcontrol.Interface {
	return flowcontrol.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) networking() networking.Interface {
	return networking.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) autoscaling() autoscaling.Interface {
	return autoscaling.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) policy() policy.Interface {
	return policy.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) rbac() rbac.Interface {
	return rbac.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) resource() resource.Interface {
	return resource.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) scheduling() scheduling.Interface {
	return scheduling.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) storage() storage.Interface {
	return storage.New(source{f}, f.options.Namespace, f.tweak)
}

func (f *factory) CSIDrivers() storage.CSIDriverInformer { return f.storage().CSIDrivers() }
func (f *factory) CSINodes() storage.CSINodeInformer     { return f.storage().CSINodes() }
func (f *factory) CSIStorageCapacities() storage.CSIStorageCapacityInformer {
	return f.storage().CSIStorageCapacities()
}
func (f *factory) HorizontalPodAutoscalers() autoscaling.HorizontalPodAutoscalerInformer {
	return f.autoscaling().HorizontalPodAutoscalers()
}

func (f *factory) CertificateSigningRequests() certificates.CertificateSigningRequestInformer {
	return f.certificates().CertificateSigningRequests()
}
func (f *factory) ClusterRoleBindings() rbac.ClusterRoleBindingInformer {
	return f.rbac().ClusterRoleBindings()
}
func (f *factory) ClusterRoles() rbac.ClusterRoleInformer { return f.rbac().ClusterRoles() }
func (f *factory) ClusterTrustBundles() certificates.ClusterTrustBundleInformer {
	return f.certificates().ClusterTrustBundles()
}

func (f *factory) ConfigMaps() core.ConfigMapInformer { return f.core().ConfigMaps() }
func (f *factory) ControllerRevisions() apps.ControllerRevisionInformer {
	return f.apps().ControllerRevisions()
}
func (f *factory) CronJobs() batch.CronJobInformer      { return f.batch().CronJobs() }
func (f *factory) DaemonSets() apps.DaemonSetInformer   { return f.apps().DaemonSets() }
func (f *factory) Deployments() apps.DeploymentInformer { return f.apps().Deployments() }
func (f *factory) EndpointSlices() discovery.EndpointSliceInformer {
	return f.discovery().EndpointSlices()
}
func (f *factory) Endpoints() core.EndpointsInformer           { return f.core().Endpoints() }
func (f *factory) FlowSchemas() flowcontrol.FlowSchemaInformer { return f.flowcontrol().FlowSchemas() }
func (f *factory) IPAddresses() networking.IPAddressInformer   { return f.networking().IPAddresses() }
func (f *factory) Jobs() batch.JobInformer                     { return f.batch().Jobs() }
func (f *factory) Leases() coordination.LeaseInformer          { return f.coordination().Leases() }
func (f *factory) LimitRanges() core.LimitRangeInformer        { return f.core().LimitRanges() }
func (f *factory) MutatingAdmissionPolicies() admissionregistration.MutatingAdmissionPolicyInformer {
	return f.admissionregistration().MutatingAdmissionPolicies()
}
func (f *factory) MutatingAdmissionPolicyBindings() admissionregistration.MutatingAdmissionPolicyBindingInformer {
	return f.admissionregistration().MutatingAdmissionPolicyBindings()
}
func (f *factory) MutatingWebhookConfigurations() admissionregistration.MutatingWebhookConfigurationInformer {
	return f.admissionregistration().MutatingWebhookConfigurations()
}
func (f *factory) Namespaces() core.NamespaceInformer { return f.core().Namespaces() }
func (f *factory) Nodes() core.NodeInformer           { return f.core().Nodes() }
func (f *factory) PersistentVolumeClaims() core.PersistentVolumeClaimInformer {
	return f.core().PersistentVolumeClaims()
}
func (f *factory) PersistentVolumes() core.PersistentVolumeInformer {
	return f.core().PersistentVolumes()
}
func (f *factory) PodDisruptionBudgets() policy.PodDisruptionBudgetInformer {
	return f.policy().PodDisruptionBudgets()
}
func (f *factory) Pods() core.PodInformer { return f.core().Pods() }
func (f *factory) PriorityClasses() scheduling.PriorityClassInformer {
	return f.scheduling().PriorityClasses()
}
func (f *factory) PriorityLevelConfigurations() flowcontrol.PriorityLevelConfigurationInformer {
	return f.flowcontrol().PriorityLevelConfigurations()
}
func (f *factory) ReplicaSets() apps.ReplicaSetInformer { return f.apps().ReplicaSets() }
func (f *factory) ReplicationControllers() core.ReplicationControllerInformer {
	return f.core().ReplicationControllers()
}
func (f *factory) ResourceQuotas() core.ResourceQuotaInformer   { return f.core().ResourceQuotas() }
func (f *factory) RoleBindings() rbac.RoleBindingInformer       { return f.rbac().RoleBindings() }
func (f *factory) Roles() rbac.RoleInformer                     { return f.rbac().Roles() }
func (f *factory) Secrets() core.SecretInformer                 { return f.core().Secrets() }
func (f *factory) ServiceAccounts() core.ServiceAccountInformer { return f.core().ServiceAccounts() }
func (f *factory) ServiceCIDRs() networking.ServiceCIDRInformer { return f.networking().ServiceCIDRs() }
func (f *factory) Services() core.ServiceInformer               { return f.core().Services() }
func (f *factory) StatefulSets() apps.StatefulSetInformer       { return f.apps().StatefulSets() }
func (f *factory) StorageClasses() storage.StorageClassInformer { return f.storage().StorageClasses() }
func (f *factory) ValidatingAdmissionPolicies() admissionregistration.ValidatingAdmissionPolicyInformer {
	return f.admissionregistration().ValidatingAdmissionPolicies()
}
func (f *factory) ValidatingAdmissionPolicyBindings() admissionregistration.ValidatingAdmissionPolicyBindingInformer {
	return f.admissionregistration().ValidatingAdmissionPolicyBindings()
}
func (f *factory) ValidatingWebhookConfigurations() admissionregistration.ValidatingWebhookConfigurationInformer {
	return f.admissionregistration().ValidatingWebhookConfigurations()
}
func (f *factory) VolumeAttachments() storage.VolumeAttachmentInformer {
	return f.storage().VolumeAttachments()
}
func (f *factory) VolumeAttributesClasses() storage.VolumeAttributesClassInformer {
	return f.storage().VolumeAttributesClasses()
}

func (f *factory) DeviceClasses() resource.DeviceClassInformer { return f.resource().DeviceClasses() }
func (f *factory) DeviceTaintRules() resource.DeviceTaintRuleInformer {
	return f.resource().DeviceTaintRules()
}
func (f *factory) ResourceClaimTemplates() resource.ResourceClaimTemplateInformer {
	return f.resource().ResourceClaimTemplates()
}
func (f *factory) ResourceClaims() resource.ResourceClaimInformer {
	return f.resource().ResourceClaims()
}
func (f *factory) ResourceSlices() resource.ResourceSliceInformer {
	return f.resource().ResourceSlices()
}

func (f *factory) IngressClasses() networking.IngressClassInformer {
	return f.networking().IngressClasses()
}
func (f *factory) Ingresses() networking.IngressInformer { return f.networking().Ingresses() }
func (f *factory) NetworkPolicies() networking.NetworkPolicyInformer {
	return f.networking().NetworkPolicies()
}
