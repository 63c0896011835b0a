package volumedata

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	corev1helpers "k8s.io/component-helpers/scheduling/corev1"
	"k8s.io/component-helpers/scheduling/corev1/nodeaffinity"
	"k8s.io/klog/v2"

	"skiff/internal/kube/nodeutil"
	"skiff/internal/kube/volumes"
	"skiff/internal/protocol/volumeapi"
	"skiff/internal/restic"
)

// Users returns the pods that have the claim of a volume and have not ended.
func Users(v *corev1.PersistentVolume, pods []corev1.Pod) []corev1.Pod {
	ref := v.Spec.ClaimRef
	if ref == nil || v.Status.Phase == corev1.VolumeReleased {
		return nil
	}
	return slices.DeleteFunc(pods, func(p corev1.Pod) bool {
		_, uses := maps.Collect(volumes.Claims(&p))[ref.Name]
		return !uses || p.Namespace != ref.Namespace || p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
	})
}

// Misfit returns why the successors of pods could not run on a node, "" if nothing but its resources may be in the way.
func Misfit(node *corev1.Node, pods []corev1.Pod) string {
	switch {
	case !nodeutil.IsReady(node):
		return "it is not ready"
	case node.Spec.Unschedulable:
		return "it is cordoned"
	case len(pods) == 0:
		pods = []corev1.Pod{{}}
	}
	for i := range pods {
		if ok, _ := nodeaffinity.GetRequiredNodeAffinity(&pods[i]).Match(node); !ok {
			return "it does not match the node selector or affinity of pod " + pods[i].Name
		}
		if taint, found := corev1helpers.FindMatchingUntoleratedTaint(klog.Background(), node.Spec.Taints, pods[i].Spec.Tolerations, func(t *corev1.Taint) bool {
			return t.Effect != corev1.TaintEffectPreferNoSchedule
		}, false); found {
			return "it has the taint " + taint.ToString()
		}
	}
	return ""
}

// Rank returns the names of the nodes that pods fit on. The order is the same for all volumes of a namespace, so that
// those of one pod stay together (rendezvous hashing).
func Rank(namespace string, nodes []*corev1.Node, pods []corev1.Pod) (names []string) {
	for _, n := range nodes {
		if Misfit(n, pods) == "" {
			names = append(names, n.Name)
		}
	}
	weight := func(node string) string { return restic.Hash([]byte(namespace + "/" + node)).String() }
	slices.SortFunc(names, func(a, b string) int { return cmp.Compare(weight(a), weight(b)) })
	return names
}

// Companions returns the other local volumes of a volume's pods. They can only run where all of them are.
func Companions(v *corev1.PersistentVolume, users []corev1.Pod, all []*corev1.PersistentVolume) (others []*corev1.PersistentVolume) {
	for _, other := range all {
		ref := other.Spec.ClaimRef
		if other.Name == v.Name || !volumeapi.IsLocal(other) || ref == nil || other.Status.Phase != corev1.VolumeBound {
			continue
		}
		if slices.ContainsFunc(users, func(p corev1.Pod) bool {
			ephemeral, uses := maps.Collect(volumes.Claims(&p))[ref.Name]
			return uses && !ephemeral && p.Namespace == ref.Namespace
		}) {
			others = append(others, other)
		}
	}
	return others
}

// maxClaimName shortens a claim's name, so that the name of a directory fits the file system.
const maxClaimName = 120

// DirectoryName returns the name of the directory for a claim's new volume.
func DirectoryName(namespace, claim, volume string) string {
	return namespace + "_" + claim[:min(len(claim), maxClaimName)] + "_" + volume
}

// NodeOf returns the node that has a volume, nil if it is not among them.
func NodeOf(v *corev1.PersistentVolume, nodes []*corev1.Node) (found *corev1.Node) {
	host := volumeapi.HostnameOf(v)
	for _, n := range nodes {
		if n.Name == host { // another node may have given itself the label
			return n
		}
		if volumeapi.Hostname(n) == host {
			found = n
		}
	}
	return found
}

// Holding says which volumes keep pods on the node with this host name, and how to move them. It returns "" for none.
func Holding(host string, all []*corev1.PersistentVolume) string {
	var claims []string
	for _, v := range all {
		if ref := v.Spec.ClaimRef; volumeapi.IsLocal(v) && volumeapi.HostnameOf(v) == host && ref != nil && v.Status.Phase == corev1.VolumeBound {
			claims = append(claims, ref.Namespace+"/"+ref.Name)
		}
	}
	if slices.Sort(claims); len(claims) == 0 {
		return ""
	}
	return fmt.Sprintf("node %s has local volumes, whose pods cannot run elsewhere until you run: skiff volume move --to NODE %s", host, strings.Join(claims, " "))
}
