package probe

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/tools/record"
)

func portFrom(t *testing.T, address string) int {
	t.Helper()
	_, text, err := net.SplitHostPort(address)
	if err != nil {
		t.Fatal(err)
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		t.Fatal(err)
	}
	return port
}

func attemptOf(port int, spec corev1.Probe) attempt {
	pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Ports: []corev1.ContainerPort{{Name: "web", ContainerPort: int32(port)}}}}}}
	spec.TimeoutSeconds = 5
	return attempt{pod: pod, name: "main", podIP: "127.0.0.1", spec: &spec, kind: Readiness}
}

func TestHTTP(t *testing.T) {
	var seen http.Header
	var host string
	mux := http.NewServeMux()
	mux.HandleFunc("/ok", func(w http.ResponseWriter, r *http.Request) { seen, host = r.Header, r.Host })
	mux.HandleFunc("/bad", func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
	mux.HandleFunc("/here", func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/bad", http.StatusFound) })
	mux.HandleFunc("/away", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "http://192.0.2.1/", http.StatusFound)
	})
	mux.HandleFunc("/long-header", func(w http.ResponseWriter, r *http.Request) { w.Header().Set("X-Long", strings.Repeat("a", 1<<20)) })
	srv := httptest.NewServer(mux)
	defer srv.Close()
	tlsServer := httptest.NewTLSServer(mux)
	defer tlsServer.Close()
	port := portFrom(t, srv.Listener.Addr().String())
	events := record.NewFakeRecorder(10)
	m := New(Config{Events: events})
	for _, c := range []struct {
		path string
		want Result
		out  string
	}{
		{"/ok", Success, ""},
		{"/bad", Failure, "HTTP probe failed with statuscode: 503"},
		{"/here", Failure, "HTTP probe failed with statuscode: 503"},
		{"/away", Success, ""},
		{"/missing", Failure, "HTTP probe failed with statuscode: 404"},
		{"/long-header", Failure, "Get"},
	} {
		a := attemptOf(port, corev1.Probe{HTTPGet: &corev1.HTTPGetAction{
			Path: c.path, Port: intstr.FromString("web"), HTTPHeaders: []corev1.HTTPHeader{{Name: "Host", Value: "example.org"}, {Name: "X-One", Value: "1"}},
		}})
		if got, out := m.probe(t.Context(), a); got != c.want || !strings.HasPrefix(out, c.out) {
			t.Errorf("%s: %v %q, want %v %q", c.path, got, out, c.want, c.out)
		}
	}
	if host != "example.org" || seen.Get("X-One") != "1" || seen.Get("User-Agent") != userAgent || seen.Get("Accept") != "*/*" {
		t.Errorf("request with host %q and headers %v", host, seen)
	}
	if ev := <-events.Events; !strings.Contains(ev, "ProbeWarning") {
		t.Errorf("event %q about the redirect away", ev)
	}
	a := attemptOf(0, corev1.Probe{HTTPGet: &corev1.HTTPGetAction{
		Path: "/ok", Scheme: "HTTPS", Port: intstr.FromInt(portFrom(t, tlsServer.Listener.Addr().String())),
	}})
	if got, out := m.probe(t.Context(), a); got != Success {
		t.Errorf("HTTPS with an unknown certificate: %q", out)
	}
}

func TestTCP(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	m := New(Config{})
	port := portFrom(t, l.Addr().String())
	a := attemptOf(port, corev1.Probe{TCPSocket: &corev1.TCPSocketAction{Port: intstr.FromString("web")}})
	if got, out := m.probe(t.Context(), a); got != Success {
		t.Errorf("open port: %q", out)
	}
	l.Close()
	if got, out := m.probe(t.Context(), a); got != Failure || !strings.Contains(out, "connection refused") {
		t.Errorf("closed port: %v %q", got, out)
	}
	a.spec.TCPSocket.Port = intstr.FromString("nope")
	if got, out := m.probe(t.Context(), a); got != Unknown || !strings.Contains(out, `couldn't find port by name "nope"`) {
		t.Errorf("unknown port: %v %q", got, out)
	}
}

func TestGRPC(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv, status := grpc.NewServer(), health.NewServer()
	grpc_health_v1.RegisterHealthServer(srv, status)
	go srv.Serve(l)
	defer srv.Stop()
	m := New(Config{})
	service := "db"
	a := attemptOf(0, corev1.Probe{GRPC: &corev1.GRPCAction{Port: int32(portFrom(t, l.Addr().String())), Service: &service}})
	status.SetServingStatus("db", grpc_health_v1.HealthCheckResponse_SERVING)
	if got, out := m.probe(t.Context(), a); got != Success {
		t.Errorf("serving: %q", out)
	}
	status.SetServingStatus("db", grpc_health_v1.HealthCheckResponse_NOT_SERVING)
	if got, out := m.probe(t.Context(), a); got != Failure || out != `service unhealthy (responded with "NOT_SERVING")` {
		t.Errorf("not serving: %v %q", got, out)
	}
	service = "unknown"
	if got, out := m.probe(t.Context(), a); got != Failure || !strings.Contains(out, "unknown service") {
		t.Errorf("unknown service: %v %q", got, out)
	}
}

// longAnswers is a server whose errors and answers are too long.
type longAnswers struct {
	grpc_health_v1.UnimplementedHealthServer
}

func (longAnswers) Check(_ context.Context, req *grpc_health_v1.HealthCheckRequest) (*grpc_health_v1.HealthCheckResponse, error) {
	if req.Service == "error" {
		return nil, status.Error(codes.Internal, strings.Repeat("a", 1<<20))
	}
	resp := &grpc_health_v1.HealthCheckResponse{Status: grpc_health_v1.HealthCheckResponse_SERVING}
	resp.ProtoReflect().SetUnknown(protowire.AppendBytes(protowire.AppendTag(nil, 100, protowire.BytesType), make([]byte, 1<<20)))
	return resp, nil
}

// TestGRPCLimitsAnswers checks that a pod cannot make the node read long answers.
func TestGRPCLimitsAnswers(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(srv, longAnswers{})
	go func() { _ = srv.Serve(l) }()
	defer srv.Stop()
	m := New(Config{})
	for _, service := range []string{"error", "answer"} {
		a := attemptOf(0, corev1.Probe{GRPC: &corev1.GRPCAction{
			Port: int32(portFrom(t, l.Addr().String())), Service: &service,
		}})
		if got, out := m.probe(t.Context(), a); got != Failure || len(out) > maxHeader {
			t.Errorf("%s: %v with %d bytes, want a short error", service, got, len(out))
		}
	}
}

// slowRuntime needs some time to start a command, which then succeeds.
type slowRuntime time.Duration

func (r slowRuntime) ExecSync(ctx context.Context, _ string, _ []string, _ time.Duration) (int, []byte, error) {
	select {
	case <-time.After(time.Duration(r)):
		return 0, nil, nil
	case <-ctx.Done():
		return 0, nil, errors.New("failed to start exec")
	}
}

// TestSlowRuntime checks that a container is not blamed for the time that the runtime takes.
func TestSlowRuntime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := attemptOf(0, corev1.Probe{Exec: &corev1.ExecAction{Command: []string{"true"}}})
		for delay, want := range map[time.Duration]Result{time.Minute: Success, time.Hour: Unknown} {
			if got, out := New(Config{Exec: slowRuntime(delay)}).probe(t.Context(), a); got != want {
				t.Errorf("start after %s: %v %q, want %v", delay, got, out, want)
			}
		}
	})
}
