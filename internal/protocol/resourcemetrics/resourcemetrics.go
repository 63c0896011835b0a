// Package resourcemetrics defines how nodes report the usage of CPU and memory to servers, which answer the
// resource metrics API (metrics.k8s.io) with it.
package resourcemetrics

import "time"

// Path is the path in the node's API that returns a Report as JSON.
const Path = "/metrics/usage"

// Report is the usage of a node and its pods.
type Report struct {
	Node Usage `json:"node"`
	Pods []Pod `json:"pods"`
}

// Pod is the usage of a pod's running containers.
type Pod struct {
	Namespace  string           `json:"namespace"`
	Name       string           `json:"name"`
	UID        string           `json:"uid"`
	Containers map[string]Usage `json:"containers"`
}

// Usage is what a node or a container uses.
type Usage struct {
	// At is the end of the Window over which the usage of CPU is averaged.
	At     time.Time     `json:"at"`
	Window time.Duration `json:"window"`
	// CPU is in billionths of a core, Memory is the working set in bytes.
	CPU    int64 `json:"cpu"`
	Memory int64 `json:"memory"`
}
