package e2e

import (
	"context"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"skiff/test/e2e/host"
)

// extended is a cluster of three servers with a policy and an aggregated API server. Its methods check
// that what extends the API is the same on all servers. TestExtensions and TestEtcd share them.
type extended struct {
	*trio
	t      *testing.T
	rounds int
}

// TestExtensions uses custom resources, quotas, policies, aggregation and beta versions on three servers:
// at first, after a crash of the leader, and after a rotation of the CAs.
func TestExtensions(t *testing.T) {
	t.Parallel()
	flags := []string{"--disable-agent", "--runtime-config", "api/beta=true"}
	c := extend(t, newTrio(t, flags...))
	c.useBeta(c.servers[1])
	c.check(c.servers...)
	leader, others := c.leader(t, c.servers[0])
	leader.Kill()
	eventually(t, "there is a new leader", func() error {
		return send(clientOf(t, others[0]).Patch(types.MergePatchType), "/api/v1/namespaces/default", `metadata: {labels: {leader: new}}`)
	})
	c.check(others...)
	leader.Start(flags...)
	c.rotateCAs()
	c.check(leader, others[0], others[1])
}

func extend(t *testing.T, servers *trio) *extended {
	t.Helper()
	c := &extended{trio: servers, t: t}
	manifest, err := os.ReadFile("testdata/extensions/cluster.yaml")
	if err != nil {
		t.Fatal(err)
	}
	c.apply(c.servers[0], strings.ReplaceAll(string(manifest), "@ADDRESS@", startAggregated(t, c.trio).String()))
	return c
}

func (c *extended) apply(h *host.Host, manifest string) {
	c.t.Helper()
	write(c.t, h.Dir+"/manifest.yaml", manifest)
	h.Kubectl("apply", "-f", h.Dir+"/manifest.yaml")
}

// clientOf returns a client without a rate limit. kubectl starts too slowly to find a server that lags.
func clientOf(t *testing.T, h *host.Host) rest.Interface {
	config := h.RESTConfig()
	config.QPS = -1
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	return client.CoreV1().RESTClient()
}

// send sends a request with a body in YAML.
func send(r *rest.Request, path, body string) error {
	js, err := yaml.YAMLToJSON([]byte(body))
	if err != nil {
		return err
	}
	return r.AbsPath(path).Param("fieldValidation", metav1.FieldValidationStrict).Body(js).Do(context.Background()).Error()
}

// contains returns an error unless the response to a GET contains a text.
func contains(client rest.Interface, path, text string) error {
	body, err := client.Get().AbsPath(path).DoRaw(context.Background())
	if err != nil || !strings.Contains(string(body), text) {
		return fmt.Errorf("%s lacks %s: %.500s, %v", path, text, body, err)
	}
	return nil
}

func (c *extended) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// check runs all checks on these servers, with a new group and namespace.
func (c *extended) check(servers ...*host.Host) {
	c.t.Helper()
	c.rounds++
	name := fmt.Sprint("round", c.rounds)
	var clients []rest.Interface
	for _, h := range servers {
		client := clientOf(c.t, h)
		clients = append(clients, client)
		eventually(c.t, h.NodeName+" has the policy and the aggregated server", func() error {
			if err := send(client.Post().Param("dryRun", "All"), "/api/v1/namespaces", `metadata: {name: forbidden}`); !apierrors.IsInvalid(err) {
				return fmt.Errorf("the policy does not apply: %v", err)
			}
			return contains(client, "/apis/games.example.com/v1/players", "system:masters")
		})
	}
	c.must(send(clients[0].Post(), "/api/v1/namespaces", `metadata: {name: `+name+`}`))
	toys := definition{extended: c, clients: clients, group: name + ".example.com", namespace: name}
	toys.create()
	toys.change()
	toys.fillQuota()
	toys.delete()
}

// definition is a custom resource that is changed on one server, and used on the others without a pause.
type definition struct {
	*extended
	clients          []rest.Interface
	group, namespace string
}

const definitionsPath = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

func (d definition) path() string { return definitionsPath + "/toys." + d.group }

func (d definition) toys(version string) string {
	return "/apis/" + d.group + "/" + version + "/namespaces/" + d.namespace + "/toys"
}

func (d definition) createToy(client rest.Interface, version, fields string) error {
	return send(client.Post(), d.toys(version), fmt.Sprintf(`{apiVersion: %s/%s, kind: Toy, %s}`, d.group, version, fields))
}

// versions returns a spec's only served version, whose objects have one field.
func versions(name, field string) string {
	const version = `{name: %s, served: %t, storage: %[2]t, schema: {openAPIV3Schema: {type: object, properties: {%s: {type: integer}}}}}`
	return "versions: [" + fmt.Sprintf(version, "v1", name == "v1", field) + ", " + fmt.Sprintf(version, "v2", name == "v2", field) + "]"
}

func (d definition) create() {
	d.t.Helper()
	d.must(send(d.clients[0].Post(), definitionsPath, fmt.Sprintf(
		`{metadata: {name: toys.%s}, spec: {group: %[1]s, scope: Namespaced, names: {plural: toys, kind: Toy}, %s}}`, d.group, versions("v1", "size"))))
	eventually(d.t, "the definition is established", func() error { return contains(d.clients[0], d.path(), "InitialNamesAccepted") })
	for _, client := range d.clients {
		d.must(contains(client, "/apis/"+d.group+"/v1", `"toys"`))
	}
	d.must(d.createToy(d.clients[1], "v1", `metadata: {name: held, finalizers: [example.com/hold]}, size: 1`))
}

