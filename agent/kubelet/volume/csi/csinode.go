package csi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"

	csipb "github.com/container-storage-interface/spec/lib/go/csi"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/retry"

	"skiff/internal/kube/nodeutil"
)

const (
	// nodeIDAnnotation has a JSON object with the node's IDs by the names of the drivers.
	nodeIDAnnotation = "csi.volume.kubernetes.io/nodeid"
	// maxTopologyKeys limits the labels that a driver can add to the node.
	maxTopologyKeys = 20
)

// publishDriver asks a driver about this node, and writes the answer to the node's CSINode and Node.
func (p *Plugin) publishDriver(ctx context.Context, d *driver) error {
	info, err := call(ctx, d.node.NodeGetInfo, &csipb.NodeGetInfoRequest{})
	if err != nil {
		return fmt.Errorf("the driver does not know the node: %w", err)
	}
	if info.NodeId == "" {
		return errors.New("error adding CSI driver node info: driverNodeID must not be empty")
	}
	topology := info.GetAccessibleTopology().GetSegments()
	if len(topology) > maxTopologyKeys {
		return fmt.Errorf("the driver reports %d topology keys, the limit is %d", len(topology), maxTopologyKeys)
	}
	entry := storagev1.CSINodeDriver{Name: d.name, NodeID: info.NodeId, TopologyKeys: slices.Sorted(maps.Keys(topology))}
	if n := info.MaxVolumesPerNode; n > 0 {
		entry.Allocatable = &storagev1.VolumeNodeResources{Count: new(int32(min(n, math.MaxInt32)))}
	}
	if err := p.setEntry(ctx, entry); err != nil {
		return fmt.Errorf("error updating CSINode object with CSI driver node info: %w", err)
	}
	// The labels come second, because a node may only set those that are in its CSINode.
	if err := p.changeNode(ctx, d.name, info.NodeId, topology); err != nil {
		return fmt.Errorf("error updating Node object with CSI driver node info: %w", err)
	}
	return nil
}

// setEntry adds a driver to the node's CSINode, or updates it. Only the number of volumes of an entry can
// change, so a driver with other changes is removed first.
func (p *Plugin) setEntry(ctx context.Context, entry storagev1.CSINodeDriver) error {
	err := p.changeCSINode(ctx, func(drivers []storagev1.CSINodeDriver) []storagev1.CSINodeDriver {
		return slices.DeleteFunc(drivers, func(d storagev1.CSINodeDriver) bool {
			return d.Name == entry.Name && (d.NodeID != entry.NodeID || !slices.Equal(d.TopologyKeys, entry.TopologyKeys))
		})
	})
	if err != nil {
		return err
	}
	return p.changeCSINode(ctx, func(drivers []storagev1.CSINodeDriver) []storagev1.CSINodeDriver {
		i := slices.IndexFunc(drivers, func(d storagev1.CSINodeDriver) bool { return d.Name == entry.Name })
		if i < 0 {
			return append(drivers, entry)
		}
		drivers[i].Allocatable = entry.Allocatable
		return drivers
	})
}

// withdrawDriver removes a driver from the node's CSINode and Node. Labels stay, because volumes may be
// bound to them.
func (p *Plugin) withdrawDriver(ctx context.Context, name string) error {
	err := p.changeCSINode(ctx, func(drivers []storagev1.CSINodeDriver) []storagev1.CSINodeDriver {
		return slices.DeleteFunc(drivers, func(d storagev1.CSINodeDriver) bool { return d.Name == name })
	})
	return errors.Join(err, p.changeNode(ctx, name, "", nil))
}

