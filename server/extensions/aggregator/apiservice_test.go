package aggregator_test

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/controllers/clusterauthenticationtrust"
	"skiff/server/controllers/reconcile"
)

// condition describes the condition Available of an APIService.
func (c *cluster) condition(name string) string {
	s, err := c.apiServices.Get(c.Context(), name, metav1.GetOptions{})
	if err != nil || len(s.Status.Conditions) == 0 {
		return fmt.Sprint(err)
	}
	have := s.Status.Conditions[0]
	return fmt.Sprintf("%s %s: %s", have.Status, have.Reason, have.Message)
}

// revision returns the revision of the store.
func (c *cluster) revision() string {
	return must(c.apiServices.List(c.Context(), metav1.ListOptions{})).ResourceVersion
}

// TestAvailability repairs an APIService step by step.
func TestAvailability(t *testing.T) {
	run(t, func(c *cluster) {
		const name, failing = "v1.example.com", "False FailedDiscoveryCheck: failing or missing response from https://toys.shop.svc:443/apis/example.com/v1: "
		c.register(toysGroup, "toys")
		c.expect(c.condition(name), `False ServiceNotFound: service/toys in "shop" is not present`)
		c.expect(c.do("GET", toysPath, ""), "503 service unavailable")
		c.create(servicesPath, `{metadata: {name: toys}, spec: {ports: [{name: https, port: 80}]}}`)
		c.expect(c.condition(name), `False ServicePortError: service/toys in "shop" is not listening on port 443`)
		c.patch(servicesPath+"/toys", `{spec: {ports: [{name: https, port: 443}]}}`)
		c.expect(c.condition(name), `False EndpointsNotFound: cannot find endpointslices for service/toys in "shop"`)
		c.create(slicesPath, `{metadata: {name: toys, labels: {kubernetes.io/service-name: toys}}, addressType: IPv4,
  ports: [{name: https, port: 8443}], endpoints: [{addresses: [10.42.0.5], conditions: {ready: false}}]}`)
		c.expect(c.condition(name), `False MissingEndpoints: endpointslices for service/toys in "shop" have no addresses with port name "https"`)
		c.patch(slicesPath+"/toys", `{endpoints: [{addresses: [10.42.0.5]}]}`)
		c.expect(c.condition(name), failing+"connection refused")

		for _, step := range []struct {
			handler http.Handler
			want    string
		}{
			{http.HandlerFunc(hang), failing + "context deadline exceeded"},
			{http.RedirectHandler("/apis", http.StatusFound), failing + "bad status from https://toys.shop.svc:443/apis/example.com/v1: 302"},
		} {
			stop := c.serve("toys", step.handler)
			c.pass(time.Minute)
			c.expect(c.condition(name), step.want)
			stop()
		}
		c.serve("toys", answer(`{}`))
		c.pass(31 * time.Second)
		c.expect(c.condition(name), "True Passed: all checks passed")
		c.expect(c.do("GET", toysPath, ""), "200 {}")

		c.patch(toysAPI, `{spec: {caBundle: "`+base64.StdEncoding.EncodeToString(c.pki.Client.PEM())+`"}}`)
		c.expect(c.condition(name), failing, "certificate signed by unknown authority")
		c.expect(c.do("GET", toysPath, ""), "503 service unavailable")
		c.patch(toysAPI, `{spec: {caBundle: null, insecureSkipTLSVerify: true}}`)
		c.expect(c.condition(name), "True Passed")
		c.patch(toysAPI, `{spec: {service: null, insecureSkipTLSVerify: false}}`)
		c.expect(c.condition(name), "True Local: Local APIServices are always available")
		c.expect(c.do("GET", toysPath, ""), "404 ")
	})
}

// TestNoWritesWhenIdle checks that only a change of availability is written, and that conditions of
// others are kept.
func TestNoWritesWhenIdle(t *testing.T) {
	run(t, func(c *cluster) {
		stop := c.installToys(echo)
		c.write("PATCH", toysAPI+"/status", `[{op: add, path: /status/conditions/-, value: {type: Other, status: "True"}}]`, "application/json-patch+json")
		for _, want := range []string{"True Passed", "False FailedDiscoveryCheck"} {
			c.pass(time.Minute)
			before := c.revision()
			c.pass(5 * time.Minute)
			if c.expect(c.condition("v1.example.com"), want); c.revision() != before {
				c.Errorf("%s: the revision has changed from %s to %s", want, before, c.revision())
			}
			stop()
		}
		c.expect(c.do("GET", toysAPI, ""), `"type":"Other"`)
	})
}

