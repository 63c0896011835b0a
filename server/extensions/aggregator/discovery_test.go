package aggregator_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"
)

// discovered describes what a client of aggregated discovery finds of a group version.
func (c *cluster) discovered(groupVersion string) string {
	_, lists, err := c.client.Discovery().ServerGroupsAndResources()
	var names []string
	for _, l := range lists {
		for _, r := range l.APIResources {
			if l.GroupVersion == groupVersion {
				names = append(names, r.Name+":"+r.Kind)
			}
		}
	}
	return fmt.Sprint(names, " ", err)
}

// order returns the groups in the order of discovery, with their versions.
func (c *cluster) order() string {
	var all []string
	for _, g := range must(c.client.Discovery().ServerGroups()).Groups {
		for _, v := range g.Versions {
			all = append(all, v.GroupVersion)
		}
	}
	return strings.Join(all, " ") + "."
}

func TestDiscovery(t *testing.T) {
	run(t, func(c *cluster) {
		const stale = "[] unable to retrieve the complete list of server APIs: example.com/v1: stale GroupVersion discovery"
		resources := `{"name":"toys/status","namespaced":true,"kind":"Toy"},` + toys + `,{"name":"pods/rate","kind":"Rate"},{"name":"..","kind":"Up"}`
		stop := c.install(toysGroup, "toys", resources, http.NewServeMux())
		c.expect(c.discovered(toysGroup), "[toys:Toy toys/status:Toy pods/rate:Rate] <nil>")
		c.expect(c.do("GET", "/apis/example.com", ""), `"preferredVersion":{"groupVersion":"example.com/v1"`)
		c.expect(c.do("GET", "/apis/example.com/v1", ""), `200 {"kind":"APIResourceList"`, toys)
		c.expect(c.do("GET", "/", ""), `"/apis/example.com/v1"`)

		stop()
		c.pass(time.Minute)
		c.expect(c.discovered(toysGroup), stale)
		c.expect(c.do("GET", "/apis", ""), toysGroup)
		c.expect(c.do("GET", "/apis/example.com/v1", ""), "503 ")

		for document, want := range map[string]string{
			`{"resources":[{"name":"games","kind":"Game"}]}`:           "[games:Game] <nil>",
			`{"resources":[` + strings.Repeat("{},", 200_000) + `{}]}`: stale,
			`{"resources":[]` + strings.Repeat(" ", 5<<20) + `}`:       stale,
			`<html>`: stale,
		} {
			stop := c.serve("toys", answer(document))
			c.pass(61 * time.Second)
			c.expect(c.discovered(toysGroup), want)
			stop()
		}
		c.delete(toysAPI)
		c.expect(c.discovered(toysGroup), "[] <nil>")
		c.expect(c.do("GET", "/apis/example.com", ""), "404 ")
	})
}

func TestPriorities(t *testing.T) {
	run(t, func(c *cluster) {
		c.expect(c.order(), "v1 apiregistration.k8s.io/v1 apps/v1 events.k8s.io/v1", " autoscaling/v2 autoscaling/v1 ", "storagemigration.k8s.io/v1 metrics.k8s.io/v1beta1.")
		for _, gv := range []string{"example.com/v1beta1", "example.com/v1", "example.com/v2alpha1"} {
			c.register(gv, "toys")
		}
		c.expect(c.do("GET", "/apis/example.com", ""), `"preferredVersion":{"groupVersion":"example.com/v1"`)
		c.patch(apiServicesPath+"/v2alpha1.example.com", `{spec: {versionPriority: 101}}`)
		c.patch(apiServicesPath+"/v1beta1.example.com", `{spec: {groupPriorityMinimum: 20000}}`)
		c.expect(c.do("GET", "/apis", ""), `"version":"v1"}},{"name":"example.com","versions":[`+
			`{"groupVersion":"example.com/v2alpha1","version":"v2alpha1"},{"groupVersion":"example.com/v1","version":"v1"},{"groupVersion":"example.com/v1beta1","version":"v1beta1"}],`+
			`"preferredVersion":{"groupVersion":"example.com/v2alpha1","version":"v2alpha1"}},{"name":"apps"`)
	})
}
