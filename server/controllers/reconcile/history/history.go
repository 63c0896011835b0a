// Package history stores the pod templates of StatefulSets and DaemonSets as ControllerRevisions.
//
// The data of a revision is {"spec":{"template":{…,"$patch":"replace"}}}, the patch that kubectl
// rollout undo applies.
package history

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/rand"
	"k8s.io/client-go/kubernetes"
	appslisters "k8s.io/client-go/listers/apps/v1"

	"skiff/internal/kube/quantity"
	"skiff/server/controllers/reconcile/controllerref"
)

// Client reads and writes revisions.
type Client struct {
	API    kubernetes.Interface
	Lister appslisters.ControllerRevisionLister
}

// Owner is the workload that owns the revisions.
type Owner struct {
	metav1.Object
	Kind     schema.GroupVersionKind
	Selector *metav1.LabelSelector
	// HashLabel is the revision label that contains the hash.
	HashLabel string
	// GetLive reads the owner from the API.
	GetLive func(ctx context.Context) (metav1.Object, error)
}

// List adopts matching revisions and returns the owner's revisions, oldest first.
func (c Client) List(ctx context.Context, o Owner) ([]*appsv1.ControllerRevision, error) {
	selector, err := metav1.LabelSelectorAsSelector(o.Selector)
	if err != nil {
		return nil, err
	}
	all, err := c.Lister.ControllerRevisions(o.GetNamespace()).List(labels.Everything())
	if err != nil {
		return nil, err
	}
	claimer := &controllerref.Manager{
		Owner: o.Object, Kind: o.Kind, Selector: selector, GetLive: o.GetLive,
		Patch: func(ctx context.Context, name string, patch []byte) error {
			_, err := c.API.AppsV1().ControllerRevisions(o.GetNamespace()).Patch(ctx, name, types.StrategicMergePatchType, patch, metav1.PatchOptions{})
			return err
		},
	}
	own, err := controllerref.Claim(ctx, claimer, all, nil)
	Sort(own)
	return own, err
}

// Sort sorts revisions, oldest first.
func Sort(revs []*appsv1.ControllerRevision) {
	slices.SortFunc(revs, func(a, b *appsv1.ControllerRevision) int {
		return cmp.Or(cmp.Compare(a.Revision, b.Revision), a.CreationTimestamp.Time.Compare(b.CreationTimestamp.Time), strings.Compare(a.Name, b.Name))
	})
}

// NextRevision returns the number for a new revision. revs must be sorted.
func NextRevision(revs []*appsv1.ControllerRevision) int64 {
	if len(revs) == 0 {
		return 1
	}
	return revs[len(revs)-1].Revision + 1
}

// New returns a new revision of the template without storing it.
func New(o Owner, template *corev1.PodTemplateSpec, revision int64, collisions int32) (*appsv1.ControllerRevision, error) {
	raw, err := Data(template)
	if err != nil {
		return nil, err
	}
	hash := hashOf(raw, collisions)
	rev := &appsv1.ControllerRevision{
		Name: name(o.GetName(), hash), Namespace: o.GetNamespace(),
		Labels: maps.Clone(template.Labels), Annotations: maps.Clone(o.GetAnnotations()),
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(o.Object, o.Kind)},
		Data:            runtime.RawExtension{Raw: raw}, Revision: revision,
	}
	metav1.SetMetaDataLabel(&rev.ObjectMeta, o.HashLabel, hash)
	return rev, nil
}

// Data returns the patch that is stored in a revision of the template.
func Data(template *corev1.PodTemplateSpec) ([]byte, error) {
	b, err := json.Marshal(template)
	if err != nil {
		return nil, err
	}
	var t map[string]any
	if err := json.Unmarshal(b, &t); err != nil {
		return nil, err
	}
	t["$patch"] = "replace"
	return json.Marshal(map[string]any{"spec": map[string]any{"template": t}})
}

// Template returns the pod template in a revision.
func Template(rev *appsv1.ControllerRevision) (*corev1.PodTemplateSpec, error) {
	var data struct {
		Spec struct {
			Template corev1.PodTemplateSpec `json:"template"`
		} `json:"spec"`
	}
	if err := quantity.UnmarshalJSON(rev.Data.Raw, &data); err != nil {
		return nil, fmt.Errorf("decode controller revision %s/%s: %w", rev.Namespace, rev.Name, err)
	}
	return &data.Spec.Template, nil
}

func name(prefix, hash string) string {
	if len(prefix) > 223 {
		prefix = prefix[:223]
	}
	return prefix + "-" + hash
}

func hashOf(raw []byte, collisions int32) string {
	h := fnv.New32()
	h.Write(raw)
	h.Write([]byte(strconv.Itoa(int(collisions))))
	return rand.SafeEncodeString(fmt.Sprint(h.Sum32()))
}

// EqualRevision reports whether two revisions contain the same template.
func EqualRevision(a, b *appsv1.ControllerRevision) bool {
	if bytes.Equal(a.Data.Raw, b.Data.Raw) {
		return true
	}
	// Stored data may have a different order of keys.
	var x, y any
	if json.Unmarshal(a.Data.Raw, &x) != nil || json.Unmarshal(b.Data.Raw, &y) != nil {
		return false
	}
	p, _ := json.Marshal(x)
	q, _ := json.Marshal(y)
	return bytes.Equal(p, q)
}

// Ensure returns the revision of the template and makes it the newest. This is the last of revs, an
// older one with an increased number, or a new one. If a revision with another template has the
// same name, Ensure increments collisions and tries the next name.
func (c Client) Ensure(ctx context.Context, o Owner, template *corev1.PodTemplateSpec, revs []*appsv1.ControllerRevision, collisions *int32) (*appsv1.ControllerRevision, error) {
	want, err := New(o, template, NextRevision(revs), *collisions)
	if err != nil {
		return nil, err
	}
	for i, rev := range slices.Backward(revs) {
		if !EqualRevision(rev, want) {
			continue
		}
		if i == len(revs)-1 {
			return rev, nil
		}
		up := rev.DeepCopy()
		up.Revision = want.Revision
		return c.API.AppsV1().ControllerRevisions(up.Namespace).Update(ctx, up, metav1.UpdateOptions{})
	}
	for {
		made, err := c.API.AppsV1().ControllerRevisions(want.Namespace).Create(ctx, want, metav1.CreateOptions{})
		if !apierrors.IsAlreadyExists(err) {
			return made, err
		}
		have, err := c.API.AppsV1().ControllerRevisions(want.Namespace).Get(ctx, want.Name, metav1.GetOptions{})
		if err != nil {
			return nil, err
		}
		if metav1.IsControlledBy(have, o.Object) && EqualRevision(have, want) {
			return have, nil // the cache was stale
		}
		*collisions++
		if want, err = New(o, template, want.Revision, *collisions); err != nil {
			return nil, err
		}
	}
}

// Truncate deletes the oldest revisions that exceed limit. It keeps live ones.
func (c Client) Truncate(ctx context.Context, revs []*appsv1.ControllerRevision, limit *int32, live map[string]bool) error {
	if limit == nil || *limit < 0 {
		return nil
	}
	var old []*appsv1.ControllerRevision
	for _, r := range revs {
		if !live[r.Name] {
			old = append(old, r)
		}
	}
	for i := 0; i < len(old)-int(*limit); i++ {
		err := c.API.AppsV1().ControllerRevisions(old[i].Namespace).Delete(ctx, old[i].Name, *metav1.NewPreconditionDeleteOptions(string(old[i].UID)))
		if err != nil && !apierrors.IsNotFound(err) {
			return err
		}
	}
	return nil
}
