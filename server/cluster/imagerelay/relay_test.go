package imagerelay

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/kube/apiclient"
	"skiff/internal/protocol/imageshare"
)

func inBubble(t *testing.T, name string, f func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, f) })
}

// TestFind checks who may say what a name means, and for whom.
func TestFind(t *testing.T) {
	type offers = map[string]imageshare.Offer
	has := func(root imageshare.Descriptor, a imageshare.Access, day int64) imageshare.Offer {
		return imageshare.Offer{Root: root, Complete: true, Access: a, Updated: time.Unix(day*86400, 0)}
	}
	imported, public := imageshare.Access{Imported: true}, imageshare.Access{Public: true}
	private := imageshare.Access{Secrets: []imageshare.Secret{{Name: "elsewhere", Hash: "good"}}}
	const refused, down = imageshare.Refused, imageshare.Unavailable
	for name, test := range map[string]struct {
		offers   offers
		image    string
		secrets  []string
		registry imageshare.Registry
		// found means the genuine image.
		found        bool
		secret, hint string
	}{
		"import on a server":           {offers: offers{"server": has(genuine, imported, 1)}, image: tag, found: true},
		"import on a trusted agent":    {offers: offers{"trusted": has(genuine, imported, 1)}, image: tag, found: true},
		"import on an agent":           {offers: offers{"agent": has(forged, imported, 1)}, image: tag, registry: down, hint: "label node agent " + imageshare.SourceLabel},
		"pull on an agent":             {offers: offers{"agent": has(forged, public, 1)}, image: tag, registry: down, hint: "not trusted"},
		"agent against server":         {offers: offers{"agent": has(forged, imported, 9), "server": has(genuine, public, 1)}, image: tag, registry: down, found: true},
		"latest import":                {offers: offers{"server": has(forged, imported, 1), "trusted": has(genuine, imported, 2)}, image: tag, found: true},
		"import against pull":          {offers: offers{"server": has(forged, public, 2), "trusted": has(genuine, imported, 1)}, image: tag, registry: down, found: true},
		"digest on an agent":           {offers: offers{"agent": has(genuine, imported, 1)}, image: pinned, registry: refused, found: true},
		"agents are asked last":        {offers: offers{"agent": has(genuine, imported, 1)}, image: pinned},
		"another digest on an agent":   {offers: offers{"agent": has(forged, imported, 1)}, image: pinned, registry: down, hint: "not trusted"},
		"pull, registry not asked":     {offers: offers{"server": has(genuine, public, 1)}, image: tag},
		"pull, registry refuses":       {offers: offers{"server": has(genuine, private, 1)}, image: tag, secrets: []string{"good"}, registry: refused},
		"same credentials":             {offers: offers{"server": has(genuine, private, 1)}, image: tag, secrets: []string{"bad", "good"}, registry: down, found: true, secret: "good"},
		"other credentials":            {offers: offers{"server": has(genuine, private, 1)}, image: pinned, secrets: []string{"bad"}, registry: down},
		"the node's credentials":       {offers: offers{"server": has(genuine, imageshare.Access{}, 1)}, image: pinned, registry: down},
		"agent calls an image public":  {offers: offers{"agent": has(genuine, public, 1), "other": has(genuine, private, 1)}, image: pinned, secrets: []string{"good"}, registry: down, found: true, secret: "good"},
		"another platform":             {offers: offers{"server": {Root: genuine, Access: imported}}, image: tag, hint: "not its content for linux/arm64"},
		"huge manifest":                {offers: offers{"agent": has(imageshare.Descriptor{Digest: genuine.Digest, Size: 1 << 40}, imported, 1)}, image: pinned, registry: down},
		"node that does not take part": {offers: offers{"server-apart": has(genuine, imported, 1)}, image: tag},
	} {
		inBubble(t, name, func(t *testing.T) {
			c := newCluster(t, 1, "box", "server", "server-apart", "trusted", "agent", "other", "old", "silent")
			c.nodes["trusted"].object.Labels[imageshare.SourceLabel] = "true"
			c.nodes["server-apart"].object.Labels[imageshare.SharingLabel] = "false"
			c.nodes["old"].api = http.NotFoundHandler()
			c.nodes["silent"].api = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
			for node, o := range test.offers {
				c.nodes[node].offered.Store(&o)
			}
			c.addPod("box", test.image, test.secrets...)
			p := c.nodes["box"].client.Begin("default", "box", test.image, true)
			root, found := p.Find(t.Context(), platform, test.registry)
			if found != test.found || found && root != genuine {
				t.Errorf("found %t, %+v", found, root)
			}
			if secret, _ := p.Found(); (secret == nil) != (test.secret == "") || secret != nil && secret.Name != test.secret {
				t.Errorf("Secret %+v, want %q", secret, test.secret)
			}
			if hint := p.Problems(); !found && ((hint == "") != (test.hint == "") || !strings.Contains(hint, test.hint)) {
				t.Errorf("hint %q, want %q", hint, test.hint)
			}
		})
	}
}

