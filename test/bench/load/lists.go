package load

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/test/bench/compare"
)

const (
	listedNodes  = 50 // with the same number of pods each
	listRequests = 5
	podsNamed    = "pods"
)

var listedPods = []int{500, 5000, 50000}

// deletedPods is the number of pods that are deleted at once.
const deletedPods = 5000

// lists creates increasing numbers of pods, lists them in all ways, and deletes some.
func (c *Client) lists(ctx context.Context) error {
	if err := c.newNamespace(ctx, podsNamed); err != nil {
		return err
	}
	if err := each(ctx, 0, listedNodes, c.newNode); err != nil {
		return err
	}
	before := c.Memory()
	made := 0
	for _, n := range listedPods {
		if err := each(ctx, made, n, c.newListedPod); err != nil {
			return err
		}
		made = n
		if err := c.listAll(ctx, n); err != nil {
			return err
		}
		time.Sleep(settle)
		c.add(compare.Series{Group: "Listing pods", Name: "memory per pod", Unit: "KiB", Of: "pods"}, n, max(0, c.Memory()-before)*1024/float64(n))
		if n == deletedPods {
			if err := c.deleteAll(ctx); err != nil {
				return err
			}
			made = 0
		}
	}
	return nil
}

// listAll lists the pods in each way.
func (c *Client) listAll(ctx context.Context, pods int) error {
	const (
		protobuf = "application/vnd.kubernetes.protobuf"
		table    = "application/json;as=Table;v=v1;g=meta.k8s.io"
	)
	for _, way := range []struct{ name, accept, parameter, value string }{
		{"protobuf", protobuf, "", ""},
		{"JSON", "application/json", "", ""},
		{"table", table, "", ""},
		{"by label, 1 of 50", protobuf, "labelSelector", "part=7"},
		{"by node, 1 of 50", protobuf, "fieldSelector", "spec.nodeName=" + nodeName(7)},
	} {
		for range listRequests {
			request := c.admin.CoreV1().RESTClient().Get().Namespace(podsNamed).Resource("pods").SetHeader("Accept", way.accept)
			if way.parameter != "" {
				request.Param(way.parameter, way.value)
			}
			begin := time.Now()
			body, err := request.DoRaw(ctx)
			if err != nil {
				return err
			}
			if len(body) < pods/listedNodes*100 {
				return fmt.Errorf("a response of %d bytes is not a list of %d pods", len(body), pods/listedNodes)
			}
			c.add(compare.Series{Group: "Listing pods", Name: way.name, Unit: "ms", Of: "pods"}, pods, milliseconds(time.Since(begin)))
		}
	}
	return nil
}

// deleteAll deletes the pods with one request. On a slow machine, upstream does not finish within its
// time limit for requests; the remaining pods are then deleted with another one.
func (c *Client) deleteAll(ctx context.Context) error {
	now := int64(0)
	begin := time.Now()
	err := c.admin.CoreV1().Pods(podsNamed).DeleteCollection(ctx, metav1.DeleteOptions{GracePeriodSeconds: &now}, metav1.ListOptions{})
	if err != nil && time.Since(begin) >= time.Minute {
		err = c.admin.CoreV1().Pods(podsNamed).DeleteCollection(ctx, metav1.DeleteOptions{GracePeriodSeconds: &now}, metav1.ListOptions{})
	}
	if err != nil {
		return err
	}
	c.add(compare.Series{Group: "Deleting a collection", Name: "until the response", Unit: "ms", Of: "pods"}, deletedPods, milliseconds(time.Since(begin)))
	left, err := c.admin.CoreV1().Pods(podsNamed).List(ctx, metav1.ListOptions{Limit: 1})
	if err == nil && len(left.Items) > 0 {
		err = fmt.Errorf("pod %s is still there after the whole collection was deleted", left.Items[0].Name)
	}
	return err
}

// newListedPod creates a pod that no scheduler handles.
func (c *Client) newListedPod(ctx context.Context, i int) error {
	part := i % listedNodes
	p := newPod(fmt.Sprintf("pod-%05d", i))
	p.Labels = map[string]string{"part": fmt.Sprint(part), "app": "listed"}
	p.Spec.NodeName = nodeName(part)
	_, err := c.admin.CoreV1().Pods(podsNamed).Create(ctx, p, metav1.CreateOptions{})
	return err
}

// newPod returns a pod that is typical for small workloads.
func newPod(name string) *corev1.Pod {
	no := false
	return &corev1.Pod{
		Name: name,
		Spec: corev1.PodSpec{
			AutomountServiceAccountToken: &no,
			Containers: []corev1.Container{{
				Name: "main", Image: "example.com/app:v1", Env: []corev1.EnvVar{{Name: "MODE", Value: "production"}},
				Ports: []corev1.ContainerPort{{ContainerPort: 8080}},
				Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{
					corev1.ResourceCPU: podProcessor, corev1.ResourceMemory: podMemory,
				}},
			}},
		},
	}
}
