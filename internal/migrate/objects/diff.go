package objects

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"skiff/internal/protocol/ingressconfig"
)

// Digests has a hash of each object, by its Ref.String. The object's UID salts it.
type Digests map[string]string

// Digest returns hashes of what users and their operators write. It leaves out the status of objects, and the objects
// that the cluster makes by itself.
func Digest(objects []Object) Digests {
	d := &decider{byRef: map[Ref]*entry{}}
	for _, o := range objects {
		if o.Is("services") {
			d.byRef[o.Ref] = &entry{Object: o}
		}
	}
	digests := Digests{}
	for _, o := range objects {
		e := &entry{Object: o, meta: o.Meta()}
		isMade := metav1.GetControllerOfNoCopy(e.meta) != nil && o.Is("pods", "replicasets.apps", "controllerrevisions.apps", "jobs.batch")
		isInstalled := e.meta.Annotations["skiff.io/digest"] != "" || isDefault(e) && !isEdited(e)
		if isMade || isInstalled || isForJoining(o) || isForIngress(e) || d.isDerived(e) || o.Is("leases.coordination.k8s.io") || o.Is("configmaps") && o.Name == "kube-root-ca.crt" {
			continue
		}
		content := o.Unstructured().Object
		delete(content, "status")
		if o.Is("nodes") { // nodes write their annotations
			e.meta.Annotations = nil
			removeItems(&unstructured.Unstructured{Object: content}, isConditionTaint, "spec", "taints")
		}
		delete(e.meta.Annotations, corev1.LastAppliedConfigAnnotation)
		content["metadata"] = metav1.ObjectMeta{UID: o.UID, Labels: e.meta.Labels, Annotations: e.meta.Annotations, DeletionTimestamp: e.meta.DeletionTimestamp}
		text, _ := json.Marshal(content) // it was decoded from JSON
		digests[o.String()] = fmt.Sprintf("%.12x", sha256.Sum256(text))
	}
	return digests
}

func isForJoining(o Object) bool {
	return o.Namespace == metav1.NamespaceSystem &&
		(o.Is("configmaps") && strings.HasPrefix(o.Name, "skiff-node-key.") || o.Is("secrets") && strings.HasPrefix(o.Name, "bootstrap-token-"))
}

// isForIngress reports whether an object has the proxy's configuration, which changes with the nodes.
func isForIngress(e *entry) bool {
	return e.Is("secrets") && e.Namespace == ingressconfig.Namespace && e.meta.Labels[ingressconfig.ManagedByLabel] == ingressconfig.ManagedBy
}

func isConditionTaint(taint map[string]any) bool {
	return strings.HasPrefix(text(taint, "key"), "node.kubernetes.io/")
}

// Change is a difference between two Digests.
type Change struct {
	// Object is a Ref.String, and Kind is "added", "changed" or "removed".
	Object, Kind string
}

// Diff returns the changes, sorted by object.
func Diff(before, after Digests) (changes []Change) {
	all := Digests{}
	maps.Copy(all, before)
	maps.Copy(all, after)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		switch was, is := before[name], after[name]; {
		case was == "":
			changes = append(changes, Change{name, "added"})
		case is == "":
			changes = append(changes, Change{name, "removed"})
		case was != is:
			changes = append(changes, Change{name, "changed"})
		}
	}
	return changes
}
