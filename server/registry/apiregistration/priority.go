package apiregistration

import (
	"k8s.io/apimachinery/pkg/runtime/schema"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
)

// ManagedLabel marks the APIServices that the cluster maintains itself. Its value is "onstart" for
// built-in API groups, and "true" for those of custom resources.
const ManagedLabel = "kube-aggregator.kubernetes.io/automanaged"

// builtIn has upstream's priorities of the built-in API groups and their versions.
var builtIn = map[string]struct {
	priority int32
	versions map[string]int32
}{
	// No APIService can have a higher priority than the group that defines them.
	Group:                          {20001, map[string]int32{"v1": 15}},
	"":                             {18000, map[string]int32{"v1": 1}},
	"apps":                         {17800, map[string]int32{"v1": 15}},
	"events.k8s.io":                {17750, map[string]int32{"v1": 15}},
	"authentication.k8s.io":        {17700, map[string]int32{"v1": 15}},
	"authorization.k8s.io":         {17600, map[string]int32{"v1": 15}},
	"autoscaling":                  {17500, map[string]int32{"v2": 30, "v1": 15}},
	"batch":                        {17400, map[string]int32{"v1": 15}},
	"certificates.k8s.io":          {17300, map[string]int32{"v1": 15, "v1beta1": 9}},
	"networking.k8s.io":            {17200, map[string]int32{"v1": 15, "v1beta1": 9}},
	"policy":                       {17100, map[string]int32{"v1": 15}},
	"rbac.authorization.k8s.io":    {17000, map[string]int32{"v1": 15}},
	"storage.k8s.io":               {16800, map[string]int32{"v1": 15, "v1beta1": 9}},
	"admissionregistration.k8s.io": {16700, map[string]int32{"v1": 15, "v1beta1": 12}},
	"apiextensions.k8s.io":         {16700, map[string]int32{"v1": 15}},
	"scheduling.k8s.io":            {16600, map[string]int32{"v1": 15, "v1beta1": 9}},
	"coordination.k8s.io":          {16500, map[string]int32{"v1": 15, "v1beta1": 13}},
	"node.k8s.io":                  {16300, map[string]int32{"v1": 15}},
	"discovery.k8s.io":             {16200, map[string]int32{"v1": 15}},
	"resource.k8s.io":              {16200, map[string]int32{"v1": 21, "v1beta2": 15, "v1beta1": 9}},
	"flowcontrol.apiserver.k8s.io": {16100, map[string]int32{"v1": 21}},
	"storagemigration.k8s.io":      {15800, map[string]int32{"v1": 15, "v1beta1": 9}},
}

// metricsGroup is served by an add-on in other clusters, so an APIService may take it over.
const metricsGroup = "metrics.k8s.io"

// IsBuiltIn reports whether the group version is part of Kubernetes itself. No other server can
// take it over, because authentication, authorization and the controllers depend on it.
func IsBuiltIn(gv schema.GroupVersion) bool { return builtIn[gv.Group].versions[gv.Version] != 0 }

// Priority returns the priorities of a group version that the API server serves itself.
func Priority(gv schema.GroupVersion) (group, version int32) {
	switch g := builtIn[gv.Group]; {
	case IsBuiltIn(gv):
		return g.priority, g.versions[gv.Version]
	case gv.Group == metricsGroup:
		return 100, 100 // like metrics-server
	}
	return 1000, 100 // custom resources
}

// Local returns the APIService for a group version that the API server serves itself. It returns
// nil for the group of APIServices, like upstream, and for resource metrics: Helm refuses to
// install metrics-server if an APIService with that name exists.
func Local(gv schema.GroupVersion) *apiregistrationv1.APIService {
	if gv.Group == Group || gv.Group == metricsGroup {
		return nil
	}
	managed := "true"
	if IsBuiltIn(gv) {
		managed = "onstart"
	}
	group, version := Priority(gv)
	return &apiregistrationv1.APIService{
		Name: Name(gv), Labels: map[string]string{ManagedLabel: managed},
		Spec: apiregistrationv1.APIServiceSpec{Group: gv.Group, Version: gv.Version, GroupPriorityMinimum: group, VersionPriority: version},
	}
}

// Name returns the name of the APIService for a group version.
func Name(gv schema.GroupVersion) string { return gv.Version + "." + gv.Group }
