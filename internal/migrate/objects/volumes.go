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
	v := Volume{Name: pv.Name, Node: d.nodeOf(&pv), Path: volumeapi.PathOf(&pv)}
	if pv.Annotations[volume.AnnDynamicallyProvisioned] != volumeapi.K3sProvisioner {
		d.checkPath(e, v.Path)
		return
	}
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
