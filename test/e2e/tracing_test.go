package e2e

import (
	"context"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	collect "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/grpc"
	admissionv1 "k8s.io/api/admission/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/test/e2e/host"
)

// TestTracing starts a server and an agent whose collector is down. Once it runs, it gets the trace of a request that
// an administrator has asked for, and that of a pod's start.
func TestTracing(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	server, agent := host.New(t, host.Config{Network: lan, NodeName: "server"}), host.New(t, host.Config{Network: lan, NodeName: "agent"})
	endpoint := server.Addr.String() + ":4317"
	flag := func(h *host.Host, rate int) string {
		path := filepath.Join(h.Dir, "tracing.yaml")
		text := fmt.Sprintf("apiVersion: apiserver.config.k8s.io/v1\nkind: TracingConfiguration\nendpoint: %s\nsamplingRatePerMillion: %d", endpoint, rate)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return "--tracing-config-file=" + path
	}
	failing := func(want int) func() error {
		return func() error {
			if out := server.Run("skiff", "status").Stdout; strings.Count(out, "traces are lost") != want {
				return errors.New(out)
			}
			return nil
		}
	}
	server.Start(flag(server, 0))
	agent.StartAgent(server, flag(agent, 1_000_000))
	agent.ImportBox()
	eventually(t, "a problem on both boxes", failing(2))
	spans := startSpanCollector(t, server, endpoint)
	eventually(t, "the end of the problems", failing(0))

	const asked = "0af7651916cd43dd8448eb211c80319c"
	passedOn := startTracedWebhook(t, server)
	client := kubernetes.NewForConfigOrDie(server.RESTConfig()).CoreV1().RESTClient()
	eventually(t, "a call of the webhook", func() error {
		err := client.Post().Namespace("default").Resource("configmaps").SetHeader("Traceparent", "00-"+asked+"-b7ad6b7169203331-01").
			SetHeader("Content-Type", "application/json").Body([]byte(`{"metadata": {"generateName": "traced-"}}`)).Do(t.Context()).Error()
		if _, ok := passedOn.Load(asked); err == nil && !ok {
			return errors.New("it has not got the trace")
		}
		return err
	})
	server.Kubectl("run", "traced", "--image", host.BoxImage, "--overrides", `{"spec": {"nodeName": "agent"}}`, "--", "sleep", "1000")

	const request = "apiserver: POST /api/v1/namespaces/{:namespace}/configmaps"
	for _, want := range []string{
		request + " > authentication", request + " > authorization", request + " > priority and fairness", request + " > mutating admission",
		request + " > validating admission > admission webhook > call webhook", request + " > store write",
		"kubelet: pod start > set up volumes", "kubelet: pod start > create sandbox", "kubelet: pod start > start container > ensure image",
	} {
		eventually(t, want, func() error {
			if got := spans.paths(); !slices.Contains(got, want) {
				return errors.New(strings.Join(got, "\n"))
			}
			return nil
		})
	}
	spans.checkSteps(t)
}

// spanCollector receives spans over OTLP.
type spanCollector struct {
	collect.UnimplementedTraceServiceServer
	mu    sync.Mutex
	spans map[string]collectedSpan
}

type collectedSpan struct {
	service, name, parent string
	end                   uint64
}

func listenInside(t *testing.T, h *host.Host, address string) (l net.Listener) {
	t.Helper()
	if err := h.Inside(func() (err error) { l, err = net.Listen("tcp", address); return err }); err != nil {
		t.Fatal(err)
	}
	return l
}

func startSpanCollector(t *testing.T, h *host.Host, address string) *spanCollector {
	t.Helper()
	c, server := &spanCollector{spans: map[string]collectedSpan{}}, grpc.NewServer()
	collect.RegisterTraceServiceServer(server, c)
	go server.Serve(listenInside(t, h, address))
	t.Cleanup(server.Stop)
	return c
}

func (c *spanCollector) Export(_ context.Context, req *collect.ExportTraceServiceRequest) (*collect.ExportTraceServiceResponse, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, of := range req.ResourceSpans {
		var service string
		for _, a := range of.Resource.Attributes {
			if a.Key == "service.name" {
				service = a.Value.GetStringValue()
			}
		}
		for _, scope := range of.ScopeSpans {
			for _, s := range scope.Spans {
				c.spans[hex.EncodeToString(s.SpanId)] = collectedSpan{service, s.Name, hex.EncodeToString(s.ParentSpanId), s.EndTimeUnixNano}
			}
		}
	}
	return &collect.ExportTraceServiceResponse{}, nil
}

// paths returns "SERVICE: ROOT > ... > NAME" for each span.
func (c *spanCollector) paths() (all []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.spans {
		path := s.name
		for parent, ok := c.spans[s.parent]; ok; parent, ok = c.spans[parent.parent] {
			path = parent.name + " > " + path
		}
		all = append(all, s.service+": "+path)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// checkSteps fails the test if a step of a pod's start ends after the start.
func (c *spanCollector) checkSteps(t *testing.T) {
	t.Helper()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.spans {
		if parent := c.spans[s.parent]; parent.name == "pod start" && s.end > parent.end {
			t.Errorf("%q ends after %q", s.name, parent.name)
		}
	}
}

// startTracedWebhook registers a webhook that allows ConfigMaps. It returns the IDs of the traces that it has seen.
func startTracedWebhook(t *testing.T, h *host.Host) *sync.Map {
	t.Helper()
	traces := &sync.Map{}
	hook := &httptest.Server{Listener: listenInside(t, h, "127.0.0.1:0"), Config: &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var review admissionv1.AdmissionReview
		if json.NewDecoder(r.Body).Decode(&review) != nil {
			return
		}
		if parts := strings.Split(r.Header.Get("Traceparent"), "-"); len(parts) == 4 {
			traces.Store(parts[1], true)
		}
		review.Response = &admissionv1.AdmissionResponse{UID: review.Request.UID, Allowed: true}
		json.NewEncoder(w).Encode(review)
	})}}
	hook.StartTLS()
	t.Cleanup(hook.Close)
	ca := base64.StdEncoding.EncodeToString(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: hook.Certificate().Raw}))
	applyText(t, h, fmt.Sprintf(`apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: traced}
webhooks:
- name: traced.skiff.test
  clientConfig: {url: %q, caBundle: %s}
  rules: [{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}]
  admissionReviewVersions: [v1]
  sideEffects: None
`, hook.URL, ca))
	return traces
}
