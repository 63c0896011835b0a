// Package volumesnapshot implements the API snapshot.storage.k8s.io (KEP-177) for local volumes. A snapshot is one in a
// restic repository next to its volume: consistent like a backup, on any file system, and a claim on any node can be made from it.
//
// Like a CSI driver, it serves the contents with its driver. It also does the work of the common snapshot controller
// for them, unless that is installed.
package volumesnapshot

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
	"skiff/internal/printable"
	"skiff/internal/protocol/volumeapi"
	"skiff/server/backup/volumerepo"
	"skiff/server/controllers/reconcile"
)

var (
	groupVersion    = schema.GroupVersion{Group: "snapshot.storage.k8s.io", Version: "v1"}
	volumeSnapshots = groupVersion.WithResource("volumesnapshots")
	contents        = groupVersion.WithResource("volumesnapshotcontents")
	classes         = groupVersion.WithResource("volumesnapshotclasses")
)

const (
	finalizer = "skiff.io/volume-snapshot"
	// commonPrefix is that of the finalizers and annotations of the common snapshot controller.
	commonPrefix = "snapshot.storage.kubernetes.io/"
	defaultClass = commonPrefix + "is-default-class"
	retryPeriod  = 5 * time.Second
)

// object has the fields of all three kinds that matter here.
type object struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	class             `json:",inline"`
	Spec              spec   `json:"spec,omitzero"`
	Status            status `json:"status,omitzero"`
}

type class struct {
	Driver         string `json:"driver,omitempty"`
	DeletionPolicy string `json:"deletionPolicy,omitempty"`
}

type spec struct {
	class     `json:",inline"`
	ClassName string                 `json:"volumeSnapshotClassName,omitempty"`
	Snapshot  corev1.ObjectReference `json:"volumeSnapshotRef,omitzero"`
	Source    struct {
		Claim   string `json:"persistentVolumeClaimName,omitempty"`
		Content string `json:"volumeSnapshotContentName,omitempty"`
		Volume  string `json:"volumeHandle,omitempty"`
		Handle  string `json:"snapshotHandle,omitempty"`
	} `json:"source"`
}

type status struct {
	Ready   bool   `json:"readyToUse"`
	Content string `json:"boundVolumeSnapshotContentName,omitempty"`
	Handle  string `json:"snapshotHandle,omitempty"`
	// Time and Size are strings in a snapshot, and nanoseconds and bytes in a content.
	Time  any          `json:"creationTime,omitempty"`
	Size  any          `json:"restoreSize,omitempty"`
	Error *statusError `json:"error"`
}

type statusError struct {
	Message string `json:"message"`
}

func convert(u *unstructured.Unstructured) *object {
	o := &object{}
	text, _ := u.MarshalJSON()      // it came as JSON
	_ = utiljson.Unmarshal(text, o) // and fits the schema
	o.ManagedFields = nil
	return o
}

// Config configures the controllers.
type Config struct {
	Client       kubernetes.Interface
	Dynamic      dynamic.Interface
	Definitions  informers.Definitions
	Informers    informers.Factory
	Repositories *volumerepo.Service
}

type reconciler struct {
	Config
	// nodes has a mutex for each node, which works on one snapshot at a time.
	nodes sync.Map
}

// New returns the controllers, which start with the first snapshot, and the one that creates a class with the first local volume.
func New(cfg Config) []reconcile.Controller {
	r := &reconciler{Config: cfg}
	lazy := reconcile.NewLazy(func() ([]reconcile.Controller, error) {
		s := informers.NewConverted(cfg.Dynamic, cfg.Definitions, volumeSnapshots.GroupResource(), convert)
		c := informers.NewConverted(cfg.Dynamic, cfg.Definitions, contents.GroupResource(), convert)
		return []reconcile.Controller{
			{Name: "volume-snapshot", Reconciler: reconcile.Func(r.reconcileSnapshot), OwnInformers: []cache.SharedIndexInformer{s, c}, Sources: []reconcile.Source{
				reconcile.For(s), reconcile.Watch(c, func(old, c *object, enqueue func(string)) {
					if ref := cmp.Or(c, old).Spec.Snapshot; reconcile.IsAddressable(ref.Namespace, ref.Name) {
						enqueue(ref.Namespace + "/" + ref.Name)
					}
				}),
			}},
			{Name: "volume-snapshot-content", Reconciler: reconcile.Func(r.reconcileContent), Workers: 8, Sources: []reconcile.Source{
				reconcile.Watch(c, func(old, c *object, enqueue func(string)) {
					if c != nil && (old == nil || old.Generation != c.Generation || old.UID != c.UID) { // not for its own errors
						enqueue(c.Name)
					}
				}),
			}},
		}, nil
	})
	var once sync.Once
	return []reconcile.Controller{
		{Name: "volume-snapshot", Lazy: lazy, NeededBy: []schema.GroupResource{volumeSnapshots.GroupResource(), contents.GroupResource()}},
		{Name: "volume-snapshot-class", Reconciler: reconcile.Func(r.ensureClass), Sources: []reconcile.Source{
			reconcile.Watch(cfg.Informers.PersistentVolumes().Informer(), func(_, v *corev1.PersistentVolume, enqueue func(string)) {
				if v != nil && volumeapi.IsLocal(v) {
					once.Do(func() { enqueue(volumeapi.DefaultClass) })
				}
			}),
		}},
	}
}

