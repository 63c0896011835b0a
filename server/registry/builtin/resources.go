// Package builtin lists all resources that the API server has built in: those of the stable API
// groups of Kubernetes v1.37, and the beta versions that a RuntimeConfig turns on.
//
//	resources := builtin.Resources(builtin.Deps{...})
//
// The package of each API group defines its resources.
package builtin

import (
	"time"

	"skiff/server/registry"
	"skiff/server/registry/admissionregistration"
	"skiff/server/registry/apiextensions"
	"skiff/server/registry/apiregistration"
	"skiff/server/registry/apps"
	"skiff/server/registry/authentication"
	"skiff/server/registry/authorization"
	"skiff/server/registry/autoscaling"
	"skiff/server/registry/batch"
	"skiff/server/registry/certificates"
	"skiff/server/registry/coordination"
	"skiff/server/registry/core"
	"skiff/server/registry/discovery"
	"skiff/server/registry/events"
	"skiff/server/registry/flowcontrol"
	"skiff/server/registry/metrics"
	"skiff/server/registry/networking"
	"skiff/server/registry/node"
	"skiff/server/registry/policy"
	"skiff/server/registry/rbac"
	"skiff/server/registry/resource"
	"skiff/server/registry/scheduling"
	"skiff/server/registry/storage"
	"skiff/server/registry/storagemigration"
)

// Deps are the dependencies of the resources. With the zero value, all objects can be stored, but
// features that need other components, such as logs, tokens and reviews, are missing or return
// errors.
type Deps struct {
	Core           core.Deps
	RBAC           rbac.Deps
	Certificates   certificates.Deps
	Authentication authentication.Deps
	Authorization  authorization.Deps
	Metrics        metrics.Deps
	Policies       admissionregistration.Deps
	Resource       resource.Deps
	// AfterPowerCut is as for coordination.Leases.
	AfterPowerCut time.Time
	// RuntimeConfig selects the beta versions.
	RuntimeConfig RuntimeConfig
}

// Resources returns the built-in resources, in the order in which discovery lists their groups.
func Resources(d Deps) []*registry.Resource {
	table := core.Resources(d.Core)
	table = append(table,
		apiregistration.APIServices(),
		apps.ControllerRevisions(),
		apps.DaemonSets(),
		apps.Deployments(),
		apps.ReplicaSets(),
		apps.StatefulSets(),
		events.Events(find(table, "events")),
	)
	table = append(table, authentication.Resources(d.Authentication)...) // tokenreviews and selfsubjectreviews
	table = append(table, authorization.Resources(d.Authorization)...)   // subjectaccessreviews and similar reviews
	table = append(table, metrics.Resources(d.Metrics)...)               // nodes and pods
	table = append(table,
		autoscaling.HorizontalPodAutoscalers(),
		batch.CronJobs(),
		batch.Jobs(),
		certificates.CertificateSigningRequests(d.Certificates),
		certificates.ClusterTrustBundles(),
		certificates.PodCertificateRequests(d.Certificates),
		networking.IngressClasses(),
		networking.Ingresses(),
		networking.IPAddresses(),
		networking.NetworkPolicies(),
		networking.ServiceCIDRs(),
		policy.PodDisruptionBudgets(),
		rbac.ClusterRoleBindings(d.RBAC),
		rbac.ClusterRoles(d.RBAC),
		rbac.RoleBindings(d.RBAC),
		rbac.Roles(d.RBAC),
		storage.CSIDrivers(),
		storage.CSINodes(),
		storage.CSIStorageCapacities(),
		storage.StorageClasses(),
		storage.VolumeAttachments(),
		storage.VolumeAttributesClasses(),
		admissionregistration.MutatingAdmissionPolicies(d.Policies),
		admissionregistration.MutatingAdmissionPolicyBindings(d.Policies),
		admissionregistration.MutatingWebhookConfigurations(),
		admissionregistration.ValidatingAdmissionPolicies(d.Policies),
		admissionregistration.ValidatingAdmissionPolicyBindings(d.Policies),
		admissionregistration.ValidatingWebhookConfigurations(),
		apiextensions.CustomResourceDefinitions(),
		scheduling.PriorityClasses(),
		coordination.Leases(d.RuntimeConfig.LeaseCandidates(), d.AfterPowerCut),
		node.RuntimeClasses(),
		discovery.EndpointSlices(),
		resource.DeviceClasses(),
		resource.DeviceTaintRules(),
		resource.ResourceClaims(d.Resource),
		resource.ResourceClaimTemplates(d.Resource),
		resource.ResourceSlices(),
		flowcontrol.FlowSchemas(),
		flowcontrol.PriorityLevelConfigurations(),
		storagemigration.StorageVersionMigrations(),
	)
	return d.RuntimeConfig.addTo(table)
}

// find returns the resource with this plural name. It panics if there is none.
func find(table []*registry.Resource, plural string) *registry.Resource {
	for _, r := range table {
		if r.Plural == plural {
			return r
		}
	}
	panic("no resource " + plural + " in the core group")
}
