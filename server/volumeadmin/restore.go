package volumeadmin

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"

	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
	"skiff/server/backup"
	"skiff/server/backup/volumerepo"
)

// backups returns those of a claim, including those of its earlier volumes. With "", it returns all.
func (p *planner) backups(ctx context.Context, key string) (volumerepo.Catalog, error) {
	if key == "" {
		return p.Repositories.Find(ctx, volumerepo.Query{Prefix: volumerepo.Volumes})
	}
	name, err := parseClaim(key)
	if err != nil {
		return volumerepo.Catalog{}, err
	}
	c, err := p.Repositories.Find(ctx, volumerepo.Query{Prefix: volumerepo.Volumes + volumedata.DirectoryName(name.Namespace, name.Name, "")})
	c.Backups = slices.DeleteFunc(c.Backups, func(b volumedata.Saved) bool { return b.Claim != name.Name })
	return c, err
}

// choose returns the backup that an order means for a claim.
func (p *planner) choose(ctx context.Context, v *subject) (none volumedata.Saved, err error) {
	c, err := p.backups(ctx, v.name.String())
	if err != nil {
		return none, err
	}
	list := slices.DeleteFunc(slices.Clone(c.Backups), func(b volumedata.Saved) bool {
		return !strings.HasPrefix(b.ID.String(), p.Backup) || !p.At.IsZero() && b.Time.Truncate(time.Second).After(p.At)
	})
	see := fmt.Sprintf("`skiff volume backups %s` lists them", v.name)
	switch {
	case len(c.Backups) == 0 && len(c.Unread) > 0:
		return none, refuse("no backup of PVC %s was found, but some cannot be read: %s", v.name, oneLine(c.Unread[0]))
	case len(c.Backups) == 0:
		return none, refuse("PVC %s has no backups where backup-to leads; `skiff volume backups` lists those of all", v.name)
	case len(list) == 0 || p.Backup != "" && len(list) > 1:
		return none, refuse("%d of the backups of PVC %s fit; %s", len(list), v.name, see)
	}
	last, known := list[len(list)-1], v.status.Backup.Latest
	switch {
	case p.Backup != "" || !p.At.IsZero():
	case known.Time.After(last.Time) && known.Claim == v.name.Name:
		return none, refuse("the latest backup of PVC %s, in %s, is missing or cannot be read: choose an older one with --backup; %s", v.name, known.Target, see)
	case hasOtherVolumes(list, last) && !v.vouchesFor(last):
		return none, refuse("PVC %s has had several volumes, and the last one may have been empty: choose a backup with --at or --backup; %s", v.name, see)
	}
	return last, nil
}

func hasOtherVolumes(list []volumedata.Saved, than volumedata.Saved) bool {
	return slices.ContainsFunc(list, func(b volumedata.Saved) bool { return b.Volume != than.Volume })
}

// vouchesFor reports whether a backup is of the claim's volume, from after somebody has chosen that, or restored it from another.
func (v *subject) vouchesFor(b volumedata.Saved) bool {
	if v.pv == nil || v.pv.Name != b.Volume {
		return false
	}
	if last := v.status.Last; last.Kind == volumedata.Restore && last.From.Volume != b.Volume {
		return last.Error == "" && b.Time.After(last.Ended)
	}
	return volumeapi.IsChosen(v.pv)
}

func (p *planner) planRestore(ctx context.Context, v *subject) error {
	from, err := p.choose(ctx, v)
	if err != nil {
		return err
	}
	near, _ := p.state(ctx, v)
	if p.As != "" {
		other, err := p.load(ctx, p.As)
		if err != nil {
			return err
		}
		if other.pv != nil {
			return refuse("PVC %s exists, so nothing was changed: --as is for a new one", p.As)
		}
		if _, err := p.Client.CoreV1().Namespaces().Get(ctx, other.name.Namespace, metav1.GetOptions{}); err != nil && other.name.Namespace != v.name.Namespace {
			return err
		}
		*v = *other
	}
	return p.placeRestore(ctx, v, from, near)
}

