package controllers_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/kubernetes"
	"sigs.k8s.io/yaml"

	"skiff/internal/kube/apiclient"
	"skiff/internal/kube/informers"
	"skiff/server/api"
	"skiff/server/controllers"
	"skiff/server/controllers/podautoscaler"
	"skiff/server/controllers/reconcile"
	"skiff/server/extensions/crd/crdtest"
	"skiff/server/registry"
	"skiff/server/registry/builtin"
	"skiff/server/registry/core"
	"skiff/store"
	"skiff/store/storetest"
)

// custom is an API server with all controllers, in which widgets have just been defined.
type custom struct {
	*testing.T
	store  store.Store
	client kubernetes.Interface

	mu sync.Mutex
	// watched is set if there has been a watch of widgets or pod templates.
	watched bool
	// onDiscovery is called once, before the next request for the list of groups.
	onDiscovery atomic.Pointer[func()]
}

const (
	definitions = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
	widgetsCRD  = definitions + "/widgets.example.com"
	widgetsV1   = "/apis/example.com/v1/namespaces/app/widgets"
	widgetsV2   = "/apis/example.com/v2/namespaces/app/widgets"
	configMaps  = "/api/v1/namespaces/app/configmaps"
	migrations  = "/apis/storagemigration.k8s.io/v1/storageversionmigrations"
)

// versions returns a definition's versions v1 and v2. Each of them is served, stored, or off.
func versions(v1, v2 string) string {
	one := func(name, state string) string {
		return fmt.Sprintf(`{name: %s, served: %t, storage: %t, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}},
subresources: {scale: {specReplicasPath: .spec.size, statusReplicasPath: .status.size}}}`, name, state != "off", state == "stored")
	}
	return "versions: [" + one("v1", v1) + ", " + one("v2", v2) + "]"
}

func withWidgets(t *testing.T, test func(*custom)) {
	synctest.Test(t, func(t *testing.T) {
		c, log := &custom{T: t, store: storetest.NewMemory(t)}, slog.New(slog.DiscardHandler)
		srv, manager := crdtest.NewServer(t, api.Config{Store: c.store, Logger: log, Resources: builtin.Resources(builtin.Deps{
			Core: core.Deps{ServiceCIDRs: []netip.Prefix{netip.MustParsePrefix("10.43.0.0/16")}},
		})})
		cfg := apiclient.InProcess(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c.mu.Lock()
			c.watched = c.watched || (strings.HasSuffix(r.URL.Path, "/widgets") || strings.HasSuffix(r.URL.Path, "/podtemplates")) && r.URL.Query().Has("watch")
			c.mu.Unlock()
			if r.URL.Path == "/api/v1/podtemplates" && r.URL.Query().Has("watch") {
				time.Sleep(time.Second)
			}
			if r.URL.Path == "/apis" {
				if f := c.onDiscovery.Swap(nil); f != nil {
					(*f)()
				}
			}
			srv.ServeHTTP(w, r)
		}), &user.DefaultInfo{Name: "test", Groups: []string{user.SystemPrivilegedGroup}})
		c.client = kubernetes.NewForConfigOrDie(cfg)
		f := informers.New(c.client, informers.Options{})
		d := deps(enforced(t, cfg, f), log)
		d.CustomResources = manager.NewUsage(c.store)
		d.AwaitObject = func(ctx context.Context, r schema.GroupResource) error { return registry.AwaitObject(ctx, c.store, r) }
		list, err := controllers.All(d)
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan error)
		go func() {
			done <- reconcile.Run(t.Context(), reconcile.Config{Logger: log, StartInformers: f.Start}, list)
		}()
		t.Cleanup(func() {
			if err := <-done; err != nil {
				t.Error(err)
			}
			f.Shutdown()
			d.Events.Close()
		})
		c.must("POST", "/api/v1/namespaces", "metadata: {name: app}")
		time.Sleep(5 * time.Second)
		c.must("POST", definitions, `{metadata: {name: widgets.example.com},
spec: {group: example.com, scope: Namespaced, names: {plural: widgets, kind: Widget}, `+versions("stored", "off")+`}}`)
		synctest.Wait()
		test(c)
	})
}

// do sends a request with a body in YAML, and returns the JSON of the response.
func (c *custom) do(method, path, body string) (string, error) {
	r := c.client.CoreV1().RESTClient().Verb(method).AbsPath(path).SetHeader("Accept", "application/json").SetHeader("Content-Type", "application/json")
	if method == "PATCH" {
		r.SetHeader("Content-Type", string(types.MergePatchType))
	}
	if body != "" {
		js, err := yaml.YAMLToJSON([]byte(body))
		if err != nil {
			c.Fatal(err)
		}
		r.Body(js)
	}
	js, err := r.DoRaw(c.Context())
	return string(js), err
}