// post sends a request as a node, and returns the open response.
func (c *cluster) post(node, op string, r imageshare.Request) *http.Response {
	body, err := json.Marshal(r)
	c.must(err)
	req, err := http.NewRequestWithContext(c.t.Context(), http.MethodPost, "https://skiff"+imageshare.Path+op, bytes.NewReader(body))
	c.must(err)
	resp, err := c.nodes[node].client.Transport.RoundTrip(req)
	c.must(err)
	c.t.Cleanup(func() { resp.Body.Close() })
	return resp
}

// TestHostileRequests checks that a node only gets the manifests that one of its pods may use.
func TestHostileRequests(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*corev1.Pod, *imageshare.Request)
		want   int
	}{
		"valid":              {func(*corev1.Pod, *imageshare.Request) {}, http.StatusOK},
		"no pod":             {func(_ *corev1.Pod, r *imageshare.Request) { r.Pod = "none" }, http.StatusForbidden},
		"another node's pod": {func(p *corev1.Pod, r *imageshare.Request) { p.Spec.NodeName, r.Node = "server", "server" }, http.StatusForbidden},
		"another tag":        {func(_ *corev1.Pod, r *imageshare.Request) { r.Image = "x.org/app:v2" }, http.StatusForbidden},
		"no Secret":          {func(p *corev1.Pod, _ *imageshare.Request) { p.Spec.ImagePullSecrets = nil }, http.StatusForbidden},
		"unknown holder":     {func(_ *corev1.Pod, r *imageshare.Request) { r.Holder = "localhost" }, http.StatusNotFound},
		"policy Never":       {func(p *corev1.Pod, _ *imageshare.Request) { p.Spec.Containers[0].ImagePullPolicy = corev1.PullNever }, http.StatusForbidden},
		"mirror pod": {func(p *corev1.Pod, _ *imageshare.Request) {
			p.Annotations = map[string]string{corev1.MirrorPodAnnotationKey: ""}
		}, http.StatusForbidden},
	} {
		inBubble(t, name, func(t *testing.T) {
			c := newCluster(t, 1, "mallory", "server")
			c.nodes["server"].offered.Store(&imageshare.Offer{Root: genuine, Complete: true, Access: imageshare.Access{Secrets: []imageshare.Secret{{Hash: "good"}}}})
			pod := c.addPod("mallory", tag, "good")
			req := imageshare.Request{Namespace: "default", Pod: "mallory", Image: tag, Holder: "server", Digest: genuine.Digest}
			test.change(pod, &req)
			c.must(c.api.Tracker().Update(corev1.SchemeGroupVersion.WithResource("pods"), pod, "default"))
			if got := c.post("mallory", imageshare.OpManifest, req).StatusCode; got != test.want {
				t.Errorf("status %d, want %d", got, test.want)
			}
		})
	}
}

