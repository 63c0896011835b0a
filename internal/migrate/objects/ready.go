package objects

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sort"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
)

// Workload is what controls ready pods, such as a Deployment or an operator's object, or a ready pod without a
// controller. Pods that run to completion do not count.
type Workload struct {
	Ref
	// Ready is the number of ready pods, and Nodes has the node of each.
	Ready int
	Nodes []string
}

// workloads finds the workload of a pod. It has the controller of each ReplicaSet.
type workloads map[types.UID]*metav1.OwnerReference

func (w workloads) of(p *corev1.Pod) Ref {
	owner := metav1.GetControllerOfNoCopy(p)
	if owner == nil {
		return Ref{"", "pods", p.Namespace, p.Name}
	}
	owner = cmp.Or(w[owner.UID], owner)
	resource, _ := meta.UnsafeGuessKindToResource(schema.FromAPIVersionAndKind(owner.APIVersion, owner.Kind)) // only a name for the user
	return Ref{resource.Group, resource.Resource, p.Namespace, owner.Name}
}

func isReady(p *corev1.Pod) bool {
	return p.DeletionTimestamp == nil && slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool {
		return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
	})
}

// Ready returns the workloads among the objects that have ready pods, sorted.
func Ready(objects []Object) (ready []Workload) {
	w, wanted := workloads{}, map[Ref]int{}
	for _, o := range objects {
		if !o.Is("replicasets.apps", "deployments.apps", "statefulsets.apps") {
			continue
		}
		var scaled struct {
			metav1.ObjectMeta `json:"metadata"`
			Spec              struct {
				Replicas *int `json:"replicas"`
			} `json:"spec"`
		}
		if o.Into(&scaled) == nil && scaled.Spec.Replicas != nil {
			wanted[o.Ref] = *scaled.Spec.Replicas
		}
		if o.Is("replicasets.apps") {
			w[o.UID] = metav1.GetControllerOf(&scaled)
		}
	}
	nodes := map[Ref][]string{}
	for _, p := range All[corev1.Pod](objects, "", "pods") {
		ref := w.of(p)
		// During a rollout there are more pods than there will be.
		if most, limited := wanted[ref]; isReady(p) && cmp.Or(p.Spec.RestartPolicy, corev1.RestartPolicyAlways) == corev1.RestartPolicyAlways && (!limited || len(nodes[ref]) < most) {
			nodes[ref] = append(nodes[ref], p.Spec.NodeName)
		}
	}
	for ref, on := range nodes {
		ready = append(ready, Workload{ref, len(on), on})
	}
	sort.Slice(ready, func(i, j int) bool { return ready[i].compare(ready[j].Ref) < 0 })
	return ready
}

// On returns the workloads with only their pods on these nodes.
func On(all []Workload, nodes ...string) (found []Workload) {
	for _, w := range all {
		if on := slices.DeleteFunc(slices.Clone(w.Nodes), func(n string) bool { return !slices.Contains(nodes, n) }); len(on) > 0 {
			found = append(found, Workload{w.Ref, len(on), on})
		}
	}
	return found
}

// NotReady returns the workloads that have fewer ready pods in a cluster than they had, and says why.
func NotReady(ctx context.Context, client kubernetes.Interface, was []Workload) (notes []Note, err error) {
	pods, err := client.CoreV1().Pods(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the pods: %w", err)
	}
	sets, err := client.AppsV1().ReplicaSets(metav1.NamespaceAll).List(ctx, metav1.ListOptions{})
	if err != nil {
		return nil, fmt.Errorf("list the ReplicaSets: %w", err)
	}
	w, ready, why := workloads{}, map[Ref]int{}, map[Ref]string{}
	for i := range sets.Items {
		w[sets.Items[i].UID] = metav1.GetControllerOf(&sets.Items[i])
	}
	for i := range pods.Items {
		if p := &pods.Items[i]; isReady(p) {
			ready[w.of(p)]++
		} else if why[w.of(p)] == "" || !hasEnded(p.Status.Phase) {
			why[w.of(p)] = fmt.Sprintf(": pod %s %s", p.Name, whyNotReady(p))
		}
	}
	for _, had := range was {
		if ready[had.Ref] < had.Ready {
			notes = append(notes, Note{Ref: had.Ref, Text: fmt.Sprintf("%d of %d pods are ready%s", ready[had.Ref], had.Ready, why[had.Ref])})
		}
	}
	return notes, nil
}

func whyNotReady(p *corev1.Pod) string {
	explain := func(what, message string) string {
		if message == "" {
			return what
		}
		return what + " (" + message + ")"
	}
	for _, s := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		if waiting := s.State.Waiting; waiting != nil && waiting.Reason != "PodInitializing" {
			return explain("waits with "+waiting.Reason, waiting.Message)
		}
	}
	for _, c := range p.Status.Conditions {
		if c.Status == corev1.ConditionFalse && c.Message != "" {
			return explain("is "+string(p.Status.Phase), c.Message)
		}
	}
	return explain("is "+string(p.Status.Phase), p.Status.Message)
}
