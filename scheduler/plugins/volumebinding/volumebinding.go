// Package volumebinding provides the plugin that makes claims and nodes fit together. A pod can only run
// where its volumes are available. For claims whose class waits for the first consumer, the plugin chooses
// an existing volume that is available on the pod's node, or selects that node for a new one. The pod is
// bound when its claims are.
package volumebinding

import (
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	corelisters "k8s.io/client-go/listers/core/v1"
	storagelisters "k8s.io/client-go/listers/storage/v1"
	"k8s.io/client-go/tools/cache"
	"k8s.io/component-helpers/storage/ephemeral"
	"k8s.io/component-helpers/storage/volume"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/volumes"
	"skiff/internal/protocol/volumedata"
	"skiff/scheduler/framework"
)

// Plugin is the VolumeBinding plugin.
type Plugin struct {
	client  kubernetes.Interface
	csi     *framework.CSI
	claims  corelisters.PersistentVolumeClaimLister
	volumes cache.Indexer
	classes storagelisters.StorageClassLister
	nodes   corelisters.NodeLister
	synced  []cache.DoneChecker

	reserved reservations
	waiters  waiters
}

// New returns the plugin, which binds volumes with client.
func New(client kubernetes.Interface, f informers.Factory, csi *framework.CSI) *Plugin {
	claims, vols, classes := f.PersistentVolumeClaims(), f.PersistentVolumes(), f.StorageClasses()
	_ = volumes.AddIndex(vols.Informer()) // fails only if the informer has stopped
	return &Plugin{
		client: client, csi: csi,
		claims: claims.Lister(), volumes: vols.Informer().GetIndexer(), classes: classes.Lister(), nodes: f.Nodes().Lister(),
		synced: []cache.DoneChecker{claims.Informer().HasSyncedChecker(), vols.Informer().HasSyncedChecker(), classes.Informer().HasSyncedChecker()},
	}
}

// Name implements framework.Plugin.
func (*Plugin) Name() string { return "VolumeBinding" }

// Caches implements framework.InformedPlugin.
func (p *Plugin) Caches() []cache.DoneChecker { return p.synced }

const stateKey = "VolumeBinding"

// state is what the plugin knows about a pod's claims in a cycle.
type state struct {
	bound []boundVolume
	// missing means that a bound claim's volume does not exist.
	missing bool
	// delayed contains the claims that are bound when the pod has a node, smaller ones first.
	delayed []delayedClaim
	// plans contains what to do with the delayed claims on each feasible node.
	plans map[string]*plan
	// reserved is the plan for the chosen node.
	reserved *plan
	// changed receives a value after changes of the claims and volumes in reserved.
	changed chan struct{}
}

// PreFilter implements framework.PreFilterPlugin.
func (p *Plugin) PreFilter(ctx context.Context, cycle *framework.CycleState, pod *framework.PodInfo, snapshot *framework.Snapshot) (map[string]bool, *framework.Status) {
	if !framework.HasClaims(pod.Pod) {
		return nil, framework.NewStatus(framework.Skip)
	}
	s := &state{plans: map[string]*plan{}}
	immediate := false
	for name, own := range volumes.Claims(pod.Pod) {
		claim, err := p.usableClaim(pod.Pod, name, own)
		if err != nil {
			return nil, framework.NewStatus(framework.UnschedulableAndUnresolvable, err.Error())
		}
		if isBound(claim) {
			if v := p.volume(claim.Spec.VolumeName); v != nil && v.Annotations[volumedata.AnnotationUnavailable] != "" {
				return nil, framework.NewStatus(framework.UnschedulableAndUnresolvable, fmt.Sprintf("persistentvolumeclaim %q is %s", name, v.Annotations[volumedata.AnnotationUnavailable]))
			}
			p.addBound(s, claim, snapshot)
			continue
		}
		delayed, err := volume.IsDelayBindingMode(claim, p.classes)
		if err == nil && delayed && claim.Spec.VolumeName == "" {
			err = p.addDelayed(ctx, s, pod.Pod, claim)
		} else {
			immediate = true
		}
		if err != nil {
			return nil, framework.AsStatus(err)
		}
	}
	if immediate {
		return nil, framework.NewStatus(framework.UnschedulableAndUnresolvable, "pod has unbound immediate PersistentVolumeClaims")
	}
	slices.SortStableFunc(s.delayed, func(a, b delayedClaim) int {
		return size(a.PersistentVolumeClaim).Cmp(*size(b.PersistentVolumeClaim))
	})
	cycle.Write(stateKey, s)
	return nil, nil
}

// usableClaim returns the claim, or an error that says why no pod can use it.
func (p *Plugin) usableClaim(pod *corev1.Pod, name string, own bool) (*corev1.PersistentVolumeClaim, error) {
	claim, err := p.claims.PersistentVolumeClaims(pod.Namespace).Get(name)
	switch {
	case own && apierrors.IsNotFound(err):
		return nil, fmt.Errorf("waiting for ephemeral volume controller to create the persistentvolumeclaim %q", name)
	case err != nil:
		return nil, err
	case claim.Status.Phase == corev1.ClaimLost:
		return nil, fmt.Errorf("persistentvolumeclaim %q bound to non-existent persistentvolume %q", name, claim.Spec.VolumeName)
	case claim.DeletionTimestamp != nil:
		return nil, fmt.Errorf("persistentvolumeclaim %q is being deleted", name)
	case own:
		return claim, ephemeral.VolumeIsForPod(pod, claim)
	}
	return claim, nil
}

func isBound(c *corev1.PersistentVolumeClaim) bool {
	return c.Spec.VolumeName != "" && metav1.HasAnnotation(c.ObjectMeta, volume.AnnBindCompleted)
}

// addDelayed adds a claim to the state, unless another volume of the pod has it. It starts the informers
// of CSI drivers if one may create a volume.
func (p *Plugin) addDelayed(ctx context.Context, s *state, pod *corev1.Pod, claim *corev1.PersistentVolumeClaim) error {
	if slices.ContainsFunc(s.delayed, func(d delayedClaim) bool { return d.Name == claim.Name }) {
		return nil
	}
	d, err := p.delay(pod, claim)
	if err != nil {
		return err
	}
	s.delayed = append(s.delayed, d)
	if class, err := p.classOf(claim); err != nil || !framework.MayBeCSI(class.Provisioner) {
		return nil
	}
	return p.csi.Start(ctx)
}

func (p *Plugin) classOf(claim *corev1.PersistentVolumeClaim) (*storagev1.StorageClass, error) {
	return p.classes.Get(volume.GetPersistentVolumeClaimClass(claim))
}

// Filter implements framework.FilterPlugin.
func (p *Plugin) Filter(_ context.Context, cycle *framework.CycleState, _ *framework.PodInfo, node *framework.NodeInfo) *framework.Status {
	s := framework.Read[*state](cycle, stateKey)
	if s == nil {
		return framework.AsStatus(errors.New("Filter was called without PreFilter"))
	}
	var reasons []string
	for i := range s.bound {
		if !s.bound[i].isAvailable(node.Node) {
			reasons = append(reasons, s.bound[i].conflict())
			break
		}
	}
	next, reason, err := p.plan(s.delayed, node.Node)
	if err != nil {
		return framework.AsStatus(err)
	}
	if reason != "" {
		reasons = append(reasons, reason)
	}
	if s.missing {
		reasons = append(reasons, reasonMissing)
	}
	if len(reasons) > 0 {
		return framework.NewStatus(framework.UnschedulableAndUnresolvable, reasons...)
	}
	s.plans[node.Node.Name] = next
	return nil
}
