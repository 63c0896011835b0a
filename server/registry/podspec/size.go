package podspec

import (
	"fmt"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

const (
	// The work to sum up a pod's requests is the product of these two. The scheduler, quotas and the node
	// do it after each change of the pod.
	maxContainers    = 256
	maxResourceNames = 64
	// maxClaims limits the ResourceClaims that are created for a pod.
	maxClaims = 64
	// maxItems limits the lists whose items are compared with those of another list: volumes with mounts and the
	// volumes of other pods, tolerations with taints, readiness gates with conditions.
	maxItems = 1000
	// maxDisks limits the network disks of a pod and their Ceph monitors, which the scheduler compares with all
	// volumes on each node.
	maxDisks = 256
)

// validateSize limits the lists of a pod that are multiplied with others.
func validateSize(spec *corev1.PodSpec, fld *field.Path) (errs field.ErrorList) {
	if n := len(spec.InitContainers) + len(spec.Containers); n > maxContainers {
		errs = append(errs, field.TooMany(fld.Child("containers"), n, maxContainers))
	}
	names := sets.New[corev1.ResourceName]()
	for _, containers := range [][]corev1.Container{spec.InitContainers, spec.Containers} {
		for i := range containers {
			for _, list := range []corev1.ResourceList{containers[i].Resources.Requests, containers[i].Resources.Limits} {
				for name := range list {
					names.Insert(name)
				}
			}
		}
	}
	if len(names) > maxResourceNames {
		errs = append(errs, field.TooMany(fld.Child("containers").Key("*").Child("resources"), len(names), maxResourceNames))
	}
	if n := len(spec.ResourceClaims); n > maxClaims {
		errs = append(errs, field.TooMany(fld.Child("resourceClaims"), n, maxClaims))
	}
	limit := func(n, most int, name string, more ...string) {
		if n > most {
			errs = append(errs, field.TooMany(fld.Child(name, more...), n, most))
		}
	}
	limit(len(spec.Volumes), maxItems, "volumes")
	limit(len(spec.Tolerations), maxItems, "tolerations")
	limit(len(spec.ReadinessGates), maxItems, "readinessGates")
	limit(len(spec.EphemeralContainers), maxItems, "ephemeralContainers")
	if n := disks(spec); n > maxDisks {
		errs = append(errs, field.Forbidden(fld.Child("volumes"), fmt.Sprintf("must have at most %d network disks and Ceph monitors, not %d", maxDisks, n)))
	}
	if spec.DNSConfig != nil {
		limit(len(spec.DNSConfig.Options), maxItems, "dnsConfig", "options")
	}
	return errs
}

func disks(spec *corev1.PodSpec) (n int) {
	for i := range spec.Volumes {
		switch v := &spec.Volumes[i]; {
		case v.RBD != nil:
			n += len(v.RBD.CephMonitors)
		case v.GCEPersistentDisk != nil, v.AWSElasticBlockStore != nil, v.ISCSI != nil:
			n++
		}
	}
	return n
}