// TestFailingHolder checks that the next node continues, and then the registry.
func TestFailingHolder(t *testing.T) {
	for name, test := range map[string]struct {
		content func(ctx context.Context, offset int64) io.Reader
		problem string
	}{
		"removed the image": {nil, ""},
		"dies":              {func(context.Context, int64) io.Reader { return bytes.NewReader(layer[:1000]) }, "stopped after 1000 of"},
		"stalls":            {func(ctx context.Context, _ int64) io.Reader { return drip{ctx, time.Hour, nil} }, "sent less than"},
		"is slow":           {func(ctx context.Context, _ int64) io.Reader { return drip{ctx, time.Second, bytes.NewReader(layer)} }, "sent less than"},
		"sends too much":    {func(context.Context, int64) io.Reader { return bytes.NewReader(make([]byte, 3*len(layer))) }, "wrong content"},
		"lies and dies":     {func(context.Context, int64) io.Reader { return bytes.NewReader(make([]byte, 1000)) }, "stopped after 1000 of"},
	} {
		for _, next := range []string{"node agent", "the registry"} {
			inBubble(t, name+", then "+next, func(t *testing.T) {
				c := newCluster(t, 1, "box", "server", "agent")
				c.nodes["server"].content = test.content
				c.nodes["server"].offered.Store(&imageshare.Offer{Root: genuine, Complete: true})
				if next == "node agent" {
					c.nodes["agent"].offered.Store(&imageshare.Offer{Root: genuine, Complete: true})
				}
				c.addPod("box", tag)
				begin := time.Now()
				p, err := c.pull("box", 0)
				if err != nil || time.Since(begin) > 11*time.Second || (c.downloads.Load() == 0) != (next == "node agent") {
					t.Errorf("%v after %v, with %d downloads from the registry", err, time.Since(begin), c.downloads.Load())
				}
				if got := p.Problems(); !strings.Contains(got, test.problem) || strings.Contains(got, "agent") {
					t.Errorf("problems %q, want %q", got, test.problem)
				}
				if want := fmt.Sprintf("%d bytes from %s", len(layer)-1000, next); name == "dies" && !strings.Contains(p.Sources(), want) {
					t.Errorf("sources %q, want %q", p.Sources(), want)
				}
			})
		}
	}
}

func agents(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprint("agent", i))
	}
	return names
}

// TestAllAtOnce counts the downloads from the registry when many nodes need an image.
func TestAllAtOnce(t *testing.T) {
	for name, test := range map[string]struct {
		servers, agents int
		takes           time.Duration
		downloads       int32
	}{
		"ten nodes":             {1, 9, 30 * time.Second, 1},
		"three servers":         {3, 9, 30 * time.Second, 1},
		"more than are asked":   {3, 40, 30 * time.Second, 1},
		"slow registry":         {1, 9, 5 * time.Minute, 3},
		"registry that is down": {3, 9, -1, 10},
	} {
		inBubble(t, name, func(t *testing.T) {
			nodes := append(agents(test.agents), "server")
			c := newCluster(t, test.servers, nodes...)
			failed := c.pullAll(nodes, test.takes)
			if got := c.downloads.Load(); got != test.downloads || (failed == 0) != (test.takes > 0) {
				t.Errorf("%d downloads, want %d; %d pulls failed", got, test.downloads, failed)
			}
			synctest.Wait()
			for _, r := range c.relays {
				if len(r.clients)+len(r.transfers)+len(r.sharedTurns) > 0 {
					t.Errorf("the relay still has requests of %d nodes", len(r.clients))
				}
			}
		})
	}
}

// TestHostileNodeDelays checks that a node that never ends its turn delays the others by only one turn.
func TestHostileNodeDelays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, append(agents(5), "server", "mallory")...)
		c.addPod("mallory", tag)
		req := imageshare.Request{Namespace: "default", Pod: "mallory", Image: tag, Platform: platform, Root: genuine.Digest, Wait: true}
		for range maxRequests {
			c.post("mallory", imageshare.OpLocate, req)
		}
		if got := c.post("mallory", imageshare.OpLocate, req).StatusCode; got != http.StatusTooManyRequests {
			t.Errorf("status %d of one request too many", got)
		}
		synctest.Wait()
		begin := time.Now()
		if failed := c.pullAll(agents(5), time.Second); failed > 0 || c.downloads.Load() != 1 || time.Since(begin) > 62*time.Second {
			t.Errorf("%d failures and %d downloads in %v", failed, c.downloads.Load(), time.Since(begin))
		}
	})
}

// TestWithoutRelay checks that nodes use the registry if the server is of an earlier version, or has the relay disabled.
func TestWithoutRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, "box")
		c.nodes["box"].client.Transport = apiclient.NewTransport(http.NotFoundHandler(), nil)
		if p, err := c.pull("box", 0); err != nil || p.Problems()+p.Sources() != "" {
			t.Errorf("%v; %s%s", err, p.Problems(), p.Sources())
		}
	})
}
