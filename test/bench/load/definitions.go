package load

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/wait"

	"skiff/test/bench/compare"
)

const (
	// singleDefinitions are created one after the other, installedDefinitions all at once.
	singleDefinitions    = 10
	installedDefinitions = 1000
	// kindsPerGroup is about what a provider of Crossplane has.
	kindsPerGroup = 10
)

// definitions measures how soon a CustomResourceDefinition can be used, and what a thousand of them
// cost.
func (c *Client) definitions(ctx context.Context) error {
	s := compare.Series{Group: "Custom resource definitions", Of: "definitions"}
	add := func(name, unit string, size int, sample float64) {
		s.Name, s.Unit = name, unit
		c.add(s, size, sample)
	}
	for i := range singleDefinitions {
		begin := time.Now()
		if err := c.defineAndAwait(ctx, "single.example.com", fmt.Sprint("Thing", i)); err != nil {
			return err
		}
		add("from the create until its objects can be listed", "ms", 1, milliseconds(time.Since(begin)))
	}
	time.Sleep(settle)
	before, begin := c.Memory(), time.Now()
	slowest, err := c.slowestRequestDuring(ctx, func() error { return c.install(ctx) })
	if err != nil {
		return err
	}
	add("from the first create until all are in the discovery", "s", installedDefinitions, time.Since(begin).Seconds())
	add("slowest request of another client in that time", "ms", installedDefinitions, milliseconds(slowest))
	time.Sleep(10 * settle) // garbage collectors look for new resources every 30 seconds
	add("memory per definition", "KiB", installedDefinitions, max(0, c.Memory()-before)*1024/installedDefinitions)
	return nil
}

// install creates many definitions, and waits until the discovery has all of them.
func (c *Client) install(ctx context.Context) error {
	err := each(ctx, 0, installedDefinitions, func(ctx context.Context, i int) error {
		return c.define(ctx, fmt.Sprintf("g%d.installed.example.com", i/kindsPerGroup), fmt.Sprint("Thing", i%kindsPerGroup))
	})
	if err != nil {
		return err
	}
	return wait.PollUntilContextTimeout(ctx, 100*time.Millisecond, patience, true, func(context.Context) (bool, error) {
		_, lists, err := c.admin.Discovery().ServerGroupsAndResources()
		found := 0
		for _, list := range lists {
			if strings.HasSuffix(list.GroupVersion, ".installed.example.com/v1") {
				found += len(slices.DeleteFunc(list.APIResources, func(r metav1.APIResource) bool { return strings.Contains(r.Name, "/") }))
			}
		}
		return found == installedDefinitions, err
	})
}

// slowestRequestDuring reads a namespace a hundred times per second until work returns.
func (c *Client) slowestRequestDuring(ctx context.Context, work func() error) (slowest time.Duration, _ error) {
	bystander, err := c.connect()
	if err != nil {
		return 0, err
	}
	done := make(chan error, 1)
	go func() { done <- work() }()
	for {
		begin := time.Now()
		if _, err := bystander.CoreV1().Namespaces().Get(ctx, metav1.NamespaceDefault, metav1.GetOptions{}); err != nil {
			return 0, err
		}
		slowest = max(slowest, time.Since(begin))
		select {
		case err := <-done:
			return slowest, err
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// defineAndAwait creates a definition, and waits until its objects can be listed.
func (c *Client) defineAndAwait(ctx context.Context, group, kind string) error {
	if err := c.define(ctx, group, kind); err != nil {
		return err
	}
	return wait.PollUntilContextTimeout(ctx, 2*time.Millisecond, patience, true, func(ctx context.Context) (bool, error) {
		_, err := c.admin.Discovery().RESTClient().Get().AbsPath("/apis", group, "v1", plural(kind)).DoRaw(ctx)
		if apierrors.IsNotFound(err) {
			return false, nil
		}
		return err == nil, err
	})
}

func (c *Client) define(ctx context.Context, group, kind string) error {
	return c.post(ctx, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", fmt.Appendf(nil, definition, plural(kind), group, kind))
}

// post creates an object that is given in JSON.
func (c *Client) post(ctx context.Context, path string, body []byte) error {
	_, err := c.admin.Discovery().RESTClient().Post().AbsPath(path).
		SetHeader("Content-Type", runtime.ContentTypeJSON).SetHeader("Accept", runtime.ContentTypeJSON).Body(body).DoRaw(ctx)
	return err
}

func plural(kind string) string { return strings.ToLower(kind) + "s" }

// definition takes the plural, the group and the kind. Its schema has defaults, formats, a list with keys, and a rule.
const definition = `{"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": "%[1]s.%[2]s"},
"spec": {"group": "%[2]s", "scope": "Namespaced", "names": {"plural": "%[1]s", "kind": "%[3]s"},
  "versions": [{"name": "v1", "served": true, "storage": true, "subresources": {"status": {}},
    "schema": {"openAPIV3Schema": {"type": "object", "properties": {
      "spec": {"type": "object", "required": ["image"],
        "x-kubernetes-validations": [{"rule": "self.replicas <= self.maxReplicas"}],
        "properties": {
          "image": {"type": "string", "maxLength": 255, "description": "The image of the pods."},
          "replicas": {"type": "integer", "minimum": 0, "default": 1, "description": "The desired number of pods."},
          "maxReplicas": {"type": "integer", "default": 10, "description": "The largest number of pods."},
          "mode": {"type": "string", "enum": ["Fast", "Safe"], "default": "Safe", "description": "How pods are replaced."},
          "settings": {"type": "object", "additionalProperties": {"type": "string"}, "description": "Passed to the pods."},
          "ports": {"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["name"],
            "items": {"type": "object", "required": ["name"], "properties": {
              "name": {"type": "string", "pattern": "^[a-z]+$"}, "port": {"type": "integer", "format": "int32"}}}}}},
      "status": {"type": "object", "properties": {
        "observedGeneration": {"type": "integer", "format": "int64"},
        "conditions": {"type": "array", "x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": ["type"],
          "items": {"type": "object", "required": ["type", "status"], "properties": {
            "type": {"type": "string"}, "status": {"type": "string"}, "reason": {"type": "string"}, "message": {"type": "string"},
            "lastTransitionTime": {"type": "string", "format": "date-time"}}}}}}}}}}]}}`
