package load

import (
	"context"
	"encoding/json"
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
)

// applies measures clients that change the image of a deployment each, by server-side apply and by
// update. Both send the whole manifest as JSON.
func (c *Client) applies(ctx context.Context) error {
	const namespace = "applies"
	if err := c.newNamespace(ctx, namespace); err != nil {
		return err
	}
	api := c.admin.AppsV1().RESTClient()
	for _, way := range []struct {
		group   string
		request func() *rest.Request
	}{
		{"Applying deployments", func() *rest.Request { return api.Patch(types.ApplyYAMLPatchType) }}, // also creates them
		{"Updating deployments", func() *rest.Request { return api.Put().SetHeader("Content-Type", runtime.ContentTypeJSON) }},
	} {
		for _, n := range Clients[:2] {
			err := Throughput{Rival: c.Rival, Group: way.group, Into: c.Into}.Measure(ctx, n, func(ctx context.Context, client, turn int) error {
				d := newDeployment(fmt.Sprintf("of-%d-%d", n, client), fmt.Sprint("example.com/app:v", turn))
				body, err := json.Marshal(d)
				if err != nil {
					return err
				}
				return way.request().Namespace(namespace).Resource("deployments").Name(d.Name).Param("fieldManager", "bench").Body(body).Do(ctx).Error()
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// newDeployment returns a paused deployment, for which no replica sets are created.
func newDeployment(name, image string) *appsv1.Deployment {
	d := &appsv1.Deployment{APIVersion: "apps/v1", Kind: "Deployment", Name: name}
	labels := map[string]string{"app": name}
	d.Spec.Paused, d.Spec.Selector = true, &metav1.LabelSelector{MatchLabels: labels}
	d.Spec.Template.Labels, d.Spec.Template.Spec = labels, newPod(name).Spec
	d.Spec.Template.Spec.Containers[0].Image = image
	return d
}