// must is like do, but fails the test on errors. It returns an owner reference to the object.
func (c *custom) must(method, path, body string) string {
	c.Helper()
	js, err := c.do(method, path, body)
	var obj metav1.PartialObjectMetadata
	if err != nil || yaml.Unmarshal([]byte(js), &obj) != nil {
		c.Fatalf("%s %s: %v: %s", method, path, err, js)
	}
	return fmt.Sprintf("ownerReferences: [{apiVersion: %s, kind: %s, name: %s, uid: %q, controller: true}]", obj.APIVersion, obj.Kind, obj.Name, obj.UID)
}

// expect checks the response to a GET when the controllers have had plenty of time.
func (c *custom) expect(path string, texts ...string) {
	c.Helper()
	time.Sleep(2 * time.Minute)
	js, _ := c.do("GET", path, "")
	for _, text := range texts {
		if !strings.Contains(js, text) {
			c.Errorf("%s lacks %s: %s", path, text, js)
		}
	}
}

const (
	gone   = `"reason":"NotFound"`
	exists = `"creationTimestamp"`
)

func widget(meta string) string {
	return "{apiVersion: example.com/v1, kind: Widget, metadata: {" + meta + "}, spec: {size: 3}}"
}

func TestUnusedResourceIsNotWatched(t *testing.T) {
	withWidgets(t, func(c *custom) {
		c.onDiscovery.Store(new(func() {
			_, _ = c.do("POST", definitions, `{metadata: {name: widgets.late.example},
spec: {group: late.example, scope: Cluster, names: {plural: widgets, kind: Widget}, `+versions("stored", "off")+`}}`)
			time.Sleep(time.Millisecond)
		}))
		c.expect("/apis/late.example/v1/widgets", `"items":[]`)
		c.mu.Lock()
		watched := c.watched
		c.mu.Unlock()
		if watched {
			c.Error("widgets or pod templates are watched before there are any")
		}
		owner := c.must("POST", configMaps, "metadata: {name: owner}")
		c.must("POST", widgetsV1, widget("name: a, "+owner))
		c.must("DELETE", configMaps+"/owner", "")
		c.expect(widgetsV1+"/a", gone)
	})
}

func TestFirstObjectIsOrphaned(t *testing.T) {
	withWidgets(t, func(c *custom) {
		owner := c.must("POST", configMaps, "metadata: {name: owner}")
		c.must("POST", widgetsV1, widget("name: a, "+owner))
		c.must("DELETE", configMaps+"/owner", "propagationPolicy: Orphan")
		c.expect(configMaps+"/owner", gone)
		c.expect(widgetsV1+"/a", exists)
	})
}

// TestFirstBuiltInObject deletes an owner while the watch for its dependent is still starting.
func TestFirstBuiltInObject(t *testing.T) {
	const templates = "/api/v1/namespaces/app/podtemplates"
	for policy, want := range map[string]string{"Orphan": exists, "Foreground": gone, "Background": gone} {
		withWidgets(t, func(c *custom) {
			owner := c.must("POST", configMaps, "metadata: {name: owner}")
			c.must("POST", templates, "{metadata: {name: a, "+owner+"}, template: {spec: {containers: [{name: a, image: a}]}}}")
			c.must("DELETE", configMaps+"/owner", "propagationPolicy: "+policy)
			c.expect(configMaps+"/owner", gone)
			c.expect(templates+"/a", want)
		})
	}
}

// TestDependentIsSeenLate checks that an owner orphans what was created before its deletion, however late the collector
// learns of it, and what its controller was still creating, but nothing that was created long afterwards.
func TestDependentIsSeenLate(t *testing.T) {
	withWidgets(t, func(c *custom) {
		owner := c.must("POST", configMaps, "metadata: {name: owner}")
		c.must("POST", configMaps, "metadata: {name: before}")
		c.must("DELETE", configMaps+"/owner", "propagationPolicy: Orphan")
		time.Sleep(2 * time.Second)
		c.must("POST", configMaps, "metadata: {name: meanwhile, "+owner+"}")
		c.expect(configMaps+"/owner", gone)
		c.must("PATCH", configMaps+"/before", "metadata: {"+owner+"}")
		c.must("POST", configMaps, "metadata: {name: after, "+owner+"}")
		c.expect(configMaps+"/before", exists)
		c.expect(configMaps+"/meanwhile", exists)
		c.expect(configMaps+"/after", gone)
	})
}

// TestOwnerChangesItsVersion checks that an owner does not count as deleted when its version is no
// longer served.
func TestOwnerChangesItsVersion(t *testing.T) {
	withWidgets(t, func(c *custom) {
		top := c.must("POST", configMaps, "metadata: {name: top}")
		owner := c.must("POST", widgetsV1, widget("name: a, "+top))
		c.must("POST", configMaps, "metadata: {name: before, "+owner+"}")
		c.expect(configMaps+"/before", exists)
		c.must("PATCH", widgetsCRD, "spec: {"+versions("off", "stored")+"}")
		c.must("POST", configMaps, "metadata: {name: after, "+owner+"}")
		c.expect(configMaps+"/before", exists)
		c.expect(configMaps+"/after", exists)
		c.must("DELETE", configMaps+"/top", "")
		c.expect(widgetsV2+"/a", gone)
		c.expect(configMaps+"/before", gone)
	})
}

