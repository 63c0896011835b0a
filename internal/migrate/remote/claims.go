package remote

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	storagehelpers "k8s.io/component-helpers/storage/volume"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/volumes"
	"skiff/internal/migrate/intake"
	"skiff/internal/migrate/objects"
	"skiff/internal/printable"
)

// volume is a claim whose data is copied.
type volume struct {
	// claim is created here, with a volume in the directory parent.
	claim  *corev1.PersistentVolumeClaim
	parent string
	// uid is that of the claim in the source, and node is where a pod has it mounted, if one has.
	uid  types.UID
	node string
	// retained is true if the source's volume outlives its claim.
	retained bool
	reader   *corev1.Pod
	// bytes is what the reader has measured.
	bytes int64
}

func (v *volume) key() string { return v.claim.Namespace + "/" + v.claim.Name }

// isExclusive reports whether its reader has to wait until the application has stopped.
func (v *volume) isExclusive() bool {
	return slices.Contains(v.claim.Spec.AccessModes, corev1.ReadWriteOncePod)
}

func (p *planner) takeClaims() {
	all := map[string]*corev1.PersistentVolume{}
	for _, v := range objects.All[corev1.PersistentVolume](p.source, "", "persistentvolumes") {
		all[v.Name] = v
	}
	for _, o := range slices.Clone(p.items) {
		if o.is("statefulsets.apps") {
			for _, template := range elements(o.now.Object, "spec", "volumeClaimTemplates") {
				class, _ := fields(template, "spec")["storageClassName"].(string)
				p.needClass(class)
			}
		}
		claim := &corev1.PersistentVolumeClaim{}
		if !o.is(kindClaims) || runtime.DefaultUnstructuredConverter.FromUnstructured(o.was.Object, claim) != nil {
			continue
		}
		switch pv := all[claim.Spec.VolumeName]; {
		case pv == nil && claim.Status.Phase == corev1.ClaimBound:
			p.Report.Add(intake.Blocks, "the source does not show the volume of PVC %s/%s", o.Namespace, o.Name)
		case pv == nil:
			drop(fields(o.now.Object, "spec"), "volumeName")
			p.needClass(storagehelpers.GetPersistentVolumeClaimClass(claim))
			p.Report.Add(intake.Volumes, "%s/%s: has no volume in the source, and comes empty", o.Namespace, o.Name)
		case pv.Spec.NFS != nil:
			p.takeShare(o, pv)
		case ptr.Deref(claim.Spec.VolumeMode, "") == corev1.PersistentVolumeBlock:
			p.Report.Add(intake.Blocks, "PVC %s/%s is a block device, which cannot be copied: create it here yourself, and pass --keep-existing", o.Namespace, o.Name)
		default:
			p.takeData(o, claim, pv)
		}
	}
}

// takeShare brings a volume that is not in the source's boxes. Deleting it here never deletes its data.
func (p *planner) takeShare(o *item, pv *corev1.PersistentVolume) {
	share := &corev1.PersistentVolume{Name: pv.Name, Labels: pv.Labels, UID: pv.UID, Spec: pv.Spec}
	share.Spec.PersistentVolumeSource = corev1.PersistentVolumeSource{NFS: pv.Spec.NFS}
	share.Spec.ClaimRef, share.Spec.NodeAffinity = &corev1.ObjectReference{Namespace: o.Namespace, Name: o.Name}, nil
	share.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
	p.items = append(p.items, itemOf(share, "v1", "PersistentVolume", "persistentvolumes"))
	p.Report.Add(intake.Volumes, "%s/%s: stays on its NFS server, which must allow the nodes here", o.Namespace, o.Name)
	p.Report.Add(intake.Access, "PVC %s/%s mounts %s:%s", o.Namespace, o.Name, pv.Spec.NFS.Server, pv.Spec.NFS.Path)
	if pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimDelete {
		p.Report.Add(intake.Changes, "Deleting PVC %s/%s in the source would delete the data that is used here: give its volume %s the reclaim policy Retain there", o.Namespace, o.Name, pv.Name)
	}
}

