package quota

import (
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	quotav1 "k8s.io/apiserver/pkg/quota/v1"
	"k8s.io/client-go/kubernetes"
	volumehelper "k8s.io/component-helpers/storage/volume"
	"k8s.io/utils/ptr"
)

// perStorageClass joins the name of a storage class and what a quota limits for it.
const perStorageClass = ".storageclass.storage.k8s.io/"

var volumeClaims = &Evaluator{
	Resource: schema.GroupResource{Resource: "persistentvolumeclaims"},
	tracks: func(name corev1.ResourceName) bool {
		if _, what, ok := strings.Cut(string(name), perStorageClass); ok {
			name = corev1.ResourceName(what)
		}
		return name == corev1.ResourcePersistentVolumeClaims || name == corev1.ResourceRequestsStorage
	},
	usage: func(_ context.Context, _ *Meter, obj runtime.Object) (corev1.ResourceList, error) {
		return volumeClaimUsage(obj), nil
	},
	inScope: func(s Scope, obj runtime.Object) bool {
		return s.ScopeName == corev1.ResourceQuotaScopeVolumeAttributesClass && selects(s, attributesClasses(obj)...)
	},
	chargesUpdate: func(subresource string, obj, old runtime.Object) bool {
		return subresource == "" || volumeClaimChanged(obj, old)
	},
	changed: volumeClaimChanged,
	list: func(ctx context.Context, c kubernetes.Interface, namespace string) (runtime.Object, error) {
		return c.CoreV1().PersistentVolumeClaims(namespace).List(ctx, metav1.ListOptions{})
	},
}

func volumeClaimUsage(obj runtime.Object) corev1.ResourceList {
	claim := obj.(*corev1.PersistentVolumeClaim)
	usage := corev1.ResourceList{corev1.ResourcePersistentVolumeClaims: number(1)}
	if size, ok := claim.Spec.Resources.Requests[corev1.ResourceStorage]; ok {
		// A request can be lowered while the volume grows, which must not release what it gets.
		if allocated := claim.Status.AllocatedResources[corev1.ResourceStorage]; allocated.Cmp(size) > 0 {
			size = allocated
		}
		size = size.DeepCopy()
		size.RoundUp(0)
		usage[corev1.ResourceRequestsStorage] = size
	}
	if class := volumehelper.GetPersistentVolumeClaimClass(claim); class != "" {
		for _, name := range quotav1.ResourceNames(usage) {
			usage[corev1.ResourceName(class+perStorageClass)+name] = usage[name]
		}
	}
	return usage
}

func volumeClaimChanged(obj, old runtime.Object) bool {
	return !slices.Equal(attributesClasses(obj), attributesClasses(old)) || !quotav1.Equals(volumeClaimUsage(obj), volumeClaimUsage(old))
}

// attributesClasses returns the requested, the current and the upcoming class. Each may be "".
func attributesClasses(obj runtime.Object) []string {
	claim := obj.(*corev1.PersistentVolumeClaim)
	return []string{
		ptr.Deref(claim.Spec.VolumeAttributesClassName, ""),
		ptr.Deref(claim.Status.CurrentVolumeAttributesClassName, ""),
		ptr.Deref(claim.Status.ModifyVolumeStatus, corev1.ModifyVolumeStatus{}).TargetVolumeAttributesClassName,
	}
}
