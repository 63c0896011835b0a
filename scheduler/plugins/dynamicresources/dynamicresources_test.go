package dynamicresources_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestNoInformersUntilNeeded(t *testing.T) {
	run(t, func(c *cluster) {
		c.podWithLimits("plain", "", "nodeSelector: {name: a}")
		c.wantNode("plain", "a")
		if c.recorded(&c.requests, "resource.k8s.io") {
			c.t.Error("a pod without devices has started informers")
		}
		c.node("plugin", "example.com/serial: 1")
		c.podWithLimits("serial", "example.com/serial: 1")
		c.wantNode("serial", "plugin")
		if !c.recorded(&c.requests, "deviceclasses") || c.recorded(&c.requests, "resourceclaims") {
			c.t.Error("a pod for a device plugin needs classes, but no claims")
		}
	})
}

func TestClaimsFromTemplates(t *testing.T) {
	run(t, func(c *cluster) {
		c.slice("b", "{name: d0}")
		c.create("resourceclaimtemplates", `{metadata: {name: t}, spec: {spec: {devices: {requests: [{name: r, `+oneGPU+`}]}}}}`)
		for _, name := range []string{"first", "second"} {
			c.create("pods", `{metadata: {name: `+name+`}, spec: {containers: [{name: c, image: i}], resourceClaims: [{name: e, resourceClaimTemplateName: t}]}}`)
		}
		c.wantNode("first", "b")
		c.wantPending("second", "0/2 nodes are available: 2 cannot allocate all claims. preemption: 0/2 nodes are available: 2 Preemption is not helpful")
		c.wantClaims("first*: b/d0 for first", "second*:")
		if c.recorded(&c.events, "first FailedScheduling") {
			c.t.Error("the pod did not wait for its claim silently")
		}
		c.patchStatus("pods", "first", "{phase: Succeeded}")
		c.wantNode("second", "b")
		c.wantClaims("second*: b/d0 for second")
	})
}

func TestQueueingHints(t *testing.T) {
	run(t, func(c *cluster) {
		c.pod("p", "late")
		c.wantPending("p", `could not find ResourceClaim "default/late"`)
		c.claim("late", "exactly: {deviceClassName: fpga}")
		c.wantPending("p", "request r: device class fpga does not exist")
		c.create("deviceclasses", `{metadata: {name: fpga}, spec: {selectors: [{cel: {expression: "device.attributes['example.com'].fpga"}}]}}`)
		c.wantPending("p", "cannot allocate all claims")
		c.create("devicetaintrules", `{metadata: {name: broken}, spec: {deviceSelector: {device: d1}, taint: {key: k, effect: NoSchedule}}}`)
		c.slice("a", "{name: d0, attributes: {fpga: {bool: false}}}, {name: d1, attributes: {fpga: {bool: true}}}")
		c.wantPending("p", "cannot allocate all claims")
		c.delete("devicetaintrules", "broken")
		c.wantNode("p", "a")
		c.wantClaims("late: a/d1 for p")

		c.claim("next", "exactly: {deviceClassName: gpu}")
		c.pod("q", "next", "nodeSelector: {name: b}")
		c.wantPending("q", "cannot allocate all claims")
		c.slice("b", "{name: d0}")
		c.wantNode("q", "b")
	})
}

func TestSharedClaim(t *testing.T) {
	run(t, func(c *cluster) {
		c.stopScheduler()
		c.slice("b", "{name: d0}, {name: d1}")
		c.claim("shared", oneGPU)
		for _, name := range []string{"p", "q", "r"} {
			c.pod(name, "shared")
		}
		c.pod("elsewhere", "shared", "nodeSelector: {name: a}")
		c.startScheduler()
		c.wantPending("elsewhere", "resourceclaim not available on the node")
		c.wantClaims("shared: b/d0 for p q r")
		c.slice("a", "{name: d0}")
		for _, name := range []string{"p", "q", "r"} {
			c.delete("pods", name)
		}
		c.wantNode("elsewhere", "a")
		c.wantClaims("shared: a/d0 for elsewhere")
	})
}

