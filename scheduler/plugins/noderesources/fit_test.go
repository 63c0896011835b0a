package noderesources

import (
	"reflect"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/scheduler/framework"
)

// A DeviceClass that appears changes where a pod fits, while neither the pod nor a node changes.
func TestSignatureIncludesDeviceClasses(t *testing.T) {
	pod := &framework.PodInfo{Requests: framework.Resource{Scalar: map[corev1.ResourceName]int64{"example.com/gpu": 1}}}
	without, with := framework.NewCycleState(), framework.NewCycleState()
	with.Write(framework.DeviceClassesKey, framework.DeviceClasses{"example.com/gpu": "gpu"})
	if reflect.DeepEqual(Fit{}.Sign(without, pod, nil), Fit{}.Sign(with, pod, nil)) {
		t.Error("the signature is the same with and without a class")
	}
}
