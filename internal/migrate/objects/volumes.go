package objects

import (
	"cmp"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/component-helpers/storage/volume"

	"skiff/internal/protocol/volumeapi"
)

// changeVolume gives a volume of the local-path provisioner its new directory, and hands it to Skiff's provisioner
// unless the user has installed another one.
func (d *decider) changeVolume(e *entry, u *unstructured.Unstructured) {
	var pv corev1.PersistentVolume
	if e.Into(&pv) != nil || volumeapi.PathOf(&pv) == "" {
		return
	}
	if pv.Annotations[volume.AnnDynamicallyProvisioned] != volumeapi.K3sProvisioner {
		d.checkPath(e, volumeapi.PathOf(&pv))
		return
	}
	if d.pinByLabel(u) {
		pv = corev1.PersistentVolume{}
		_ = New(u, e.Resource).Into(&pv) // it was decoded before
	}
	v := Volume{Name: pv.Name, Node: d.nodeOf(&pv), Path: volumeapi.PathOf(&pv)}
	if claim := pv.Spec.ClaimRef; claim != nil {
		v.Namespace, v.Claim = claim.Namespace, claim.Name
	}
	if d.VolumePath != nil {
		v.NewPath = d.VolumePath(v)
	}
	v.NewPath = cmp.Or(v.NewPath, v.Path)
	d.Volumes = append(d.Volumes, v)
	if pv.Spec.Local != nil {
		set(u, v.NewPath, "spec", "local", "path")
	} else { // with DirectoryOrCreate, a database whose directory is missing would begin anew
		set(u, map[string]any{"path": v.NewPath, "type": string(corev1.HostPathDirectory)}, "spec", "hostPath")
	}
	if slices.ContainsFunc(d.pods, func(p *corev1.Pod) bool { return runs(p, "local-path-provisioner") && d.byUID[p.UID].comes() }) {
		return
	}
	annotate(u, volume.AnnDynamicallyProvisioned, volumeapi.Provisioner)
	if !slices.Contains(pv.Finalizers, volumeapi.Finalizer) && pv.DeletionTimestamp == nil {
		u.SetFinalizers(append(u.GetFinalizers(), volumeapi.Finalizer))
	}
}

// pinByLabel mends a volume of the provisioner's v0.0.29, and reports whether it is one. That names the node by a field,
// which is ignored wherever a volume is matched with nodes.
func (d *decider) pinByLabel(u *unstructured.Unstructured) (changed bool) {
	for _, term := range items(u.Object, "spec", "nodeAffinity", "required", "nodeSelectorTerms") {
		fields := items(term, "matchFields")
		if len(fields) != 1 || fields[0]["operator"] != string(corev1.NodeSelectorOpIn) || term["matchExpressions"] != nil {
			continue
		}
		names, _, _ := unstructured.NestedStringSlice(fields[0], "values")
		if len(names) != 1 {
			continue
		}
		if i := slices.IndexFunc(d.nodes, func(n *corev1.Node) bool { return n.Name == names[0] }); i >= 0 {
			names[0] = volumeapi.Hostname(d.nodes[i])
		}
		fields[0]["key"], fields[0]["values"] = corev1.LabelHostname, []any{names[0]}
		term["matchExpressions"], changed = term["matchFields"], true
		delete(term, "matchFields")
	}
	return changed
}

// changeStorageClass keeps new volumes of the class local-path on the disk that k3s had for them. A node refuses a class
// whose directory it does not have, and those of other nodes are not known here.
func (d *decider) changeStorageClass(e *entry, u *unstructured.Unstructured) {
	switch {
	case d.VolumeDir == "" || d.manifestOf(e) != byLocalPath:
	case len(d.nodes) > 1:
		d.warn(e.Ref, "new volumes go to Skiff's data directory, not to %s; for that, create a class with the parameter path", d.VolumeDir)
	default:
		set(u, d.VolumeDir, "parameters", "path")
		d.warn(e.Ref, "new volumes go to %s, so further nodes need that in volume-dir", d.VolumeDir)
	}
}

// nodeOf returns the name of the node that has a volume. Volumes name it by a label, which can differ.
func (d *decider) nodeOf(pv *corev1.PersistentVolume) string {
	var matching []string
	for _, n := range d.nodes {
		if pv.Spec.NodeAffinity != nil && volume.CheckNodeAffinity(pv, n.Labels) == nil {
			matching = append(matching, n.Name)
		}
	}
	if len(matching) == 1 {
		return matching[0]
	}
	return volumeapi.HostnameOf(pv)
}
