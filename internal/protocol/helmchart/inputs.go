package helmchart

import (
	"regexp"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// Two kinds of Secrets and ConfigMaps decide what Helm does as the administrator: records and settings. Tenants may write
// neither of them, whether by themselves or by way of a chart that prints their input.

var recordName = regexp.MustCompile(`^sh\.helm\.release\.v1\.(.+)\.v\d+$`)

// ReleasesOf returns the releases whose record an object is. Helm finds records by their labels, and by their names.
func ReleasesOf(obj runtime.Object) (releases []string) {
	o, ok := obj.(metav1.Object)
	if !ok {
		return nil
	}
	if labels := o.GetLabels(); labels["owner"] == "helm" {
		releases = append(releases, labels["name"])
	}
	if m := recordName.FindStringSubmatch(o.GetName()); m != nil {
		releases = append(releases, m[1])
	}
	return releases
}

// IsSetting reports whether a "Secret" or "ConfigMap" in the namespace of a chart has settings of it that tenants may not
// write. configs are those of that namespace.
func IsSetting(c *Chart, configs []*Config, kind, name string) bool {
	names := []string{c.Spec.RepoCAConfigMap.Name}
	if kind == "Secret" {
		names = c.Spec.SecretNames()
		if i := slices.IndexFunc(configs, func(config *Config) bool { return config.Name == c.Name }); i >= 0 {
			names = append(names, configs[i].Spec.SecretNames()...)
		}
	}
	return name != "" && slices.Contains(names, name) && IsManaged(c) && !TrustsTenants(c)
}
