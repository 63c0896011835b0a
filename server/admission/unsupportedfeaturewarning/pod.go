package unsupportedfeaturewarning

import (
	"context"
	"fmt"
	"reflect"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/validation/field"
	podsecurity "k8s.io/pod-security-admission/admission"
)

// volumeTypes are the fields of a volume whose types the kubelet can mount.
var volumeTypes = map[string]bool{
	"configMap": true, "csi": true, "downwardAPI": true, "emptyDir": true, "ephemeral": true, "hostPath": true, "image": true, "iscsi": true, "nfs": true,
	"persistentVolumeClaim": true, "projected": true, "secret": true,
}

// podWarnings returns the warnings for a pod, or for the pod template of a workload.
func podWarnings(_ context.Context, _ *Plugin, obj runtime.Object) []string {
	_, spec, err := podsecurity.DefaultPodSpecExtractor{}.ExtractPodSpec(obj)
	if err != nil || spec == nil {
		return nil
	}
	at := specPath(obj)
	var texts []string
	for i := range spec.Volumes {
		texts = append(texts, volumeWarnings(&spec.Volumes[i], at.Child("volumes").Index(i))...)
	}
	return texts
}

// specPath returns the path of the pod spec in an object.
func specPath(obj runtime.Object) *field.Path {
	switch obj.(type) {
	case *corev1.Pod:
		return field.NewPath("spec")
	case *corev1.PodTemplate:
		return field.NewPath("template", "spec")
	case *batchv1.CronJob:
		return field.NewPath("spec", "jobTemplate", "spec", "template", "spec")
	}
	return field.NewPath("spec", "template", "spec")
}

func volumeWarnings(v *corev1.Volume, at *field.Path) []string {
	var texts []string
	for _, name := range setFields(v.VolumeSource) {
		if !volumeTypes[name] {
			texts = append(texts, fmt.Sprintf("%s: volumes of this type are not supported yet: the pod does not start", at.Child(name)))
		}
	}
	return texts
}

// setFields returns the JSON names of the fields that are set in a struct of pointers, such as
// corev1.VolumeSource.
func setFields(source any) []string {
	var names []string
	v := reflect.ValueOf(source)
	for i := range v.NumField() {
		if !v.Field(i).IsNil() {
			name, _, _ := strings.Cut(v.Type().Field(i).Tag.Get("json"), ",")
			names = append(names, name)
		}
	}
	return names
}
