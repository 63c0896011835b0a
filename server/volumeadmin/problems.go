package volumeadmin

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/protocol/volumeapi"
	"skiff/internal/protocol/volumedata"
)

// displaced returns a problem for each claim that exists, while a volume that it had before is in the trash or
// released. Manifests, charts and StatefulSets create a deleted claim again, and the application then runs without its data.
func (o objects) displaced(volumes []Volume) (list []volumeapi.Problem) {
	reported := map[string]bool{}
	volumes = slices.Clone(volumes)
	slices.SortFunc(volumes, lastUsedFirst)
	for _, v := range volumes {
		key := v.ClaimKey()
		c, where := o.claims[key], map[State]string{Deleted: "in the trash", State(corev1.VolumeReleased): "released"}[v.State]
		if c == nil || where == "" || c.DeletionTimestamp != nil || volumeapi.IsEphemeral(c) || reported[key] || len(list) == maxProblems {
			continue
		}
		switch present := o.after[c.Spec.VolumeName]; {
		case c.Spec.VolumeName == v.Name && v.State == Deleted && present != nil && !volumeapi.IsReclaimed(present):
			continue // another node's trash has it, which is VolumeOnTwoNodes
		case c.Spec.VolumeName != v.Name && present != nil && volumedata.StatusOf(present).Elsewhere != "":
			continue // this is what a move has left behind, and VolumeOnTwoNodes offers what came after it
		case c.Spec.VolumeName == v.Name:
			list = append(list, volumeapi.Problem{Name: "VolumeDisplaced", Claim: key, What: fmt.Sprintf("PVC %s is waiting for its volume, which is %s", key, where), Do: "skiff volume undelete " + v.Name})
		case present != nil && !volumeapi.IsChosen(present) && !isRestoredFrom(present, v.Name):
			which, name := "that one", key
			if slices.ContainsFunc(volumes, func(w Volume) bool { return w.ClaimKey() == key && w.State == Deleted && w.Name != v.Name }) {
				which = "the last one (`skiff volume list --deleted` shows others)"
				// Naming a volume skips undelete's checks of what a node claims. The one with the present data gains nothing by that.
				if v.Node == volumeapi.HostnameOf(present) {
					name = v.Name
				}
			}
			list = append(list, volumeapi.Problem{
				Name: "VolumeDisplaced", Claim: key, What: fmt.Sprintf("PVC %s has a new volume, while node %s has an earlier one that is %s", key, v.Node, where),
				Do: fmt.Sprintf("to get %s back: skiff volume undelete %s --replace; to continue without it: skiff kubectl annotate pv %s %s=true",
					which, name, present.Name, volumeapi.AnnotationChosen),
			})
		default:
			continue
		}
		reported[key] = true
	}
	return list
}

// lastUsedFirst orders the volumes of each claim: those outside of the trash, and then the most recently deleted one.
// What a restore or a move has left in the trash is older than the volume that was in use afterwards.
func lastUsedFirst(a, b Volume) int {
	never := time.Unix(1<<40, 0)
	return cmp.Or(cmp.Compare(a.ClaimKey(), b.ClaimKey()), cmp.Or(b.Deleted, never).Compare(cmp.Or(a.Deleted, never)), cmp.Compare(a.Name, b.Name))
}

// isRestoredFrom reports whether somebody has asked for a backup of another volume as the data of this one.
func isRestoredFrom(pv *corev1.PersistentVolume, other string) bool {
	s := volumedata.StatusOf(pv)
	return slices.ContainsFunc([]volumedata.Transfer{s.Transfer, s.Last}, func(t volumedata.Transfer) bool {
		return t.Kind == volumedata.Restore && t.From.Volume == other && t.From.Target != "" && t.Error == ""
	})
}