// change lets each server change the schema or the version, which the others must know at once.
func (d definition) change() {
	d.t.Helper()
	for i := range 6 {
		version, field := []string{"v1", "v2"}[i/3], fmt.Sprint("field", i)
		changer, user := d.clients[i%len(d.clients)], d.clients[(i+1)%len(d.clients)]
		d.must(send(changer.Patch(types.MergePatchType), d.path(), `spec: {`+versions(version, field)+`}`))
		if i%2 == 0 {
			d.must(contains(user, "/openapi/v3/apis/"+d.group+"/"+version, field))
		}
		d.must(d.createToy(user, version, `metadata: {generateName: toy-}, `+field+`: 1`))
	}
}

// fillQuota creates twice as many objects as a quota allows, on all servers at once.
func (d definition) fillQuota() {
	d.t.Helper()
	const before, free = 7, 15
	quotas, counted := "/api/v1/namespaces/"+d.namespace+"/resourcequotas", "count/toys."+d.group
	d.must(send(d.clients[1].Post(), quotas, fmt.Sprintf(`{metadata: {name: toys}, spec: {hard: {%s: %d}}}`, counted, before+free)))
	used := func(n int) {
		d.t.Helper()
		for _, client := range d.clients {
			eventually(d.t, "the quota has its usage", func() error { return contains(client, quotas, fmt.Sprintf(`"used":{%q:"%d"}`, counted, n)) })
		}
	}
	used(before)
	var created atomic.Int32
	var wg sync.WaitGroup
	for i := range 2 * free {
		wg.Go(func() {
			if err := d.createToy(d.clients[i%len(d.clients)], "v2", `metadata: {generateName: toy-}`); err == nil {
				created.Add(1)
			} else if !strings.Contains(err.Error(), "exceeded quota") {
				d.t.Error(err)
			}
		})
	}
	wg.Wait()
	if created.Load() != free {
		d.t.Errorf("%d objects were created, the quota had room for %d", created.Load(), free)
	}
	used(before + free)
}

// delete deletes the definition, which stays until its last object has lost its finalizer.
func (d definition) delete() {
	d.t.Helper()
	d.must(d.clients[0].Delete().AbsPath(d.path()).Do(context.Background()).Error())
	if err := d.createToy(d.clients[1], "v2", `metadata: {name: late}`); err == nil || !strings.Contains(err.Error(), "terminating") {
		d.t.Errorf("an object of a terminating definition: %v", err)
	}
	eventually(d.t, "the objects are deleted", func() error { return contains(d.clients[1], d.toys("v2")+"/held", "deletionTimestamp") })
	d.must(send(d.clients[1].Patch(types.MergePatchType), d.toys("v2")+"/held", `metadata: {finalizers: null}`))
	eventually(d.t, "the definition is gone", func() error {
		if err := d.clients[0].Get().AbsPath(d.path()).Do(context.Background()).Error(); !apierrors.IsNotFound(err) {
			return fmt.Errorf("got %v", err)
		}
		return nil
	})
	for _, client := range d.clients {
		for _, path := range []string{d.toys("v2"), "/apis/" + d.group, "/openapi/v3/apis/" + d.group + "/v2"} {
			if err := client.Get().AbsPath(path).Do(context.Background()).Error(); !apierrors.IsNotFound(err) {
				d.t.Errorf("%s after the deletion: %v", path, err)
			}
		}
	}
}

// useBeta runs the commands of kubectl that need the OpenAPI of a beta version.
func (c *extended) useBeta(h *host.Host) {
	c.t.Helper()
	for _, class := range []string{"a", "b"} {
		c.apply(h, `{apiVersion: resource.k8s.io/v1beta1, kind: DeviceClass, metadata: {name: gpu, labels: {class: `+class+`}}, spec: {}}`)
	}
	if got := h.Kubectl("explain", "--api-version=resource.k8s.io/v1beta1", "resourceslices.spec.devices"); !strings.Contains(got, "basic\t<BasicDevice>") {
		c.t.Errorf("kubectl explain: %s", got)
	}
}

// rotateCAs replaces all CAs, among them that of the front proxy.
func (c *extended) rotateCAs() {
	c.t.Helper()
	c.servers[1].Skiff("certificate", "rotate-ca")
	eventually(c.t, "the former CAs are retired", func() error {
		if r := c.servers[1].Run("skiff", "certificate", "rotate-ca", "--finish"); r.Code != 0 {
			return fmt.Errorf("%s", r.Stderr)
		}
		return nil
	})
	for _, h := range c.servers {
		eventually(c.t, h.NodeName+" has retired them", func() error { return logged(h, "phase=retired") })
	}
	eventually(c.t, "aggregated servers only trust the new CA", func() error {
		if text, err := frontProxyCAs(c.servers[0]); err != nil || strings.Count(text, "BEGIN") != 1 {
			return fmt.Errorf("%s, %v", text, err)
		}
		return nil
	})
}
