package pod

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
)

// fakeClaims are claims with a single driver. They outlast the kubelet.
type fakeClaims struct {
	mu   sync.Mutex
	down bool
	// pods maps UIDs to names.
	pods map[types.UID]string
}

var errDriverDown = errors.New("the driver is down")

func (c *fakeClaims) setDown(down bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.down = down
}

func (c *fakeClaims) String() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fmt.Sprintln(slices.Sorted(maps.Values(c.pods)))
}

func (c *fakeClaims) Prepare(_ context.Context, pod *corev1.Pod) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.down && c.pods[pod.UID] == "" {
		return errDriverDown
	}
	c.pods[pod.UID] = pod.Name
	return nil
}

func (c *fakeClaims) Unprepare(_ context.Context, pod types.UID) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.down && c.pods[pod] != "" {
		return errDriverDown
	}
	delete(c.pods, pod)
	return nil
}

func (*fakeClaims) CDIDevices(types.UID, string) []string            { return nil }
func (*fakeClaims) Health(types.UID, string) []corev1.ResourceStatus { return nil }
func (c *fakeClaims) Has(pod types.UID) bool                         { return slices.Contains(c.Pods(), pod) }

func (c *fakeClaims) Pods() []types.UID {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Collect(maps.Keys(c.pods))
}