// unfinished returns a problem for each undelete that was interrupted before it had created the claim.
func (o objects) unfinished(volumes []Volume) (list []volumeapi.Problem) {
	for _, v := range volumes {
		if v.Chosen && v.State == State(corev1.VolumeAvailable) && o.claims[v.ClaimKey()] == nil {
			list = append(list, volumeapi.Problem{
				Name: "UndeleteUnfinished", Node: v.Node, What: fmt.Sprintf("the undelete of volume %s is not finished: whoever creates PVC %s gets its data", v.Name, v.ClaimKey()),
				Do: "run `skiff volume undelete " + v.Name + "` again, with --as for another PVC",
			})
		}
	}
	return list
}

// withoutCopies removes the further directories of volumes that a node has on several disks, and returns a problem for each.
// Pods get the one that the PersistentVolume names, or else the first, and the others go out of date.
func (o objects) withoutCopies(a *answer) (list []volumeapi.Problem) {
	var used []volumeapi.Volume
	index := map[string]int{}
	for _, v := range a.Volumes {
		pv := o.after[v.Name]
		i, seen := index[v.Name]
		switch {
		case pv == nil || !v.Deleted.IsZero():
			used = append(used, v)
		case !seen:
			index[v.Name], used = len(used), append(used, v)
		default:
			if v.Path == volumeapi.PathOf(pv) {
				used[i], v = v, used[i]
			}
			list = append(list, volumeapi.Problem{
				Name: "VolumeCopyUnused", What: fmt.Sprintf("pods use %s, not its copy %s", used[i].Path, v.Path),
				Do: "put old_ before the copy's name; to move the volume to that disk, use `skiff volume move --dir`",
			})
		}
	}
	a.Volumes = used
	return list
}

// stranded returns the problem of a volume whose node has left the cluster, if another node has its directory.
func stranded(v Volume, answers []answer) []volumeapi.Problem {
	for _, a := range answers {
		if slices.ContainsFunc(a.Volumes, func(s volumeapi.Volume) bool { return s.Name == v.Name && s.Deleted.IsZero() }) {
			return []volumeapi.Problem{{
				Name: "VolumeUnreachable", Claim: v.ClaimKey(), What: fmt.Sprintf("PVC %s needs node %s, which has left the cluster, but node %s has its directory", v.ClaimKey(), v.Node, a.node.Name),
				Do: fmt.Sprintf("delete the PVC and PersistentVolume %[1]s, which leaves that directory alone, and run: skiff volume undelete %[1]s", v.Name),
			}}
		}
	}
	return nil
}

// unmatched returns the problems of volumes that only the cluster has, or only a node.
func (o objects) unmatched(volumes []Volume) (list []volumeapi.Problem) {
	var orphans []Volume
	for _, v := range volumes {
		switch {
		case v.State == Orphaned:
			orphans = append(orphans, v)
		case v.State == Missing && v.Data.Transfer.ID == "":
			list = append(list, volumeapi.Problem{
				Name: "VolumeMissing", Claim: v.ClaimKey(), Node: v.Node, What: fmt.Sprintf("node %s cannot find the data of PVC %s, which was created in %s", v.Node, v.ClaimKey(), v.Path),
				Do: "mount its disk, add its parent directory to the node's volume-dir, or move it into one; if you have moved the data directory, keep the old one until then. Only " + wayBack(v.ClaimKey(), v.Data, o.reachable),
			})
		}
	}
	if len(orphans) == 0 {
		return list
	}
	what := fmt.Sprintf("node %s has data of PVC %s that is unknown to the cluster", orphans[0].Node, oneLine(orphans[0].ClaimKey()))
	if len(orphans) > 1 {
		what += fmt.Sprintf(", and %d more volumes are orphaned", len(orphans)-1)
	}
	return append(list, volumeapi.Problem{Name: "VolumeOrphaned", What: what, Do: "see `skiff volume list`; `skiff volume undelete --all-orphaned` takes the volumes over, and `skiff volume delete VOLUME` moves one to the trash"})
}

// oneLine bounds a text from a node.
func oneLine(text string) string {
	line, _, _ := strings.Cut(text[:min(len(text), 600)], "\n")
	return line
}
