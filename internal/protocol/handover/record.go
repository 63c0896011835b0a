// Package handover describes how the boxes of a k3s cluster move to Skiff one by one: what their Nodes record about it,
// and what a box and a server say to each other.
//
//	Waiting ── Begin ──► Joining ── Complete ──► Moved
//	        ◄─ Returned ─        ◄── Return ────
//
// Until a node has Moved, it is held: k3s may be running its pods, so Skiff must not run them anywhere else. See
// docs/internals/adr/0083-boxes-move-one-by-one.md.
package handover

import (
	"encoding/json"
	"fmt"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Annotations of a Node. Only members of system:masters can change them.
const (
	// PhaseAnnotation has the Phase.
	PhaseAnnotation = "skiff.io/migration"
	// PlanAnnotation has the Plan, in JSON.
	PlanAnnotation = "skiff.io/migration-plan"
	// SecretAnnotation has the SHA-256 of the Request.Secret with which the box has begun.
	SecretAnnotation = "skiff.io/migration-box"
)

// Phase is how far a node has moved, "" if it takes part in no move.
type Phase string

const (
	// Verifying is the phase of the first box until it has Moved. It may still go back without asking, so no other follows yet.
	Verifying Phase = "Verifying"
	// Waiting means that the box runs k3s.
	Waiting Phase = "Waiting"
	// Joining means that the box is changing from k3s to Skiff, or back. It may start k3s without asking.
	Joining Phase = "Joining"
	// Moved means that the box does not start k3s without asking.
	Moved Phase = "Moved"
)

// PhaseOf returns the phase of a node.
func PhaseOf(n *corev1.Node) Phase { return Phase(n.Annotations[PhaseAnnotation]) }

// IsHeld reports whether k3s may be running a node's pods.
func IsHeld(n *corev1.Node) bool { return PhaseOf(n) == Waiting || PhaseOf(n) == Joining }

// The roles of a box.
const (
	Server = "server"
	Agent  = "agent"
)

// Plan is what a node was and had in k3s.
type Plan struct {
	// Role is Server or Agent.
	Role string `json:"role"`
	// Pods counts the pods that k3s runs there, by Workload, except those that can run nowhere else.
	Pods map[string]int `json:"pods,omitempty"`
	// Ready counts those that were ready, except those of Jobs.
	Ready   map[string]int `json:"ready,omitempty"`
	Volumes []Volume       `json:"volumes,omitempty"`
	// HostPaths are the paths of k3s that the cluster's pods and PersistentVolumes name.
	HostPaths []string `json:"hostPaths,omitempty"`
}

// Volume is a local-path volume, with its directories in k3s and in Skiff.
type Volume struct {
	Name      string `json:"name"`
	Namespace string `json:"namespace,omitempty"`
	Claim     string `json:"claim,omitempty"`
	Path      string `json:"path"`
	NewPath   string `json:"newPath,omitempty"`
}

// PlanOf returns the plan of a node that has a phase.
func PlanOf(n *corev1.Node) (Plan, error) {
	var p Plan
	if err := json.Unmarshal([]byte(n.Annotations[PlanAnnotation]), &p); err != nil {
		return p, fmt.Errorf("the annotation %s of node %s: %w", PlanAnnotation, n.Name, err)
	}
	return p, nil
}

// Workload names what a pod is a replica of, such as "Deployment shop/web". The name stays the same in a rollout, and if
// the workload is deleted and created again.
func Workload(p *corev1.Pod) string {
	c := metav1.GetControllerOfNoCopy(p)
	if c == nil || c.Kind == "Node" {
		return WorkloadName("Pod", p.Namespace, p.Name)
	}
	if name, ok := strings.CutSuffix(c.Name, "-"+p.Labels[appsv1.DefaultDeploymentUniqueLabelKey]); ok && c.Kind == "ReplicaSet" {
		return WorkloadName("Deployment", p.Namespace, name)
	}
	return WorkloadName(c.Kind, p.Namespace, c.Name)
}

// WorkloadName returns the Workload of the pods of an object.
func WorkloadName(kind, namespace, name string) string { return kind + " " + namespace + "/" + name }

// IsActive reports whether a pod runs or is about to.
func IsActive(p *corev1.Pod) bool {
	return p.Status.Phase != corev1.PodSucceeded && p.Status.Phase != corev1.PodFailed
}

// IsReplaceable reports whether an active pod could get a successor on another node.
func IsReplaceable(p *corev1.Pod) bool {
	_, mirror := p.Annotations[corev1.MirrorPodAnnotationKey]
	c := metav1.GetControllerOfNoCopy(p)
	return IsActive(p) && !mirror && (c == nil || c.Kind != "DaemonSet")
}