// changeCSINode changes the list of drivers in the node's CSINode, which it creates if necessary.
func (p *Plugin) changeCSINode(ctx context.Context, change func([]storagev1.CSINodeDriver) []storagev1.CSINodeDriver) error {
	p.writing.Lock()
	defer p.writing.Unlock()
	client := p.cfg.Client.StorageV1().CSINodes()
	return retry.OnError(retry.DefaultBackoff, isRace, func() error {
		node, err := p.cfg.GetNode()
		if err != nil {
			return err
		}
		have, err := client.Get(ctx, p.cfg.NodeName, metav1.GetOptions{})
		if err == nil && !isOwnedBy(have, node) {
			// It belongs to an earlier node with the same name.
			if err := client.Delete(ctx, have.Name, metav1.DeleteOptions{Preconditions: metav1.NewUIDPreconditions(string(have.UID))}); err != nil {
				return err
			}
			err = apierrors.NewNotFound(storagev1.Resource("csinodes"), have.Name)
		}
		if apierrors.IsNotFound(err) {
			drivers := change([]storagev1.CSINodeDriver{})
			if len(drivers) == 0 {
				return nil
			}
			_, err := client.Create(ctx, &storagev1.CSINode{
				Name: p.cfg.NodeName, OwnerReferences: []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: node.Name, UID: node.UID}},
				Spec: storagev1.CSINodeSpec{Drivers: drivers},
			}, metav1.CreateOptions{})
			return err
		}
		if err != nil {
			return err
		}
		want := have.DeepCopy()
		if want.Spec.Drivers = change(want.Spec.Drivers); reflect.DeepEqual(want.Spec.Drivers, have.Spec.Drivers) {
			return nil
		}
		_, err = client.Update(ctx, want, metav1.UpdateOptions{})
		return err
	})
}

func isRace(err error) bool {
	return apierrors.IsConflict(err) || apierrors.IsAlreadyExists(err) || apierrors.IsNotFound(err)
}

func isOwnedBy(c *storagev1.CSINode, n *corev1.Node) bool {
	return slices.ContainsFunc(c.OwnerReferences, func(r metav1.OwnerReference) bool { return r.Kind == "Node" && r.UID == n.UID })
}

// changeNode sets the node's ID for a driver, or removes it if id is empty, and adds the labels of the
// topology.
func (p *Plugin) changeNode(ctx context.Context, driver, id string, topology map[string]string) error {
	p.writing.Lock()
	defer p.writing.Unlock()
	client := p.cfg.Client.CoreV1().Nodes()
	return retry.OnError(retry.DefaultBackoff, apierrors.IsConflict, func() error {
		node, err := client.Get(ctx, p.cfg.NodeName, metav1.GetOptions{})
		if err != nil {
			return err
		}
		labels, err := missingLabels(node, topology)
		if err != nil {
			return err
		}
		annotations := changedIDs(node, driver, id)
		if len(labels) > 0 {
			keys := sets.KeySet(labels).Insert(nodeutil.TopologyKeys(node)...)
			annotations[nodeutil.TopologyKeysAnnotation] = strings.Join(sets.List(keys), ",")
		}
		if len(annotations) == 0 {
			return nil
		}
		meta := map[string]any{"resourceVersion": node.ResourceVersion, "labels": labels, "annotations": annotations}
		patch, err := json.Marshal(map[string]any{"metadata": meta})
		if err != nil {
			return err
		}
		_, err = client.Patch(ctx, p.cfg.NodeName, types.MergePatchType, patch, metav1.PatchOptions{})
		return err
	})
}

// missingLabels returns the part of a topology that is not among the node's labels yet.
func missingLabels(node *corev1.Node, topology map[string]string) (map[string]string, error) {
	missing := map[string]string{}
	for k, v := range topology {
		switch have, ok := node.Labels[k]; {
		case !ok:
			missing[k] = v
		case have != v:
			return nil, fmt.Errorf("detected topology value collision: driver reported %q:%q but existing label is %q:%q", k, v, k, have)
		}
	}
	return missing, nil
}

// changedIDs returns a merge patch for the node's annotations, which is empty if the driver has the ID already.
func changedIDs(node *corev1.Node, driver, id string) map[string]any {
	var ids map[string]string
	if err := json.Unmarshal([]byte(node.Annotations[nodeIDAnnotation]), &ids); err != nil || ids == nil {
		ids = map[string]string{} // invalid content is replaced
	}
	if ids[driver] == id {
		return map[string]any{}
	}
	if ids[driver] = id; id == "" {
		delete(ids, driver)
	}
	if len(ids) == 0 {
		return map[string]any{nodeIDAnnotation: nil}
	}
	b, _ := json.Marshal(ids) // strings cannot fail
	return map[string]any{nodeIDAnnotation: string(b)}
}
