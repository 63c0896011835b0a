package load

import (
	"bufio"
	"context"
	"fmt"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/rest"

	"skiff/test/bench/compare"
)

const (
	customResources = 10000
	widgetsPath     = "/apis/example.com/v1/namespaces/widgets/widgets"

	// widget takes a number.
	widget = `{"apiVersion": "example.com/v1", "kind": "Widget", "metadata": {"name": "widget-%05d", "labels": {"app": "listed"}},
"spec": {"image": "example.com/app:v1", "replicas": 3, "settings": {"log": "info", "zone": "north"},
  "ports": [{"name": "http", "port": 80}, {"name": "metrics", "port": 9090}]}}`
)

// customResources creates, lists and watches the objects of one definition.
func (c *Client) customResources(ctx context.Context) error {
	if err := c.newNamespace(ctx, "widgets"); err != nil {
		return err
	}
	if err := c.defineAndAwait(ctx, "example.com", "Widget"); err != nil {
		return err
	}
	time.Sleep(2 * settle) // upstream delays creates while their definition is younger than five seconds
	for _, step := range []struct {
		name  string
		times int
		do    func(context.Context) error
	}{
		{"created by 32 clients", 1, c.createWidgets},
		{"listed in JSON", listRequests, c.listWidgets},
		{"received by a new watch", listRequests, c.watchWidgets},
	} {
		for range step.times {
			begin := time.Now()
			if err := step.do(ctx); err != nil {
				return err
			}
			c.add(compare.Series{Group: "Custom resources", Name: step.name, Unit: "ms", Of: "objects"}, customResources, milliseconds(time.Since(begin)))
		}
	}
	return nil
}

func (c *Client) createWidgets(ctx context.Context) error {
	return each(ctx, 0, customResources, func(ctx context.Context, i int) error {
		return c.post(ctx, widgetsPath, fmt.Appendf(nil, widget, i))
	})
}

func (c *Client) getWidgets() *rest.Request {
	return c.admin.Discovery().RESTClient().Get().AbsPath(widgetsPath).SetHeader("Accept", runtime.ContentTypeJSON)
}

func (c *Client) listWidgets(ctx context.Context) error {
	body, err := c.getWidgets().DoRaw(ctx)
	if err == nil && len(body) < customResources*len(widget) {
		err = fmt.Errorf("a response of %d bytes is not a list of %d widgets", len(body), customResources)
	}
	return err
}

// watchWidgets returns when a watch has had the initial event of each object.
func (c *Client) watchWidgets(ctx context.Context) error {
	events, err := c.getWidgets().Param("watch", "true").Stream(ctx)
	if err != nil {
		return err
	}
	defer events.Close()
	in := bufio.NewReaderSize(events, 64<<10)
	for i := range customResources {
		if _, err := in.ReadSlice('\n'); err != nil {
			return fmt.Errorf("after %d events: %w", i, err)
		}
	}
	return nil
}