func TestAllocationInFlight(t *testing.T) {
	run(t, func(c *cluster) {
		proceed := make(chan struct{})
		c.setIntercept(func(r *http.Request, send func() (*http.Response, error)) (*http.Response, error) {
			if r.Method == http.MethodPut {
				<-proceed
			}
			return send()
		})
		c.slice("a", "{name: d0}")
		c.claim("one", oneGPU)
		c.claim("two", oneGPU)
		c.pod("p", "one")
		c.pod("sharing", "one")
		c.pod("other", "two")
		defer close(proceed)
		c.wantPending("sharing", "resource claim default/one is in the process of being allocated")
		c.wantPending("other", "cannot allocate all claims")
		c.delete("resourceclaims", "one")
		c.setIntercept(nil)
		proceed <- struct{}{}
		c.wantNode("other", "a")
		c.wantPending("p", "could not find ResourceClaim")
	})
}

// TestSilentInformer checks that the scheduler relies on the responses to its writes, also on lost ones.
func TestSilentInformer(t *testing.T) {
	for _, lost := range []bool{false, true} {
		run(t, func(c *cluster) {
			c.slice("a", "{name: d0}")
			c.claim("one", oneGPU)
			c.claim("two", oneGPU)
			c.silenceClaims(lost)
			c.pod("p", "one")
			c.pod("q", "two")
			c.wantNode("p", "a")
			c.wantPending("q", "cannot allocate all claims")
			c.wantClaims("one: a/d0 for p", "two:")
		})
	}
}

// silenceClaims leaves the scheduler's informer of claims without events. If lose is true, the response to
// the first write of a claim's status is lost.
func (c *cluster) silenceClaims(lose bool) {
	var lost atomic.Bool
	c.setIntercept(func(r *http.Request, send func() (*http.Response, error)) (*http.Response, error) {
		if query := r.URL.Query(); query.Has("watch") && strings.HasSuffix(r.URL.Path, "/resourceclaims") {
			if query.Has("sendInitialEvents") {
				return nil, errors.New("list instead")
			}
			<-r.Context().Done()
		}
		response, err := send()
		if err == nil && lose && strings.HasSuffix(r.URL.Path, "/one/status") && !lost.Swap(true) {
			response.Body.Close()
			return nil, errors.New("injected fault")
		}
		return response, err
	})
}

func TestFailedBinding(t *testing.T) {
	run(t, func(c *cluster) {
		c.slice("a", "{name: d0}")
		c.claim("one", oneGPU)
		c.fail("/binding", false)
		c.pod("p", "one")
		c.wantClaims("one: a/d0")
		c.fail("/binding", true)
		c.wantNode("p", "a")
		c.wantClaims("one: a/d0 for p")
	})
}

func TestDeallocationForAnotherNode(t *testing.T) {
	run(t, func(c *cluster) {
		c.slice("a", "{name: d0}")
		c.claim("one", oneGPU)
		c.fail("/binding", false)
		c.pod("gone", "one")
		c.delete("pods", "gone")
		c.setIntercept(nil)
		c.slice("b", "{name: d0}")
		c.wantClaims("one: a/d0")
		c.pod("p", "one", "nodeSelector: {name: b}")
		c.wantNode("p", "b")
		c.wantClaims("one: b/d0 for p")
		if !c.recorded(&c.events, "deallocation of ResourceClaim completed, preemption:") {
			c.t.Errorf("got events %q", c.events)
		}
	})
}

func TestPrioritizedList(t *testing.T) {
	run(t, func(c *cluster) {
		c.slice("a", "{name: d0}")
		c.slice("b", "{name: d0}, {name: d1}")
		// The first choice is on the node that other plugins like less.
		c.patchStatus("nodes", "a", "{allocatable: {cpu: 1}}")
		c.patchStatus("nodes", "b", "{allocatable: {cpu: 1}}")
		c.podWithLimits("load", "cpu: 50m", "nodeName: b")
		c.claim("one", "firstAvailable: [{name: two, deviceClassName: gpu, count: 2}, {name: one, deviceClassName: gpu}]")
		c.pod("p", "one")
		c.wantNode("p", "b")
		c.wantClaims("one: b/d0 b/d1 for p")
	})
}

func TestConsumableCapacity(t *testing.T) {
	run(t, func(c *cluster) {
		c.slice("a", "{name: d0, allowMultipleAllocations: true, capacity: {memory: {value: 8Gi}}}")
		for i := range 3 {
			c.claim(fmt.Sprint("c", i), "exactly: {deviceClassName: gpu, capacity: {requests: {memory: 4Gi}}}")
			c.pod(fmt.Sprint("p", i), fmt.Sprint("c", i))
		}
		c.wantPending("p2", "cannot allocate all claims")
		c.delete("pods", "p0")
		c.wantNode("p2", "a")
		c.wantClaims("c0:", "c1: a/d0 for p1", "c2: a/d0 for p2")
	})
}