func TestDependentsGoWithTheDefinition(t *testing.T) {
	withWidgets(t, func(c *custom) {
		c.must("POST", configMaps, "metadata: {name: dependent, "+c.must("POST", widgetsV1, widget("name: a"))+"}")
		c.expect(configMaps+"/dependent", exists)
		c.must("DELETE", widgetsCRD, "")
		c.expect(widgetsCRD, gone)
		c.expect(configMaps+"/dependent", gone)
	})
}

func TestNamespaceWithCustomResources(t *testing.T) {
	withWidgets(t, func(c *custom) {
		c.must("POST", widgetsV1, widget("name: a, finalizers: [example.com/hold]"))
		c.must("DELETE", "/api/v1/namespaces/app", "")
		c.expect("/api/v1/namespaces/app", "widgets.example.com has 1 resource instances")
		c.must("PATCH", widgetsV1+"/a", "metadata: {finalizers: null}")
		c.expect("/api/v1/namespaces/app", gone)
	})
}

func TestScaleOfCustomResources(t *testing.T) {
	withWidgets(t, func(c *custom) {
		owner := c.must("POST", widgetsV1, widget("name: a"))
		c.must("POST", "/api/v1/namespaces/app/pods", "{metadata: {name: p, "+owner+"}, spec: "+podSpec+"}")
		const budgets = "/apis/policy/v1/namespaces/app/poddisruptionbudgets"
		c.must("POST", budgets, "{metadata: {name: b}, spec: {maxUnavailable: 1, selector: {}}}")
		c.expect(budgets+"/b", `"expectedPods":3`, `"desiredHealthy":2`)

		c.must("PATCH", widgetsCRD, "spec: {"+versions("off", "stored")+"}")
		scales := podautoscaler.NewConfig(c.client).Scales
		target, err := scales.Get(c.Context(), "app", autoscalingv2.CrossVersionObjectReference{APIVersion: "example.com/v1", Kind: "Widget", Name: "a"})
		if err == nil {
			err = scales.Update(c.Context(), target, 5)
		}
		if err != nil {
			c.Fatal(err)
		}
		c.expect(widgetsV2+"/a", `"size":5`)
	})
}

func TestStorageVersionMigration(t *testing.T) {
	withWidgets(t, func(c *custom) {
		for _, name := range []string{"a", "b"} {
			c.must("POST", widgetsV1, widget("name: "+name))
		}
		c.must("PATCH", widgetsCRD, "spec: {"+versions("served", "stored")+"}")
		c.expect(widgetsCRD, `"storedVersions":["v1","v2"]`)
		for name, resource := range map[string]string{
			"first": "{group: example.com, resource: widgets}", "second": "{group: example.com, resource: widgets}", "builtin": "{resource: configmaps}",
			"unknown": "{group: example.com, resource: gadgets}", "review": "{group: authentication.k8s.io, resource: tokenreviews}",
		} {
			c.must("POST", migrations, "{metadata: {name: "+name+"}, spec: {resource: "+resource+"}}")
		}
		for _, name := range []string{"first", "second", "builtin"} {
			c.expect(migrations+"/"+name, "StorageVersionMigrationSucceeded", "MigrationCompleted")
		}
		c.expect(migrations+"/unknown", "StorageVersionMigrationFailed", "resource does not exist in discovery", "MigrationCompleted")
		c.expect(migrations+"/review", "StorageVersionMigrationFailed", "does not support")
		c.expect(widgetsCRD, `"storedVersions":["v2"]`, "the stored versions have been updated")
		list, err := c.store.List(c.Context(), "widgets.example.com/", store.ListOptions{})
		if err != nil || len(list.Items) != 2 {
			c.Fatal(list, err)
		}
		for _, item := range list.Items {
			if !strings.HasPrefix(string(item.Value), `{"apiVersion":"example.com/v2"`) {
				c.Errorf("%s is stored as %s", item.Key, item.Value)
			}
		}
	})
}

// TestMigrationOfAChangedDefinition continues a migration that began with an older definition.
func TestMigrationOfAChangedDefinition(t *testing.T) {
	withWidgets(t, func(c *custom) {
		c.must("PATCH", widgetsCRD, "spec: {"+versions("served", "stored")+"}")
		c.must("PATCH", widgetsCRD, "spec: {versions: [{name: v1, served: false, storage: false, schema: &s {openAPIV3Schema: {type: object}}}, {name: v2, served: false, storage: true, schema: *s}]}")
		c.must("POST", migrations, "{metadata: {name: m}, spec: {resource: {group: example.com, resource: widgets}}}")
		synctest.Wait()
		if js, _ := c.do("GET", migrations+"/m", ""); !strings.Contains(js, "delayed by this error: the resource is not served yet") {
			c.Errorf("the migration does not say that it waits for a served version: %s", js)
		}
		c.must("PATCH", widgetsCRD, "spec: {"+versions("served", "stored")+"}")
		c.expect(widgetsCRD, `"storedVersions":["v1","v2"]`, "due to a generation mismatch")
	})
}
