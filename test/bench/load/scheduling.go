package load

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/tools/cache"
	watchtools "k8s.io/client-go/tools/watch"

	"skiff/test/bench/compare"
)

var (
	scheduledNodes = []int{100, 1000, 5000}

	podProcessor, podMemory = resource.MustParse("10m"), resource.MustParse("16Mi")
)

// podsPerNode is the number of pods that are created for each node.
const podsPerNode = 2

// scheduling creates increasing numbers of nodes, and measures how the scheduler distributes pods
// over them.
func (c *Client) scheduling(ctx context.Context) error {
	nodes := 0
	for _, n := range scheduledNodes {
		if err := each(ctx, nodes, n, c.newNode); err != nil {
			return err
		}
		nodes = n
		if err := c.awaitNodes(ctx, n); err != nil {
			return err
		}
		namespace := fmt.Sprintf("on-%d", n)
		if err := c.newNamespace(ctx, namespace); err != nil {
			return err
		}
		took, err := c.schedule(ctx, namespace, n*podsPerNode, newPod)
		if err != nil {
			return err
		}
		s := compare.Series{Group: "Scheduling", Name: "two pods per node, from the first create until all are scheduled", Unit: "s", Of: "nodes"}
		c.add(s, n, took.Seconds())
	}
	return nil
}

// schedule creates pods, and returns the time until all of them were scheduled.
func (c *Client) schedule(ctx context.Context, namespace string, pods int, newPod func(name string) *corev1.Pod) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	waiting, err := c.watchWaiting(ctx, namespace)
	if err != nil {
		return 0, err
	}
	defer waiting.Stop()
	begin := time.Now()
	created := make(chan error, 1)
	go func() {
		err := each(ctx, 0, pods, func(ctx context.Context, i int) error {
			_, err := c.admin.CoreV1().Pods(namespace).Create(ctx, newPod(fmt.Sprintf("pod-%05d", i)), metav1.CreateOptions{})
			return err
		})
		if err != nil {
			cancel() // some events will not come
		}
		created <- err
	}()
	bound := 0
	for e := range waiting.ResultChan() {
		if e.Type == watch.Deleted {
			bound++
		}
		if bound == pods {
			return time.Since(begin), <-created
		}
	}
	cancel()
	return 0, fmt.Errorf("%d of %d pods have a node: %w", bound, pods, <-created)
}

// watchWaiting watches the pods without a node: a pod that is scheduled is reported as deleted. A
// server can close the watch of a slow client, which then resumes.
func (c *Client) watchWaiting(ctx context.Context, namespace string) (watch.Interface, error) {
	waiting := func(o metav1.ListOptions) metav1.ListOptions {
		o.FieldSelector = "spec.nodeName="
		return o
	}
	list, err := c.admin.CoreV1().Pods(namespace).List(ctx, waiting(metav1.ListOptions{}))
	if err != nil {
		return nil, err
	}
	return watchtools.NewRetryWatcherWithContext(ctx, list.ResourceVersion, &cache.ListWatch{
		WatchFuncWithContext: func(ctx context.Context, o metav1.ListOptions) (watch.Interface, error) {
			return c.admin.CoreV1().Pods(namespace).Watch(ctx, waiting(o))
		},
	})
}

func nodeName(i int) string { return fmt.Sprintf("node-%04d", i) }

// newNode creates a node that is Ready, but has no agent.
func (c *Client) newNode(ctx context.Context, i int) error {
	room := corev1.ResourceList{
		corev1.ResourceCPU: resource.MustParse("16"), corev1.ResourceMemory: resource.MustParse("64Gi"), corev1.ResourcePods: resource.MustParse("1100"),
	}
	_, err := c.admin.CoreV1().Nodes().Create(ctx, &corev1.Node{
		Name: nodeName(i), Labels: map[string]string{
			corev1.LabelHostname: nodeName(i), corev1.LabelOSStable: "linux", corev1.LabelTopologyZone: fmt.Sprintf("zone-%d", i%zones),
		},
		Status: corev1.NodeStatus{Capacity: room, Allocatable: room, Conditions: []corev1.NodeCondition{{
			Type: corev1.NodeReady, Status: corev1.ConditionTrue, Reason: "KubeletReady", LastHeartbeatTime: metav1.Now(), LastTransitionTime: metav1.Now(),
		}}},
	}, metav1.CreateOptions{})
	return err
}

// awaitNodes waits until the control plane allows pods on that number of nodes. New ones have a
// taint until it has processed their Ready condition.
func (c *Client) awaitNodes(ctx context.Context, n int) error {
	free := 0
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); time.Sleep(time.Second) {
		nodes, err := c.admin.CoreV1().Nodes().List(ctx, metav1.ListOptions{ResourceVersion: "0"})
		if err != nil {
			return err
		}
		free = 0
		for i := range nodes.Items {
			if len(nodes.Items[i].Spec.Taints) == 0 {
				free++
			}
		}
		if free >= n {
			return nil
		}
	}
	return fmt.Errorf("%d of %d nodes take pods after %s", free, n, patience)
}
