// Package helmchart has the resources HelmChart and HelmChartConfig of k3s, and runs Helm for them. Helm is
// not linked into skiff: it is a mode of the embedded kubectl, which gets a Request and returns a Result.
//
//	release, err := helmchart.NewRelease(chart, config, objects)
//	result, err := helmchart.Run(ctx, kubectl, helmchart.Request{Deploy: release, Memory: limit}, api)
//
// See docs/internals/adr/0046-helm-charts.md.
package helmchart

import (
	"cmp"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/intstr"
)

// Group is the API group of both resources.
const Group = "helm.cattle.io"

// The resources, whose definitions describe the fields.
var (
	Charts  = schema.GroupVersionResource{Group: Group, Version: "v1", Resource: "helmcharts"}
	Configs = schema.GroupVersionResource{Group: Group, Version: "v1", Resource: "helmchartconfigs"}
)

// The annotations and the label are those of k3s, whose controller therefore leaves Skiff's charts alone.
const (
	// ManagedByAnnotation names the controller of a chart. Skiff's is Manager.
	ManagedByAnnotation = "helmcharts.cattle.io/managed-by"
	Manager             = "skiff"
	// UnmanagedAnnotation keeps all controllers away from a chart.
	UnmanagedAnnotation = "helmcharts.helm.cattle.io/unmanaged"
	// HashLabel has the Release.Hash of a revision in Helm's storage.
	HashLabel = "helmcharts.helm.cattle.io/configHash"
)

// TrustAnnotation, if it is "true", lets those who can write a chart's Secrets, or what it looks up, decide what is installed.
const TrustAnnotation = "skiff.io/trust-tenants"

// TrustsTenants reports whether a chart has TrustAnnotation.
func TrustsTenants(chart metav1.Object) bool {
	return chart.GetAnnotations()[TrustAnnotation] == "true"
}

// Chart is a HelmChart.
type Chart struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              Spec   `json:"spec"`
	Status            Status `json:"status"`
}

// Config is a HelmChartConfig.
type Config struct {
	metav1.ObjectMeta `json:"metadata"`
	Spec              Settings `json:"spec"`
}

// Settings are the fields that both resources have.
type Settings struct {
	ValuesContent  string         `json:"valuesContent,omitempty"`
	Values         any            `json:"values,omitempty"`
	ValuesSecrets  []ValuesSecret `json:"valuesSecrets,omitempty"`
	FailurePolicy  string         `json:"failurePolicy,omitempty"`
	ServerSide     string         `json:"serverSide,omitempty"`
	ForceConflicts *bool          `json:"forceConflicts,omitempty"`
}

// Spec has the fields of a HelmChart that have an effect.
type Spec struct {
	Settings `json:",inline"`

	Chart        string `json:"chart,omitempty"`
	Repo         string `json:"repo,omitempty"`
	Version      string `json:"version,omitempty"`
	ChartContent string `json:"chartContent,omitempty"`

	TargetNamespace string                        `json:"targetNamespace,omitempty"`
	CreateNamespace bool                          `json:"createNamespace,omitempty"`
	Set             map[string]intstr.IntOrString `json:"set,omitempty"`
	TakeOwnership   bool                          `json:"takeOwnership,omitempty"`
	Timeout         string                        `json:"timeout,omitempty"`
	BackOffLimit    *int32                        `json:"backOffLimit,omitempty"`
	Driver          string                        `json:"driver,omitempty"`
	HelmVersion     string                        `json:"helmVersion,omitempty"`

	AuthSecret            Reference `json:"authSecret,omitzero"`
	AuthPassCredentials   bool      `json:"authPassCredentials,omitempty"`
	DockerRegistrySecret  Reference `json:"dockerRegistrySecret,omitzero"`
	RepoCA                string    `json:"repoCA,omitempty"`
	RepoCAConfigMap       Reference `json:"repoCAConfigMap,omitzero"`
	InsecureSkipTLSVerify bool      `json:"insecureSkipTLSVerify,omitempty"`
	PlainHTTP             bool      `json:"plainHTTP,omitempty"`
}

// SecretNames returns the names of the Secrets with values.
func (s *Settings) SecretNames() (names []string) {
	for _, secret := range s.ValuesSecrets {
		names = append(names, secret.Name)
	}
	return names
}

// SecretNames returns the names of the Secrets with values and credentials. Some may be empty.
func (s *Spec) SecretNames() []string {
	return append(s.Settings.SecretNames(), s.AuthSecret.Name, s.DockerRegistrySecret.Name)
}

// Reference names an object in the namespace of the chart.
type Reference struct {
	Name string `json:"name,omitempty"`
}

// ValuesSecret names the keys of a Secret that contain values.
type ValuesSecret struct {
	Name          string   `json:"name,omitempty"`
	Keys          []string `json:"keys,omitempty"`
	IgnoreUpdates bool     `json:"ignoreUpdates,omitempty"`
}

// Status is the status of a HelmChart.
type Status struct {
	Release    *Revision          `json:"release,omitempty"`
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// Revision describes a deployed revision of a release.
type Revision struct {
	Namespace string `json:"namespace"`
	Revision  int    `json:"revision"`
	Chart     string `json:"chart"`
	Version   string `json:"version"`
	// DeleteHooks is a hash of the hooks that run when the release is uninstalled, "" if there are none.
	DeleteHooks string `json:"deleteHooks,omitempty"`
}

// ReleaseNamespace returns the namespace of the chart's release.
func (c *Chart) ReleaseNamespace() string { return cmp.Or(c.Spec.TargetNamespace, c.Namespace) }

// IsManaged reports whether a chart's annotations leave it to Skiff.
func IsManaged(chart metav1.Object) bool {
	_, unmanaged := chart.GetAnnotations()[UnmanagedAnnotation]
	manager, claimed := chart.GetAnnotations()[ManagedByAnnotation]
	return !unmanaged && (!claimed || manager == Manager)
}
