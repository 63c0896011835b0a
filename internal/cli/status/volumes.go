package status

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/agent/kubelet/localvolume"
	"skiff/internal/kube/volumes"
	"skiff/internal/printable"
	"skiff/internal/protocol/volumeapi"
	"skiff/server/volumeadmin"
)

// localVolumes reports what is wrong with the volumes on the nodes' disks, and adds up their trash.
func localVolumes(ctx context.Context, o *Options, r *Report) (list []Problem) {
	var report volumeadmin.Report
	if err := get(ctx, o.Client, volumeadmin.Path, &report); apierrors.IsNotFound(err) {
		return nil // an earlier version still runs
	} else if err != nil {
		return unknown("volumes", err)
	}
	for _, p := range report.Problems {
		list = append(list, Problem(p))
	}
	r.Cluster.Backups = report.Backups
	unasked := map[string]bool{}
	for _, v := range report.Volumes {
		switch _, silent := report.Unasked[v.Node]; {
		case v.State == volumeadmin.Deleted:
			r.Cluster.TrashedVolumes++
			r.Cluster.TrashBytes += v.Bytes
		case silent:
			unasked[v.Node] = true
		}
	}
	if len(unasked) > 0 {
		list = append(list, Problem{"the volumes on " + strings.Join(slices.Sorted(maps.Keys(unasked)), ", ") + " cannot be checked", "skiff volume list"})
	}
	return list
}

// ownTrash names the size of an agent's trash if its node is short of disk space.
func ownTrash(n *corev1.Node, dataDir string) []Problem {
	pressed := slices.ContainsFunc(n.Status.Conditions, func(c corev1.NodeCondition) bool {
		return c.Type == corev1.NodeDiskPressure && c.Status == corev1.ConditionTrue
	})
	stored, _ := localvolume.Stored(dataDir) // the box's checks report missing disks
	var bytes int64
	for _, v := range stored {
		bytes += v.Bytes
	}
	if !pressed || bytes == 0 {
		return nil
	}
	return []Problem{{"the volume trash uses " + printable.Bytes(bytes) + " on this box", "on a server: " + localvolume.MakeRoom}}
}

// claims reports the claims that have been deleted, and only exist until their pods end. The application
// works until then, which can be months later.
func claims(ctx context.Context, o *Options, _ *Report) (list []Problem) {
	api := o.Client.CoreV1()
	all, err := api.PersistentVolumeClaims("").List(ctx, metav1.ListOptions{ResourceVersion: "0"})
	if err != nil {
		return unknown("claims", err)
	}
	pods := map[string][]corev1.Pod{}
	for i := range all.Items {
		c := &all.Items[i]
		if c.DeletionTimestamp == nil || c.Spec.VolumeName == "" || volumeapi.IsEphemeral(c) {
			continue
		}
		if _, ok := pods[c.Namespace]; !ok {
			found, err := api.Pods(c.Namespace).List(ctx, metav1.ListOptions{ResourceVersion: "0"})
			if err != nil {
				return append(list, unknown("pods", err)...)
			}
			pods[c.Namespace] = found.Items
		}
		user := slices.IndexFunc(pods[c.Namespace], func(p corev1.Pod) bool {
			return p.DeletionTimestamp == nil && p.Spec.NodeName != "" && volumes.Uses(&p, c)
		})
		if user < 0 {
			continue
		}
		pv, err := api.PersistentVolumes().Get(ctx, c.Spec.VolumeName, metav1.GetOptions{ResourceVersion: "0"})
		if err != nil {
			pv = &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: c.Spec.VolumeName}} // the warning matters more
		}
		list = append(list, Problem{
			fmt.Sprintf("PVC %s/%s has been deleted, and is Terminating: it loses its volume as soon as pod %s ends", c.Namespace, c.Name, pods[c.Namespace][user].Name),
			howToKeep(c, pv),
		})
	}
	return list
}

// howToKeep says how the data of a deleted claim gets a new one.
func howToKeep(c *corev1.PersistentVolumeClaim, pv *corev1.PersistentVolume) string {
	first := fmt.Sprintf(`to keep the data: skiff kubectl patch pv %s -p '{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}'`, pv.Name)
	if pv.Spec.PersistentVolumeReclaimPolicy == corev1.PersistentVolumeReclaimRetain {
		first = "the data is kept (Retain)"
	}
	if volumeapi.IsLocal(pv) {
		return fmt.Sprintf("%s; when the pod has ended: skiff volume undelete %s --replace", first, pv.Name)
	}
	return fmt.Sprintf("%s; when the pod has ended, remove the volume's claimRef, and recreate PVC %s with volumeName %s", first, c.Name, pv.Name)
}
