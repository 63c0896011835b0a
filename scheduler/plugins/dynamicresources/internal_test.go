package dynamicresources

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	"k8s.io/dynamic-resource-allocation/structured"

	"skiff/scheduler/framework"
)

func TestExtendedClaim(t *testing.T) {
	container := func(name string, gpus int64) corev1.Container {
		return corev1.Container{Name: name, Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{
			corev1.ResourceCPU: resource.MustParse("1"), "example.com/gpu": *resource.NewQuantity(gpus, resource.DecimalSI),
		}}}
	}
	sidecar := container("sidecar", 1)
	sidecar.RestartPolicy = new(corev1.ContainerRestartPolicyAlways)
	pod := &corev1.Pod{Spec: corev1.PodSpec{
		InitContainers: []corev1.Container{container("small", 1), container("large", 4), sidecar, container("late", 4)},
		Containers:     []corev1.Container{container("none", 0), container("main", 2)},
	}}
	claim, mappings := extendedClaim(pod, framework.DeviceClasses{"example.com/gpu": "gpu"}, &framework.NodeInfo{})
	var got []string
	for _, r := range claim.Spec.Devices.Requests {
		got = append(got, fmt.Sprint(r.Name, " = ", r.Exactly.Count))
	}
	for _, m := range mappings {
		got = append(got, m.ContainerName+" "+m.RequestName)
	}
	want := []string{
		"container-2-request-1 = 1", "container-3-request-1 = 2", "container-5-request-1 = 2",
		"sidecar container-2-request-1", "main container-5-request-1",
		"small container-2-request-1",
		"large container-2-request-1", "large container-5-request-1", "large container-3-request-1",
		"late container-5-request-1", "late container-3-request-1", // the sidecar is running
	}
	if !slices.Equal(got, want) {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

// endless is an allocator that finds no end.
type endless struct{}

func (endless) Allocate(ctx context.Context, _ *corev1.Node, _ []*resourcev1.ResourceClaim) ([]resourcev1.AllocationResult, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestTimeLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := New(nil, nil, nil)
		search := func(c *cycle, namespace string, want time.Duration, code framework.Code) {
			t.Helper()
			begin := time.Now()
			status := p.allocate(t.Context(), c, &corev1.Pod{Namespace: namespace}, &corev1.Node{}, &plan{})
			if took := time.Since(begin); took != want || status.Code != code {
				t.Errorf("got %v after %v, want code %v after %v", status, took, code, want)
			}
		}
		search(&cycle{allocator: endless{}}, "a", maxBudget+freeTime, framework.Error)
		search(&cycle{allocator: endless{}}, "a", freeTime, framework.Error)
		found := &cycle{allocator: endless{}, plans: map[string]*plan{"feasible": {}}}
		search(found, "b", maxBudget+freeTime, framework.UnschedulableAndUnresolvable)
		search(found, "b", 0, framework.UnschedulableAndUnresolvable)
		time.Sleep(20 * time.Second)
		search(&cycle{allocator: endless{}}, "b", 2*time.Second+freeTime, framework.Error)
	})
}

func TestClaimCache(t *testing.T) {
	claim := func(uid types.UID, version string, devices ...resourcev1.DeviceRequestAllocationResult) *resourcev1.ResourceClaim {
		c := &resourcev1.ResourceClaim{Namespace: "n", Name: "c", UID: uid, ResourceVersion: version}
		c.Status.Allocation = &resourcev1.AllocationResult{Devices: resourcev1.DeviceAllocationResult{Results: devices}}
		return c
	}
	device := resourcev1.DeviceRequestAllocationResult{Device: "d"}
	for name, test := range map[string]struct {
		happen func(*claimCache)
		inUse  int
	}{
		"late event":            {func(c *claimCache) { c.assume(claim("1", "10", device)); c.observe(nil, claim("1", "9")) }, 1},
		"late response":         {func(c *claimCache) { c.observe(nil, claim("1", "11")); c.assume(claim("1", "10", device)) }, 0},
		"deletion":              {func(c *claimCache) { c.assume(claim("1", "10", device)); c.observe(claim("1", "9"), nil) }, 0},
		"deletion of namesake":  {func(c *claimCache) { c.assume(claim("2", "10", device)); c.observe(claim("1", "8"), nil) }, 1},
		"response after delete": {func(c *claimCache) { c.assume(claim("1", "10", device)); time.Sleep(verifyAfter) }, 0},
		"admin access": {func(c *claimCache) {
			c.observe(nil, claim("1", "10", resourcev1.DeviceRequestAllocationResult{Device: "d", AdminAccess: new(true)}))
		}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newClaimCache(fake.NewClientset())
			test.happen(c)
			c.verify(t.Context())
			if got := len(c.allocatedState().AllocatedDevices); got != test.inUse {
				t.Errorf("%s: %d devices are in use, want %d", name, got, test.inUse)
			}
		})
	}
}

// TestFeatures fails if a gate is renamed, or leaves the list while the allocator still asks for it.
func TestFeatures(t *testing.T) {
	want := structured.Features{
		AdminAccess: true, ConsumableCapacity: true, DeviceBindingAndStatus: true, DeviceTaints: true,
		FractionalCapacityRange: true, PartitionableDevices: true, PrioritizedList: true,
	}
	if features != want {
		t.Errorf("features are %+v, want %+v", features, want)
	}
}
