// Package nodevolumelimits provides the plugin that respects how many volumes of a CSI driver a node can
// have, and keeps pods away from nodes without the driver if the driver asks for that.
package nodevolumelimits

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/labels"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagelisters "k8s.io/client-go/listers/storage/v1"
	"k8s.io/component-helpers/storage/volume"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/volumes"
	"skiff/scheduler/framework"
)

const reason = "node(s) exceed max volume count"

// Plugin is the NodeVolumeLimits plugin.
type Plugin struct {
	csi     *framework.CSI
	claims  corelisters.PersistentVolumeClaimLister
	volumes corelisters.PersistentVolumeLister
	classes storagelisters.StorageClassLister
}

// New returns the plugin.
func New(f informers.Factory, csi *framework.CSI) *Plugin {
	return &Plugin{csi, f.PersistentVolumeClaims().Lister(), f.PersistentVolumes().Lister(), f.StorageClasses().Lister()}
}

// Name implements framework.Plugin.
func (*Plugin) Name() string { return "NodeVolumeLimits" }

const stateKey = "NodeVolumeLimits"

// attachable contains the drivers of volumes, by the volumes' handles. Volumes that do not exist yet
// have the key of their claim as their handle.
type attachable map[handle]string

type handle struct{ driver, id string }

// PreFilter implements framework.PreFilterPlugin.
func (p *Plugin) PreFilter(ctx context.Context, cycle *framework.CycleState, pod *framework.PodInfo, _ *framework.Snapshot) (map[string]bool, *framework.Status) {
	wanted := attachable{}
	if err := p.collect(pod.Pod, wanted); err != nil {
		return nil, framework.AsStatus(err)
	}
	if len(wanted) == 0 {
		return nil, framework.NewStatus(framework.Skip)
	}
	if err := p.csi.Start(ctx); err != nil {
		return nil, framework.AsStatus(err)
	}
	cycle.Write(stateKey, wanted)
	return nil, nil
}

// collect adds the pod's CSI volumes. It ignores missing objects, because VolumeBinding rejects pods
// that need them.
func (p *Plugin) collect(pod *corev1.Pod, into attachable) error {
	for name := range volumes.Claims(pod) {
		claim, err := p.claims.PersistentVolumeClaims(pod.Namespace).Get(name)
		if apierrors.IsNotFound(err) {
			continue
		}
		if err != nil {
			return err
		}
		v, err := p.volumes.Get(claim.Spec.VolumeName)
		switch {
		case err == nil && v.Spec.CSI != nil:
			into[handle{v.Spec.CSI.Driver, v.Spec.CSI.VolumeHandle}] = v.Spec.CSI.Driver
		case apierrors.IsNotFound(err):
			class, err := p.classes.Get(volume.GetPersistentVolumeClaimClass(claim))
			if err == nil && framework.MayBeCSI(class.Provisioner) {
				into[handle{class.Provisioner, claim.Namespace + "/" + claim.Name}] = class.Provisioner
			}
		case err != nil:
			return err
		}
	}
	return nil
}

// Filter implements framework.FilterPlugin.
func (p *Plugin) Filter(_ context.Context, cycle *framework.CycleState, _ *framework.PodInfo, node *framework.NodeInfo) *framework.Status {
	csi, err := p.csi.Nodes.Get(node.Node.Name)
	if err != nil && !apierrors.IsNotFound(err) {
		return framework.AsStatus(err)
	}
	wanted := framework.Read[attachable](cycle, stateKey)
	limited, limits := map[string]bool{}, map[string]int{}
	for _, driver := range wanted {
		limit, installed := limitOf(csi, driver)
		if !installed && p.mustBeInstalled(driver) {
			return framework.NewStatus(framework.Unschedulable, driver+" CSI driver is not installed on the node")
		}
		if limit != nil {
			limited[driver], limits[driver] = true, int(*limit)
		}
	}
	if len(limits) == 0 {
		return nil
	}
	attached := attachable{}
	for _, other := range node.Pods {
		if err := p.collect(other.Pod, attached); err != nil {
			return framework.AsStatus(err)
		}
	}
	if err := p.collectAttached(node.Node.Name, attached); err != nil {
		return framework.AsStatus(err)
	}
	for _, driver := range attached {
		limits[driver]-- // the others do not matter
	}
	for h, driver := range wanted {
		if _, ok := attached[h]; ok || !limited[driver] {
			continue
		}
		if limits[driver]--; limits[driver] < 0 {
			return framework.NewStatus(framework.Unschedulable, reason)
		}
	}
	return nil
}

// limitOf returns how many volumes of the driver the node can have, nil for any number.
func limitOf(node *storagev1.CSINode, driver string) (limit *int32, installed bool) {
	if node == nil {
		return nil, false
	}
	for _, d := range node.Spec.Drivers {
		if d.Name == driver {
			if d.Allocatable == nil {
				return nil, true
			}
			return d.Allocatable.Count, true
		}
	}
	return nil, false
}

func (p *Plugin) mustBeInstalled(driver string) bool {
	d, err := p.csi.Drivers.Get(driver)
	return err == nil && ptr.Deref(d.Spec.PreventPodSchedulingIfMissing, false)
}

// collectAttached adds volumes that are still attached to the node, although no pod uses them.
func (p *Plugin) collectAttached(node string, into attachable) error {
	all, err := p.csi.Attachments.List(labels.Everything())
	if err != nil {
		return err
	}
	for _, a := range all {
		if a.Spec.NodeName != node || a.Spec.Source.PersistentVolumeName == nil {
			continue
		}
		if v, err := p.volumes.Get(*a.Spec.Source.PersistentVolumeName); err == nil && v.Spec.CSI != nil {
			into[handle{a.Spec.Attacher, v.Spec.CSI.VolumeHandle}] = a.Spec.Attacher
		}
	}
	return nil
}

// IsSchedulableAfter implements framework.QueueingHintPlugin.
func (*Plugin) IsSchedulableAfter(pod *framework.PodInfo, ev framework.ClusterEvent) bool {
	switch {
	case ev.Action&framework.ClaimChanged != 0:
		return ev.Old == nil && framework.UsesClaim(pod.Pod, ev)
	case ev.Action&framework.PodDeleted != 0:
		gone, ok := ev.Old.(*corev1.Pod)
		return ok && framework.HasClaims(gone)
	}
	return ev.Action&(framework.CSIChanged|framework.NodeAdded) != 0
}
