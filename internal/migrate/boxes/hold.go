// Package boxes prepares the objects of a k3s cluster with several boxes, of which only the first moves at once. See
// package handover for what follows.
package boxes

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/migrate/objects"
	"skiff/internal/protocol/handover"
)

// Box is one that has still to move.
type Box struct {
	Node, Role string
	// Silent is set if k3s has lost contact with it. Renaming a box leaves such a Node behind.
	Silent bool
}

// Hold records in the plan's Nodes what k3s runs on each, and returns those other than first. Skiff holds them from its
// first start on. With one box, it changes nothing.
func Hold(plan *objects.Plan, l *objects.Listing, first string, hostPaths []string) (others []Box, _ error) {
	plans := map[string]*handover.Plan{}
	for _, n := range objects.All[corev1.Node](l.Objects, "", "nodes") {
		plans[n.Name] = &handover.Plan{Role: roleOf(n), Pods: map[string]int{}, Ready: map[string]int{}, HostPaths: hostPaths}
		if n.Name != first {
			others = append(others, Box{n.Name, roleOf(n), slices.ContainsFunc(n.Status.Conditions, isSilent)})
		}
	}
	if len(others) == 0 {
		return nil, nil
	}
	countPods(plans, plan, l)
	for _, v := range plan.Volumes {
		if p := plans[v.Node]; p != nil {
			p.Volumes = append(p.Volumes, handover.Volume{Name: v.Name, Namespace: v.Namespace, Claim: v.Claim, Path: v.Path, NewPath: v.NewPath})
		}
	}
	for i, o := range plan.Objects {
		if !o.Is("nodes") {
			continue
		}
		text, err := json.Marshal(plans[o.Name])
		if err != nil {
			return nil, err
		}
		phase := handover.Waiting
		if o.Name == first {
			phase = handover.Verifying
		}
		u, annotations := o.Unstructured(), map[string]string{}
		maps.Copy(annotations, u.GetAnnotations())
		annotations[handover.PhaseAnnotation], annotations[handover.PlanAnnotation] = string(phase), string(text)
		delete(annotations, handover.SecretAnnotation) // in k3s, anybody may have set it
		u.SetAnnotations(annotations)
		plan.Objects[i] = objects.New(u, o.Resource)
	}
	return others, nil
}

// Volumes returns those of a node, as the first box has decided about them.
func Volumes(node string, p handover.Plan) (all []objects.Volume) {
	for _, v := range p.Volumes {
		all = append(all, objects.Volume{Name: v.Name, Node: node, Namespace: v.Namespace, Claim: v.Claim, Path: v.Path, NewPath: v.NewPath})
	}
	return all
}

// CheckHeld returns an error if Skiff has refused a Node that it must hold. Its pods would be replaced elsewhere.
func CheckHeld(others []Box, refused []objects.Note) error {
	for _, n := range refused {
		if n.Is("nodes") && n.Fate == objects.Cannot && len(others) > 0 {
			return fmt.Errorf("node %s cannot come, so its applications would run twice: correct it in k3s: %s", n.Name, n.Text)
		}
	}
	return nil
}

func roleOf(n *corev1.Node) string {
	for _, role := range []string{"control-plane", "master", "etcd"} {
		if n.Labels["node-role.kubernetes.io/"+role] == "true" && isServer(n) {
			return handover.Server
		}
	}
	return handover.Agent
}

// isServer reports whether k3s was started as a server, if it has recorded that. Users give the labels to agents, too.
func isServer(n *corev1.Node) bool {
	var args []string
	return json.Unmarshal([]byte(n.Annotations["k3s.io/node-args"]), &args) != nil || len(args) == 0 || args[0] != "agent"
}

// countPods counts the pods that come, as they were in k3s.
func countPods(plans map[string]*handover.Plan, plan *objects.Plan, l *objects.Listing) {
	comes := map[types.UID]*corev1.Pod{}
	for _, p := range objects.All[corev1.Pod](plan.Objects, "", "pods") {
		comes[p.UID] = p
	}
	for _, was := range objects.All[corev1.Pod](l.Objects, "", "pods") {
		p, on := comes[was.UID], plans[was.Spec.NodeName]
		if p == nil || on == nil || was.DeletionTimestamp != nil {
			continue
		}
		if handover.IsReplaceable(was) {
			on.Pods[handover.Workload(p)]++
		}
		if was.Spec.RestartPolicy == corev1.RestartPolicyAlways && slices.ContainsFunc(was.Status.Conditions, isReady) {
			on.Ready[handover.Workload(p)]++
		}
	}
}

func isReady(c corev1.PodCondition) bool {
	return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
}

func isSilent(c corev1.NodeCondition) bool {
	return c.Type == corev1.NodeReady && c.Status == corev1.ConditionUnknown
}