// placeRestore decides on the transfer that restores a backup. near is the node to prefer, or "".
func (p *planner) placeRestore(ctx context.Context, v *subject, from volumedata.Saved, near string) error {
	to := volumedata.Place{Node: cmp.Or(p.Node, near), Area: volumedata.Restores, Parent: p.Dir}
	candidates := volumedata.Rank(v.name.Namespace, p.nodes, v.pods)
	if at, _ := backup.OnNode(from.Target); slices.Contains(candidates, at.Node) { // last, or one disk would have the data and its backups
		candidates = append(slices.DeleteFunc(candidates, func(n string) bool { return n == at.Node }), at.Node)
	}
	for _, other := range volumedata.Companions(cmp.Or(v.pv, &corev1.PersistentVolume{}), v.pods, slices.Collect(maps.Values(p.volumes))) {
		candidates = slices.Insert(candidates, 0, p.nodeOf(other))
	}
	for i := 0; to.Node == "" && i < len(candidates); i++ {
		if candidates[i] != v.node && p.answers(ctx, candidates[i]) { // one that has just failed still counts as ready
			to.Node = candidates[i]
		}
	}
	if to.Node == "" {
		return refuse("no node answers and can run the pods of PVC %s: %s", v.name, v.wayToMove("name one with --node, and change their node selector"))
	}
	if to.Node != v.node {
		to.Parent = p.directory(ctx, from.Class)
	}
	if v.pv != nil {
		to.Name = volumedata.NameOf(v.pv)
	}
	v.transfer.Kind, v.transfer.To, v.transfer.From = volumedata.Restore, to, from
	return nil
}

// wayToMove returns the usual advice, unless the pods are those of a Compose application, whose node follows from its folder.
func (v *subject) wayToMove(usual string) string {
	inFolder := func(pod corev1.Pod) bool { return pod.Annotations[volumeapi.AnnotationFolder] != "" }
	if slices.ContainsFunc(v.pods, inFolder) || v.pv != nil && volumeapi.FolderOf(v.pv) != "" {
		return "to move this Compose application, restore each of its PVCs with --node SERVER --force, and then run `skiff manifest apply NAME` on that server"
	}
	return usual
}

func (p *planner) answers(ctx context.Context, node string) bool {
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()
	_, err := p.Repositories.Nodes.Report(ctx, node, volumedata.Place{})
	return err == nil
}

// createVolume gives a claim that has no volume, or does not exist, one that waits for its data. v.claim may also be one
// that is still to be created. The claim names the volume before that exists, so that it gets no empty one meanwhile.
func (p *planner) createVolume(ctx context.Context, v *subject) (Ticket, error) {
	t, name := v.transfer, "pvc-"+string(uuid.NewUUID())
	if waiting, err := p.ensureNamespace(ctx, v.name.Namespace); waiting != "" || err != nil {
		return Ticket{}, cmp.Or(err, refuse("wait for %s", waiting))
	}
	claim := cmp.Or(v.claim, &corev1.PersistentVolumeClaim{Namespace: v.name.Namespace, Name: v.name.Name, Spec: corev1.PersistentVolumeClaimSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{t.From.AccessMode}, StorageClassName: &t.From.Class,
		Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity(t.From.Capacity, resource.BinarySI)}},
	}})
	if requests := claim.Spec.Resources.Requests; claim.UID == "" && requests.Storage().Value() < t.From.Capacity { // it has grown since the archive
		requests[corev1.ResourceStorage] = *resource.NewQuantity(t.From.Capacity, resource.BinarySI)
	}
	claim.Spec.VolumeName, t.Empty, t.To.Name = name, true, volumedata.DirectoryName(claim.Namespace, claim.Name, name)
	created, err := p.Nodes.Ensure(ctx, t.To.Node, volumeapi.Request{
		Parent: t.To.Parent, Name: t.To.Name, Size: claim.Spec.Resources.Requests.Storage().Value(), Record: volumeapi.RecordOf(claim, nil),
	})
	if err != nil || created.Copying {
		return Ticket{}, cmp.Or(err, refuse("node %s is measuring its trash: try again", t.To.Node))
	}
	ctx, api := context.WithoutCancel(ctx), p.Client.CoreV1().PersistentVolumeClaims(claim.Namespace)
	if claim.UID == "" {
		claim, err = api.Create(ctx, claim, metav1.CreateOptions{})
	} else {
		claim, err = api.Update(ctx, claim, metav1.UpdateOptions{})
	}
	if err != nil {
		return Ticket{}, cmp.Or(err, p.Nodes.Delete(ctx, t.To.Node, volumeapi.Deletion{Path: created.Path, OnlyEmpty: true}))
	}
	pv := volumeapi.NewVolume(name, claim, p.node(t.To.Node), created.Path)
	if t.From.Retained {
		pv.Spec.PersistentVolumeReclaimPolicy = corev1.PersistentVolumeReclaimRetain
	}
	volumedata.SetStatus(pv, volumedata.Status{Transfer: t})
	_, err = p.Client.CoreV1().PersistentVolumes().Create(ctx, pv, metav1.CreateOptions{})
	return Ticket{Claim: v.name.String(), Volume: name, Transfer: t.ID}, err
}