// TestChangingErrors checks that a server cannot make the controller write in a loop.
func TestChangingErrors(t *testing.T) {
	run(t, func(c *cluster) {
		var requests atomic.Int32
		c.serve("toys", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(400 + int(requests.Add(1))%97) }))
		c.expose("toys")
		c.register(toysGroup, "toys")
		c.pass(5 * time.Minute)
		if n := requests.Load(); n > 200 {
			c.Errorf("%d requests in five minutes", n)
		}
	})
}

// TestLocalAPIServices checks the APIServices for what the API server serves itself.
func TestLocalAPIServices(t *testing.T) {
	run(t, func(c *cluster) {
		const apps = apiServicesPath + "/v1.apps"
		wantApps := []string{`"kube-aggregator.kubernetes.io/automanaged":"onstart"`, `"groupPriorityMinimum":17800,"versionPriority":15`, `"reason":"Local"`}
		c.expect(c.do("GET", apps, ""), wantApps...)
		c.expect(c.condition("v1."), "True Local")
		for _, gv := range c.api.GroupVersions() {
			got := c.do("GET", apiServicesPath+"/"+gv.Version+"."+gv.Group, "")
			if gv.Group == "metrics.k8s.io" || gv.Group == "apiregistration.k8s.io" {
				c.expect(got, "404 ")
			} else {
				c.expect(got, `automanaged":"onstart"`)
			}
		}
		c.patch(apps, `{spec: {versionPriority: 1}}`)
		c.expect(c.do("GET", apps, ""), wantApps...)
		c.delete(apps)
		c.expect(c.do("GET", apps, ""), wantApps...)
		c.expect(c.do("PATCH", apps, `{"spec":{"service":{"namespace":"shop","name":"toys"}}}`, "Content-Type", "application/merge-patch+json"),
			"422 ", "spec.service: Forbidden: may not be set for a built-in API version")
	})
}

// TestCustomResources checks that a served version of a definition has an APIService and OpenAPI
// documents, and loses them again.
func TestCustomResources(t *testing.T) {
	run(t, func(c *cluster) {
		const definitions, v3 = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", "/openapi/v3/apis/example.com/v1"
		c.create(definitions, `{metadata: {name: toys.example.com}, spec: {group: example.com, scope: Namespaced, names: {plural: toys, kind: Toy}, versions: [
  {name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, description: A toy.}}},
  {name: v2, served: false, storage: false, schema: {openAPIV3Schema: {type: object}}}]}}`)
		c.pass(time.Second)
		c.expect(c.do("GET", toysAPI, ""), `automanaged":"true"`, `"groupPriorityMinimum":1000,"versionPriority":100`)
		c.expect(c.do("GET", apiServicesPath+"/v2.example.com", ""), "404 ")
		c.expect(c.do("GET", v3, ""), "A toy.")
		c.expect(c.do("GET", "/openapi/v2", ""), "A toy.")

		c.write("PATCH", definitions+"/toys.example.com", `[{op: replace, path: /spec/versions/0/schema/openAPIV3Schema/description, value: A doll.}]`, "application/json-patch+json")
		c.expect(c.do("GET", v3, ""), "A doll.")

		c.delete(definitions + "/toys.example.com")
		c.pass(time.Second)
		c.expect(c.do("GET", toysAPI, ""), "404 ")
		c.expect(c.do("GET", v3, ""), "404 ")
	})
}

// TestAuthenticationConfigMap checks that a CA that somebody adds does not stay trusted.
func TestAuthenticationConfigMap(t *testing.T) {
	run(t, func(c *cluster) {
		const path = "/api/v1/namespaces/kube-system/configmaps/extension-apiserver-authentication"
		want := []string{`"client-ca-file":"users"`, `"requestheader-client-ca-file":"proxies"`, `"requestheader-allowed-names":"[\"proxy\"]"`}
		c.expect(c.do("GET", path, ""), want...)
		c.patch(path, `{data: {requestheader-client-ca-file: proxies and others}}`)
		c.expect(c.do("GET", path, ""), want...)
		c.delete(path)
		if got := c.do("GET", path, ""); !strings.HasPrefix(got, "200 ") {
			c.Errorf("after a deletion: %s", got)
		}
	}, func(c *cluster) reconcile.Controller {
		return clusterauthenticationtrust.New(c.client, clusterauthenticationtrust.Config{
			ClientCA: func() []byte { return []byte("users") }, FrontProxyCA: func() []byte { return []byte("proxies") }, FrontProxyName: "proxy",
		})
	})
}