func TestBindingConditions(t *testing.T) {
	report := func(c *cluster, condition string) {
		c.patchStatus("resourceclaims", "one", `{devices: [{driver: example.com, pool: a, device: d0, conditions: [
  {type: `+condition+`, status: "True", reason: Test, message: m, lastTransitionTime: "2000-01-01T00:00:00Z"}]}]}`)
	}
	for name, test := range map[string]struct {
		happen func(*cluster)
		event  string
		node   string
	}{
		"fulfilled": {func(c *cluster) { report(c, "Attached") }, "Successfully assigned", "a"},
		"failed":    {func(c *cluster) { report(c, "Broken") }, `device binding failed: claim=one, reason=Test, message="m"`, "b"},
		"late":      {func(*cluster) { time.Sleep(10 * time.Minute) }, "device binding timeout: claim=one", "b"},
	} {
		t.Run(name, func(t *testing.T) {
			run(t, func(c *cluster) {
				c.slice("a", "{name: d0, bindingConditions: [Attached], bindingFailureConditions: [Broken]}")
				c.claim("one", oneGPU)
				c.pod("p", "one")
				c.wantNode("p", "")
				c.wantClaims("one: a/d0 for p")
				c.delete("resourceslices", "a")
				c.slice("b", "{name: d0}")
				test.happen(c)
				c.wantNode("p", test.node)
				if !c.recorded(&c.events, "BindingConditionsPending") || !c.recorded(&c.events, test.event) {
					c.t.Errorf("got events %q", c.events)
				}
			})
		})
	}
}

func TestExtendedResources(t *testing.T) {
	run(t, func(c *cluster) {
		c.node("plugin", "example.com/gpu: 1")
		c.slice("plugin", "{name: d0}")
		c.podWithLimits("by-plugin", "example.com/gpu: 1")
		c.wantNode("by-plugin", "plugin")
		c.podWithLimits("by-class", "example.com/gpu: 2")
		c.wantPending("by-class", "1 Insufficient example.com/gpu, 2 cannot allocate all claims")
		c.wantClaims()

		c.fail("/binding", false)
		c.slice("a", "{name: d0}, {name: d1}")
		c.wantClaims()
		c.setIntercept(nil)
		c.wantNode("by-class", "a")
		c.wantClaims("by-class*: a/d0 a/d1 for by-class")
		if s := c.getPod("by-class").Status.ExtendedResourceClaimStatus; s == nil || !strings.HasPrefix(s.ResourceClaimName, "by-class-extended-resources-") || len(s.RequestMappings) != 1 {
			c.t.Errorf("got status %v", s)
		}
		c.patchStatus("pods", "by-class", "{phase: Failed}")
		c.wantClaims()

		c.podWithLimits("implicit", "deviceclass.resource.kubernetes.io/late: 2")
		c.wantPending("implicit", "3 Insufficient deviceclass.resource.kubernetes.io/late")
		c.create("deviceclasses", "metadata: {name: late}")
		c.wantNode("implicit", "a")
	})
}

func TestRestartBeforeBinding(t *testing.T) {
	run(t, func(c *cluster) {
		c.setIntercept(func(r *http.Request, send func() (*http.Response, error)) (*http.Response, error) {
			if strings.HasSuffix(r.URL.Path, "/binding") {
				<-r.Context().Done()
			}
			if err := r.Context().Err(); err != nil {
				return nil, err
			}
			return send()
		})
		c.slice("a", "{name: d0}")
		c.slice("b", "{name: d0}")
		c.claim("one", oneGPU)
		c.pod("p", "one", "nodeSelector: {name: a}")
		c.podWithLimits("q", "example.com/gpu: 1")
		c.stopScheduler()
		c.wantClaims("one: a/d0 for p", "q*: b/d0 for q")
		c.setIntercept(nil)
		c.startScheduler()
		c.wantNode("p", "a")
		c.wantNode("q", "b")
		c.wantClaims("one: a/d0 for p", "q*: b/d0 for q")
	})
}
