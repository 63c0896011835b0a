package podspec

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"skiff/internal/kube/podoptions"
	"skiff/internal/protocol/containeroptions"
	"skiff/internal/protocol/podlan"
	"skiff/server/api/weight"
)

const (
	mirrorKey       = corev1.MirrorPodAnnotationKey
	tolerationsKey  = corev1.TolerationsAnnotationKey
	deletionCostKey = corev1.PodDeletionCost
)

// IsMirror reports whether a pod is the mirror pod of a static pod.
func IsMirror(annotations map[string]string) bool {
	_, ok := annotations[mirrorKey]
	return ok
}

// maxAnnotationWeight allows about 5,000 tolerations.
const maxAnnotationWeight = weight.Max / 8

// validatePodAnnotations checks the annotations that have a meaning for pods.
func validatePodAnnotations(annotations map[string]string, spec *corev1.PodSpec, fld *field.Path, opts Options) field.ErrorList {
	var errs field.ErrorList
	if value, ok := annotations[mirrorKey]; ok && spec.NodeName == "" {
		errs = append(errs, field.Invalid(fld.Key(mirrorKey), value, "must set spec.nodeName if mirror pod annotation is set"))
	}
	if value := annotations[tolerationsKey]; value != "" {
		var list []corev1.Toleration
		if weight.JSON([]byte(value), &list) > maxAnnotationWeight {
			errs = append(errs, field.Invalid(fld, tolerationsKey, "has too many tolerations"))
		} else if err := json.Unmarshal([]byte(value), &list); err != nil {
			errs = append(errs, field.Invalid(fld, tolerationsKey, err.Error()))
		} else {
			errs = append(errs, ValidateTolerations(list, fld.Child(tolerationsKey), opts)...)
		}
	}
	if value, ok := annotations[deletionCostKey]; ok && !opts.AllowInvalidPodDeletionCost {
		if _, err := deletionCost(value); err != nil {
			errs = append(errs, field.Invalid(fld.Key(deletionCostKey), value, "must be a 32bit integer"))
		}
	}
	if value, ok := annotations[podlan.Annotation]; ok {
		if _, err := podlan.Parse(value); err != nil {
			errs = append(errs, field.Invalid(fld.Key(podlan.Annotation), value, err.Error()))
		} else if spec.HostNetwork {
			errs = append(errs, field.Forbidden(fld.Key(podlan.Annotation), "may not be set if spec.hostNetwork is true"))
		}
	}
	for key := range sorted(annotations) {
		if name, ok := strings.CutPrefix(key, containeroptions.Prefix); ok {
			if _, err := podoptions.Check(annotations, spec, name); err != nil {
				errs = append(errs, field.Invalid(fld.Key(key), field.OmitValueType{}, err.Error()))
			}
		}
	}
	errs = append(errs, validateSeccompAnnotations(annotations, fld)...)
	return append(errs, validateAppArmorAnnotations(annotations, spec, fld)...)
}

// deletionCost parses a number without plus sign or leading zeros.
func deletionCost(value string) (int32, error) {
	if value == "" || value[0] == '+' || value[0] == '0' && value != "0" {
		return 0, fmt.Errorf("invalid value %q", value)
	}
	n, err := strconv.ParseInt(value, 10, 32)
	return int32(n), err
}

// validateAnnotationUpdates checks that annotations that affect the node do not change.
func validateAnnotationUpdates(pod, old *corev1.Pod, fld *field.Path, opts Options) field.ErrorList {
	var errs field.ErrorList
	if pod.Annotations[podlan.Annotation] != old.Annotations[podlan.Annotation] { // admission only decides about new pods
		errs = append(errs, field.Forbidden(fld.Key(podlan.Annotation), "may not be added, changed or removed; create the pod again"))
	}
	for key, value := range sorted(old.Annotations) {
		if now, ok := pod.Annotations[key]; ok && now == value {
			continue
		}
		if strings.HasPrefix(key, containeroptions.Prefix) {
			errs = append(errs, field.Forbidden(fld.Key(key), "may not be changed or removed; create the pod again"))
		}
		if strings.HasPrefix(key, appArmorContainerKey) {
			errs = append(errs, field.Forbidden(fld.Key(key), "may not remove or update AppArmor annotations"))
		}
		if key == mirrorKey {
			errs = append(errs, field.Forbidden(fld.Key(key), "may not remove or update mirror pod annotation"))
		}
	}
	for key := range sorted(pod.Annotations) {
		if _, ok := old.Annotations[key]; ok {
			continue
		}
		if strings.HasPrefix(key, containeroptions.Prefix) {
			errs = append(errs, field.Forbidden(fld.Key(key), "may not be added; create the pod again"))
		}
		if strings.HasPrefix(key, appArmorContainerKey) {
			errs = append(errs, field.Forbidden(fld.Key(key), "may not add AppArmor annotations"))
		}
		if key == mirrorKey {
			errs = append(errs, field.Forbidden(fld.Key(key), "may not add mirror pod annotation"))
		}
	}
	return append(errs, validatePodAnnotations(pod.Annotations, &pod.Spec, fld, opts)...)
}
