package intake

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/component-helpers/storage/volume"

	"skiff/internal/protocol/volumeapi"
)

// annotationFilling marks a claim whose data is incomplete.
const annotationFilling = "skiff/filling"

// IsIncomplete reports whether Fill has created the claim, and was interrupted.
func IsIncomplete(claim metav1.Object) bool { return claim.GetAnnotations()[annotationFilling] != "" }

// Fit enlarges a claim that is to get more bytes than it asks for. Docker and most provisioners of directories enforce
// no size, but Skiff may.
func Fit(claim *corev1.PersistentVolumeClaim, bytes int64) {
	if want := bytes + bytes/4; claim.Spec.Resources.Requests.Storage().Value() < bytes+bytes/20 {
		claim.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: *resource.NewQuantity((want>>30+1)<<30, resource.BinarySI)}
	}
}

// Fill creates a claim with a local volume on this box, and calls write with the volume's empty directory. It replaces
// an incomplete claim, and no other. If write fails, the claim is removed. When Fill returns, the data is on the disk.
func (b Box) Fill(ctx context.Context, claim *corev1.PersistentVolumeClaim, write func(dir string) error) (*corev1.PersistentVolumeClaim, error) {
	claims := b.Client.CoreV1().PersistentVolumeClaims(claim.Namespace)
	if old, err := claims.Get(ctx, claim.Name, metav1.GetOptions{}); err == nil && IsIncomplete(old) {
		// It goes through the trash, because somebody may have used it since.
		if err := b.remove(ctx, old); err != nil {
			return nil, err
		}
	}
	claim = claim.DeepCopy()
	metav1.SetMetaDataAnnotation(&claim.ObjectMeta, annotationFilling, "true")
	metav1.SetMetaDataAnnotation(&claim.ObjectMeta, volume.AnnSelectedNode, b.Node)
	claim, err := claims.Create(ctx, claim, metav1.CreateOptions{})
	if err != nil {
		return nil, err
	}
	dir, err := b.directory(ctx, claim)
	if err == nil {
		err = write(dir)
	}
	if err == nil {
		err = syncDisk(dir)
	}
	if err != nil {
		ctx := context.WithoutCancel(ctx)
		if dir != "" { // half a copy is not worth the space that the next attempt needs
			_ = b.patchVolume(ctx, volumeapi.NameFor(claim), `{"metadata":{"annotations":{%q:"false"}},"spec":{"persistentVolumeReclaimPolicy":"Delete"}}`, volumeapi.AnnotationTrash)
		}
		return nil, errors.Join(err, b.remove(ctx, claim))
	}
	// Otherwise, status would suggest the volume of an earlier attempt.
	if err := b.patchVolume(ctx, volumeapi.NameFor(claim), `{"metadata":{"annotations":{%q:"true"}}}`, volumeapi.AnnotationChosen); err != nil {
		return nil, err
	}
	return claims.Patch(ctx, claim.Name, types.MergePatchType, fmt.Appendf(nil, `{"metadata":{"annotations":{%q:null}}}`, annotationFilling), metav1.PatchOptions{})
}

// directory waits for the volume of a new claim, and returns its path.
func (b Box) directory(ctx context.Context, claim *corev1.PersistentVolumeClaim) (dir string, err error) {
	name := volumeapi.NameFor(claim)
	err = b.Await(ctx, func() error {
		v, err := b.Client.CoreV1().PersistentVolumes().Get(ctx, name, metav1.GetOptions{})
		if err != nil || v.Status.Phase != corev1.VolumeBound {
			return Pendingf("it has no volume on node %s%s", b.Node, b.lastWarning(ctx, claim))
		}
		// The name has the claim's UID, so no other box has such a directory.
		path := volumeapi.PathOf(v)
		if entries, err := os.ReadDir(path); err != nil || len(entries) > 0 || !volumeapi.IsLocal(v) || !strings.HasSuffix(filepath.Base(path), name) {
			return fmt.Errorf("its volume is not an empty directory on this box: run this as root on node %s", b.Node)
		}
		dir = path
		return nil
	})
	return dir, err
}

func (b Box) lastWarning(ctx context.Context, claim *corev1.PersistentVolumeClaim) string {
	events, err := b.Client.CoreV1().Events(claim.Namespace).List(ctx, metav1.ListOptions{FieldSelector: "type=Warning,involvedObject.uid=" + string(claim.UID)})
	if err != nil || len(events.Items) == 0 {
		return ""
	}
	return ": " + events.Items[len(events.Items)-1].Message
}

func (b Box) patchVolume(ctx context.Context, name, format string, args ...any) error {
	_, err := b.Client.CoreV1().PersistentVolumes().Patch(ctx, name, types.MergePatchType, fmt.Appendf(nil, format, args...), metav1.PatchOptions{})
	return err
}

// Retain makes the volume of a claim outlive it. The claim need not exist or have a volume.
func (b Box) Retain(ctx context.Context, namespace, name string) (volumeName string, err error) {
	claim, err := b.Client.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
	if err == nil && claim.Status.Phase != corev1.ClaimLost && claim.Spec.VolumeName != "" {
		return claim.Spec.VolumeName, b.patchVolume(ctx, claim.Spec.VolumeName, `{"spec":{"persistentVolumeReclaimPolicy":"Retain"}}`)
	}
	return "", IgnoreNotFound(err)
}

// SayKept tells how to get at the volume of a claim that is removed.
func (b Box) SayKept(namespace, name, volumeName string) {
	b.Say("What was written to %s/%s here is kept: `skiff volume undelete %s` brings it back.", namespace, name, volumeName)
}

// Release removes a claim, if it exists, and returns when no pod has it any more. If an application may have written to
// it, its volume is kept until somebody deletes it. Otherwise, it goes to the trash.
func (b Box) Release(ctx context.Context, namespace, name string, written bool) error {
	claim, err := b.Client.CoreV1().PersistentVolumeClaims(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return IgnoreNotFound(err)
	}
	if written {
		kept, err := b.Retain(ctx, namespace, name)
		if err != nil {
			return err
		}
		if kept != "" {
			b.SayKept(namespace, name, kept)
		}
	}
	return b.remove(ctx, claim)
}

func (b Box) remove(ctx context.Context, claim *corev1.PersistentVolumeClaim) error {
	claims := b.Client.CoreV1().PersistentVolumeClaims(claim.Namespace)
	if err := claims.Delete(ctx, claim.Name, *metav1.NewPreconditionDeleteOptions(string(claim.UID))); err != nil {
		return IgnoreNotFound(err)
	}
	return b.Await(ctx, func() error {
		switch now, err := claims.Get(ctx, claim.Name, metav1.GetOptions{}); {
		case IgnoreNotFound(err) != nil:
			return Pendingf("%v", err)
		case err == nil && now.UID == claim.UID:
			return Pendingf("a pod still uses PVC %s/%s: stop it", claim.Namespace, claim.Name)
		}
		return nil
	})
}

// IgnoreNotFound returns nil if the API server has no such object, and otherwise err.
func IgnoreNotFound(err error) error {
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
