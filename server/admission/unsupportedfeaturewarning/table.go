package unsupportedfeaturewarning

import (
	"context"

	"k8s.io/apimachinery/pkg/runtime"
)

// target is a resource or subresource of the API.
type target struct{ group, resource, subresource string }

// finder returns the warnings for an object of one target.
type finder func(context.Context, *Plugin, runtime.Object) []string

// table lists everything that can be stored without an effect. Remove a row, or a part of its finder,
// when Skiff implements the feature.
var table = map[target]finder{
	{"", "pods", ""}:                   podWarnings,
	{"", "podtemplates", ""}:           podWarnings,
	{"", "replicationcontrollers", ""}: podWarnings,
	{"apps", "daemonsets", ""}:         podWarnings,
	{"apps", "deployments", ""}:        podWarnings,
	{"apps", "replicasets", ""}:        podWarnings,
	{"apps", "statefulsets", ""}:       podWarnings,
	{"batch", "cronjobs", ""}:          podWarnings,
	{"batch", "jobs", ""}:              podWarnings,

	{"", "nodes", ""}:                                         drainWarnings,
	{"", "persistentvolumes", ""}:                             persistentVolumeWarnings,
	{"", "services", ""}:                                      serviceWarnings,
	{"networking.k8s.io", "ingresses", ""}:                    ingressWarnings,
	{"networking.k8s.io", "networkpolicies", ""}:              networkPolicyWarnings,
	{"node.k8s.io", "runtimeclasses", ""}:                     runtimeClassWarnings,
	{"certificates.k8s.io", "certificatesigningrequests", ""}: signerWarnings,
	{"certificates.k8s.io", "podcertificaterequests", ""}:     signerWarnings,
}
