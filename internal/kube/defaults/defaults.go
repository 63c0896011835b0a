// Package defaults sets the defaults of pods, pod templates, volumes and claims, like the API
// server (upstream's pkg/apis/core/v1/defaults.go):
//
//	defaults.Pod(pod)                // a pod
//	defaults.PodTemplate(t)          // the template of a workload
//	defaults.Set(&d.Spec.Replicas, 1) // any optional field
//
// The agent also applies them to static pods, which do not pass through the API server.
package defaults

// Set points *p to value, unless it is set.
func Set[T any](p **T, value T) {
	if *p == nil {
		*p = &value
	}
}