func (p *planner) takeData(o *item, was *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) {
	class := storagehelpers.GetPersistentVolumeClaimClass(was)
	if p.needClass(class); !p.classes.Fillable(class) {
		if p.classes.Local() == "" {
			p.Report.Add(intake.Blocks, "this cluster has no storage class for local volumes: create one")
		}
		p.Report.Add(intake.Changes, "PVC %s/%s gets the class %s in place of %q, and a new volume: change that in its manifest or chart", o.Namespace, o.Name, p.classes.Local(), class)
		class = p.classes.Local()
	}
	v := &volume{
		claim: &corev1.PersistentVolumeClaim{
			Namespace: o.Namespace, Name: o.Name, Labels: was.Labels, Annotations: o.now.GetAnnotations(),
			Spec: corev1.PersistentVolumeClaimSpec{AccessModes: was.Spec.AccessModes, Resources: was.Spec.Resources, StorageClassName: &class},
		},
		parent: p.Box.Parent(p.classes, class), uid: was.UID, retained: pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain,
	}
	o.now = itemOf(v.claim, "v1", "PersistentVolumeClaim", kindClaims).now
	for _, pod := range p.pods {
		if _, uses := maps.Collect(volumes.Claims(pod))[o.Name]; uses && pod.Namespace == o.Namespace && pod.Labels[readerLabel] == "" {
			if p.Record.Users == nil {
				p.Record.Users = map[string]User{}
			}
			if p.Record.Users[v.key()] = userOf(pod, o.Name); pod.Status.Phase == corev1.PodRunning {
				v.node = pod.Spec.NodeName
			}
		}
	}
	if existing, ok := p.here[o.Ref]; ok && !intake.IsIncomplete(existing.Unstructured()) {
		p.Report.Add(intake.Volumes, "%s: has been copied", v.key())
		return
	}
	p.volumes = append(p.volumes, v)
}

// needClass creates a missing class, for local volumes. The class of a claim or a StatefulSet cannot be changed, so
// under another name, the next upgrade of its chart would fail.
func (p *planner) needClass(name string) {
	local := p.classes[p.classes.Local()]
	if name == "" || p.classes[name] != nil || local == nil {
		return
	}
	p.classes[name] = &storagev1.StorageClass{
		Name: name, UID: types.UID("class-" + name),
		Provisioner: local.Provisioner, Parameters: local.Parameters, VolumeBindingMode: local.VolumeBindingMode, AllowVolumeExpansion: local.AllowVolumeExpansion,
	}
	p.items = append(p.items, itemOf(p.classes[name], "storage.k8s.io/v1", "StorageClass", "storageclasses"))
	p.Report.Add(intake.Changes, "Storage class %s is created for local volumes, which have no replicas, whatever it stands for in the source", name)
}

// checkVolumes tries the readers in dry runs, and compares the sizes that the source's nodes know with the space here.
func (p *planner) checkVolumes(ctx context.Context) {
	sizes, asked, needs := map[string]int64{}, map[string]bool{"": true}, map[string]int64{}
	for _, v := range p.volumes {
		if !asked[v.node] {
			asked[v.node] = true
			p.addSizes(ctx, v.node, sizes)
		}
		if _, err := p.createReader(ctx, v, dryRun()); err != nil {
			p.Report.Add(intake.Blocks, "%v", err)
		}
		size := "asks for " + v.claim.Spec.Resources.Requests.Storage().String() + ", and is measured before anything is stopped"
		// Many drivers report the whole disk that a directory is on.
		if used, known := sizes[v.key()]; known && used <= v.claim.Spec.Resources.Requests.Storage().Value() {
			size, needs[v.parent] = "at most "+printable.Bytes(used), needs[v.parent]+used
		}
		room, _ := intake.Room(v.parent) // CheckRoom reports the error
		p.Report.Add(intake.Volumes, "%s: %s; to %s, which has room for %s", v.key(), size, v.parent, printable.Bytes(room))
	}
	if err := intake.CheckRoom(needs); err != nil {
		p.Report.Add(intake.Changes, "It may not fit: %v", err)
	}
}

func (p *planner) addSizes(ctx context.Context, node string, sizes map[string]int64) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	var summary struct {
		Pods []struct {
			Volume []struct {
				UsedBytes *int64
				PVCRef    *struct{ Namespace, Name string }
			}
		}
	}
	answer, err := p.Source.CoreV1().RESTClient().Get().Resource("nodes").Name(node).SubResource("proxy").Suffix("stats/summary").DoRaw(ctx)
	if err != nil || json.Unmarshal(answer, &summary) != nil {
		return // the readers will tell
	}
	for _, pod := range summary.Pods {
		for _, v := range pod.Volume {
			if v.PVCRef != nil && v.UsedBytes != nil {
				sizes[v.PVCRef.Namespace+"/"+v.PVCRef.Name] = *v.UsedBytes
			}
		}
	}
}