func (c Config) get(ctx context.Context, resource schema.GroupVersionResource, namespace, name string) (*object, error) {
	u, err := c.Dynamic.Resource(resource).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	return convert(u), nil
}

func (c Config) create(ctx context.Context, resource schema.GroupVersionResource, kind string, o *object) error {
	o.APIVersion, o.Kind = groupVersion.String(), kind
	var u unstructured.Unstructured
	text, err := json.Marshal(o)
	if err = cmp.Or(err, u.UnmarshalJSON(text)); err == nil {
		_, err = c.Dynamic.Resource(resource).Namespace(o.Namespace).Create(ctx, &u, metav1.CreateOptions{})
	}
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	return err
}

type fields = map[string]any

// patch changes an object and o, unless it has changed since it was read.
func (c Config) patch(ctx context.Context, resource schema.GroupVersionResource, o *object, change fields, subresource ...string) error {
	change["metadata"] = fields{"resourceVersion": o.ResourceVersion, "finalizers": o.Finalizers}
	text, err := json.Marshal(change)
	if err != nil {
		return err
	}
	u, err := c.Dynamic.Resource(resource).Namespace(o.Namespace).Patch(ctx, o.Name, types.MergePatchType, text, metav1.PatchOptions{}, subresource...)
	if err == nil {
		*o = *convert(u)
	}
	return err
}

func (c Config) toggleFinalizer(ctx context.Context, resource schema.GroupVersionResource, o *object) error {
	reconcile.ToggleFinalizer(o, finalizer)
	return c.patch(ctx, resource, o, fields{})
}

// report sets an object's status or, with a failure, shows that in it and has it tried again.
func (c Config) report(ctx context.Context, resource schema.GroupVersionResource, o *object, s status, failure error) (result reconcile.Result, err error) {
	if apierrors.IsConflict(failure) {
		return result, failure
	}
	if failure != nil {
		result.RequeueAfter = min(max(time.Since(o.CreationTimestamp.Time)/4, time.Second), 5*time.Minute)
		s, s.Ready = o.Status, false
		s.Error = &statusError{printable.Text(fmt.Sprintf("%.600s", failure))}
	}
	if !reflect.DeepEqual(s, o.Status) {
		err = c.patch(ctx, resource, o, fields{"status": s}, "status")
	}
	return result, reconcile.IgnoreNotFound(err)
}

// ownClasses returns the classes for local volumes.
func (r *reconciler) ownClasses(ctx context.Context) (own []*object, err error) {
	list, err := r.Dynamic.Resource(classes).List(ctx, metav1.ListOptions{})
	for i := 0; err == nil && i < len(list.Items); i++ {
		if c := convert(&list.Items[i]); c.Driver == volumeapi.Provisioner {
			own = append(own, c)
		}
	}
	return own, err
}

func (r *reconciler) ensureClass(ctx context.Context, name string) (reconcile.Result, error) {
	own, err := r.ownClasses(ctx)
	if apierrors.IsNotFound(err) { // its definition is still to come
		return reconcile.Result{RequeueAfter: retryPeriod}, nil
	}
	if err == nil && len(own) == 0 {
		err = r.create(ctx, classes, "VolumeSnapshotClass", &object{
			Name: name, Annotations: map[string]string{defaultClass: "true"}, class: class{volumeapi.Provisioner, "Delete"},
		})
	}
	return reconcile.Result{}, err
}
