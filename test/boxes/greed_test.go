package boxes

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"

	"skiff/test/boxes/machine"
)

// takesMemory grows by 2 MB a second, so that Skiff can evict it before the kernel kills it, also on a busy machine.
const takesMemory = `awk 'BEGIN { s = sprintf("%1000000s", ""); for (;;) { a[n++] = s n; system("usleep 500000") } }'`

// TestGreed runs pods without limits that take all of something.
func TestGreed(t *testing.T) {
	const forAWhile = "; sleep 30"
	for name, of := range map[string]machine.Model{
		"v2":   {Arch: "arm64", Kernel: machine.CommonKernel, Megabytes: 256},
		"slow": {Arch: "arm64", Kernel: machine.CommonKernel, Megabytes: 256, IOPS: 100},
		"v1":   {Arch: "arm64", Kernel: machine.OldestKernel, Megabytes: 256, CgroupV1: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBox(t, of)
			for _, pod := range []struct {
				name, script string
				end          func(corev1.PodStatus) bool
			}{
				{"cpu", "for i in `seq 8`; do while :; do :; done & done" + forAWhile, hasSucceeded},
				{"writes", "for i in 1 2; do while :; do dd if=/dev/zero of=/tmp/$i bs=1M count=300; done & done" + forAWhile, hasSucceeded},
				{"syncs", "for i in `seq 8`; do while :; do dd if=/dev/zero of=/tmp/$i bs=4k count=100 oflag=direct conv=fsync; done & done" + forAWhile, hasSucceeded},
				{"memory", takesMemory, isEvicted},
				{"memory-at-once", "tail /dev/zero", func(s corev1.PodStatus) bool { return s.Phase == corev1.PodFailed }},
			} {
				b.endure(&corev1.Pod{Name: pod.name, Spec: shellPod(pod.script)}, pod.end)
			}
		})
	}
}

func hasSucceeded(s corev1.PodStatus) bool { return s.Phase == corev1.PodSucceeded }
func isEvicted(s corev1.PodStatus) bool    { return s.Reason == "Evicted" }

// endure runs a pod until it ends, as it must. Meanwhile, the API and the web servers must answer, and the node's lease
// must not expire. How long the answers take is logged.
func (b *box) endure(pod *corev1.Pod, end func(corev1.PodStatus) bool) {
	t, pods := b.t, b.client.CoreV1().Pods("default")
	ctx, stop := context.WithCancel(t.Context())
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop()
	for name, request := range map[string]func() error{
		"read": b.checkLease,
		"write": func() error {
			patch := fmt.Appendf(nil, `{"metadata":{"annotations":{"at":"%d"}}}`, time.Now().UnixNano())
			_, err := b.client.CoreV1().ServiceAccounts("default").Patch(t.Context(), "default", types.MergePatchType, patch, metav1.PatchOptions{})
			return err
		},
		"web request": func() error { _, err := b.askWeb(); return err },
	} {
		clients.Go(func() {
			var longest time.Duration
			wait.Until(func() {
				begin := time.Now()
				if err := request(); err != nil {
					t.Errorf("%s: a %s: %v", pod.Name, name, err)
				}
				longest = max(longest, time.Since(begin))
			}, time.Second, ctx.Done())
			t.Logf("%s: the longest %s took %.1f s", pod.Name, name, longest.Seconds())
		})
	}
	pod.Spec.RestartPolicy, pod.Spec.Tolerations = corev1.RestartPolicyNever, []corev1.Toleration{{Operator: corev1.TolerationOpExists}}
	_, err := pods.Create(ctx, pod, metav1.CreateOptions{})
	check(t, err)
	b.Eventually("the pod "+pod.Name, func() error {
		now, err := pods.Get(ctx, pod.Name, metav1.GetOptions{})
		if err != nil || now.Status.Phase != corev1.PodFailed && now.Status.Phase != corev1.PodSucceeded {
			return fmt.Errorf("it has not ended (%v)", err)
		}
		if t.Log(now.Status.Phase, now.Status.Message); !end(now.Status) {
			t.Errorf("%s has ended with %v", pod.Name, now.Status.ContainerStatuses)
		}
		return nil
	})
	for _, p := range b.awaitWeb() {
		if p.Status.ContainerStatuses[0].RestartCount > 0 {
			t.Errorf("%s: %s was restarted", pod.Name, p.Name)
		}
	}
}

// checkLease returns an error if the node's lease has expired. The box's clock starts with this machine's.
func (b *box) checkLease() error {
	lease, err := b.client.CoordinationV1().Leases(corev1.NamespaceNodeLease).Get(b.t.Context(), "box", metav1.GetOptions{})
	if err == nil && time.Since(lease.Spec.RenewTime.Time) > time.Duration(*lease.Spec.LeaseDurationSeconds)*time.Second {
		return fmt.Errorf("the node's lease has expired: %v", lease.Spec)
	}
	return err
}
