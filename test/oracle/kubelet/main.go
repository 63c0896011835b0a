// The program kubelet computes the limits of pods and containers with upstream's own code. Package
// agent/kubelet/container compares them with Skiff's. With an argument, it runs the CPU, memory and topology managers
// for agent/kubelet/resourcemanager.
//
//	kubelet [managers] <question.json >answer.json
//
// The functions in question are private, so they are linked by their names. It is a module of its own for
// the same reasons as upstream.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"reflect"
	"time"
	"unsafe"

	"github.com/google/cadvisor/lib/model"
	"go.opentelemetry.io/otel/trace/noop"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/record"
	"k8s.io/client-go/util/flowcontrol"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	criapi "k8s.io/cri-api/pkg/apis/testing"
	"k8s.io/klog/v2"
	kubeletconfig "k8s.io/kubernetes/pkg/kubelet/apis/config"
	"k8s.io/kubernetes/pkg/kubelet/cm"
	"k8s.io/kubernetes/pkg/kubelet/kuberuntime"
	"k8s.io/utils/ptr"
)

// question has the pods, and what matters of the node.
type question struct {
	// Unified means cgroup v2.
	Unified bool
	// Memory and Swap are in bytes.
	Memory, Swap int64
	SwapBehavior string
	Pods         []corev1.Pod
}

// answer has the limits of one pod.
type answer struct {
	Pod *cm.ResourceConfig
	// Containers are in the order of the pod's init containers, followed by the others.
	Containers []*runtimeapi.LinuxContainerResources
}

//go:linkname isUnified k8s.io/kubernetes/pkg/kubelet/kuberuntime.isCgroup2UnifiedMode
var isUnified func() bool

//go:linkname containerResources k8s.io/kubernetes/pkg/kubelet/kuberuntime.(*kubeGenericRuntimeManager).generateLinuxContainerResources
func containerResources(manager unsafe.Pointer, ctx context.Context, pod *corev1.Pod, c *corev1.Container, memoryQoS bool) *runtimeapi.LinuxContainerResources

func main() {
	log.SetFlags(0)
	klog.SetOutput(io.Discard)
	klog.LogToStderr(false)
	if err := run(context.Background()); err != nil {
		log.Fatalf("kubelet: %v", err)
	}
}

func run(ctx context.Context) error {
	if len(os.Args) > 1 {
		return runManagers(ctx)
	}
	var q question
	if err := json.NewDecoder(os.Stdin).Decode(&q); err != nil {
		return err
	}
	isUnified = func() bool { return q.Unified }
	manager, err := newManager(ctx, q)
	if err != nil {
		return fmt.Errorf("create the runtime manager: %w", err)
	}
	var answers []answer
	for i := range q.Pods {
		pod := &q.Pods[i]
		a := answer{Pod: cm.ResourceConfigForPod(pod, true, cm.QuotaPeriod, q.Unified, kubeletconfig.NoneMemoryReservationPolicy)}
		for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
			for j := range list {
				a.Containers = append(a.Containers, containerResources(manager, ctx, pod, &list[j], q.Unified))
			}
		}
		answers = append(answers, a)
	}
	return json.NewEncoder(os.Stdout).Encode(answers)
}

// newManager returns a kubeGenericRuntimeManager with the defaults of the kubelet's configuration.
func newManager(ctx context.Context, q question) (unsafe.Pointer, error) {
	dir, err := os.MkdirTemp("", "kubelet")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	machine := &model.MachineInfo{MemoryCapacity: uint64(q.Memory), SwapCapacity: uint64(q.Swap)}
	made, _, err := kuberuntime.NewKubeGenericRuntimeManager(ctx, record.NewFakeRecorder(100), nil, nil, nil, dir, dir, machine, nil, 110, nil, nil, nil,
		flowcontrol.NewBackOff(time.Second, time.Minute), true, nil, 0, 0, string(kubeletconfig.NeverVerifyPreloadedImages), nil, "", "",
		ptr.To(!q.Unified), true, metav1.Duration{Duration: 100 * time.Millisecond}, nil,
		criapi.NewFakeRuntimeService(), criapi.NewFakeImageService(), cm.NewFakeContainerManager(klog.FromContext(ctx)), nil, nil, false, q.SwapBehavior,
		func() corev1.ResourceList { return nil }, nil, kubeletconfig.NoneMemoryReservationPolicy, nil, noop.NewTracerProvider(), nil, nil, nil)
	if err != nil {
		return nil, err
	}
	v := reflect.ValueOf(made)
	// This would look at the machine on which the test runs.
	swap := v.Elem().FieldByName("getSwapControllerAvailable")
	reflect.NewAt(swap.Type(), swap.Addr().UnsafePointer()).Elem().Set(reflect.ValueOf(func() bool { return true }))
	return v.UnsafePointer(), nil
}
