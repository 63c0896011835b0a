package api

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/proxy"
	streams "k8s.io/apiserver/pkg/util/proxy"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	"k8s.io/streaming/pkg/httpstream/wsstream"

	"skiff/agent/kubelet/pod"
)

func writerFor(w io.Writer, asked, stream string) io.Writer {
	if asked == "All" || asked == stream {
		return w
	}
	return nil
}

// streamOptions are the streams that a client requests.
type streamOptions struct{ stdin, stdout, stderr, tty bool }

func parseStreams(q url.Values) (streamOptions, error) {
	is := func(name string) bool { v := q.Get(name); return v == "1" || v == "true" }
	o := streamOptions{stdin: is(corev1.ExecStdinParam), stdout: is(corev1.ExecStdoutParam), stderr: is(corev1.ExecStderrParam), tty: is(corev1.ExecTTYParam)}
	if o.tty {
		o.stderr = false // a terminal has only one output stream
	}
	if !o.stdin && !o.stdout && !o.stderr {
		return o, fmt.Errorf("you must specify at least 1 of stdin, stdout, stderr")
	}
	return o, nil
}

// runningContainer returns the running container that a request refers to.
func (s *Server) runningContainer(w http.ResponseWriter, r *http.Request) (pod.Container, bool) {
	found, ok := s.pod(w, r)
	if !ok {
		return pod.Container{}, false
	}
	c, ok := found.Container(r.PathValue("container"), false)
	if !ok || !c.Running {
		http.Error(w, fmt.Sprintf("container not found (%q)", r.PathValue("container")), http.StatusNotFound)
		return c, false
	}
	return c, true
}

func (s *Server) pod(w http.ResponseWriter, r *http.Request) (pod.Found, bool) {
	found, ok := s.cfg.Pods.Find(r.PathValue("namespace"), r.PathValue("pod"))
	if uid := r.PathValue("uid"); !ok || uid != "" && string(found.Pod.UID) != uid {
		http.Error(w, "pod does not exist", http.StatusNotFound)
		return found, false
	}
	return found, true
}

// streamTarget returns the running container that a request refers to, and the requested streams.
func (s *Server) streamTarget(w http.ResponseWriter, r *http.Request) (pod.Container, streamOptions, bool) {
	o, err := parseStreams(r.URL.Query())
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return pod.Container{}, o, false
	}
	c, ok := s.runningContainer(w, r)
	return c, o, ok
}

func (s *Server) exec(w http.ResponseWriter, r *http.Request) {
	c, o, ok := s.streamTarget(w, r)
	if !ok {
		return
	}
	resp, err := s.cfg.Runtime.Exec(r.Context(), &runtimeapi.ExecRequest{
		ContainerId: c.ID, Cmd: r.URL.Query()[corev1.ExecCommandParam], Tty: o.tty, Stdin: o.stdin, Stdout: o.stdout, Stderr: o.stderr,
	})
	s.stream(w, r, resp.GetUrl(), err, o)
}

func (s *Server) attach(w http.ResponseWriter, r *http.Request) {
	c, o, ok := s.streamTarget(w, r)
	if !ok {
		return
	}
	// The container's spec determines whether it has a terminal, not the client.
	if found, ok := s.cfg.Pods.Find(r.PathValue("namespace"), r.PathValue("pod")); ok {
		if spec := found.Spec(r.PathValue("container")); spec != nil && spec.TTY {
			o.tty, o.stderr = true, false
		} else {
			o.tty = false
		}
	}
	resp, err := s.cfg.Runtime.Attach(r.Context(), &runtimeapi.AttachRequest{
		ContainerId: c.ID, Tty: o.tty, Stdin: o.stdin, Stdout: o.stdout, Stderr: o.stderr,
	})
	s.stream(stallLimit{w, attachStall}, r, resp.GetUrl(), err, o)
}

// stream connects the client to the runtime's streaming server. Runtimes do not support version 5
// of the WebSocket protocol, so it is translated.
func (s *Server) stream(w http.ResponseWriter, r *http.Request, address string, err error, o streamOptions) {
	location, ok := s.location(w, address, err)
	if !ok {
		return
	}
	defer spend(r.Context(), location)
	h := s.upgradeProxy(r, location)
	if wsstream.IsWebSocketRequestWithStreamCloseProtocol(r) {
		h = streams.NewStreamTranslatorHandler(location, runtimeTransport, 0, streams.Options{Stdin: o.stdin, Stdout: o.stdout, Stderr: o.stderr, Tty: o.tty})
	}
	h.ServeHTTP(w, r)
}

// spend uses up the URL of a stream, in case the client has not. The runtime keeps unused ones for a
// minute, and with a thousand of them refuses all streams on the node.
func spend(ctx context.Context, location *url.URL) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	req := &http.Request{Method: http.MethodGet, URL: location, Header: http.Header{}, Close: true}
	if resp, err := plainTransport.RoundTrip(req.WithContext(ctx)); err == nil { // otherwise, it expires
		resp.Body.Close()
	}
}

// plainTransport connects to the runtime's streaming server without a proxy.
var plainTransport = new(http.Transport)

// upgradeProxy returns a handler that forwards a stream unchanged.
func (s *Server) upgradeProxy(r *http.Request, location *url.URL) http.Handler {
	var transport http.RoundTripper = runtimeTransport
	if wsstream.IsWebSocketRequest(r) && !wsstream.IsWebSocketRequestWithTunnelingProtocol(r) {
		transport = nil // not SPDY
	}
	return proxy.NewUpgradeAwareHandler(location, transport, false, true, responder{s})
}

func (s *Server) portForward(w http.ResponseWriter, r *http.Request) {
	found, ok := s.pod(w, r)
	if !ok {
		return
	}
	if found.Sandbox == "" {
		http.Error(w, "pod is not running", http.StatusBadRequest)
		return
	}
	tunnel := wsstream.IsWebSocketRequestWithTunnelingProtocol(r)
	req := &runtimeapi.PortForwardRequest{PodSandboxId: found.Sandbox}
	if wsstream.IsWebSocketRequest(r) && !tunnel {
		// The older WebSocket protocol has the ports in the query.
		for _, text := range r.URL.Query()[corev1.PortHeader] {
			port, err := strconv.ParseInt(text, 10, 32)
			if err != nil || port < 1 || port > 65535 {
				http.Error(w, fmt.Sprintf("invalid port %q", text), http.StatusBadRequest)
				return
			}
			req.Port = append(req.Port, int32(port))
		}
		if len(req.Port) == 0 {
			http.Error(w, `query parameter "port" is required`, http.StatusBadRequest)
			return
		}
	}
	resp, err := s.cfg.Runtime.PortForward(r.Context(), req)
	location, ok := s.location(w, resp.GetUrl(), err)
	if !ok {
		return
	}
	defer spend(r.Context(), location)
	h := s.upgradeProxy(r, location)
	if tunnel {
		h = streams.NewTunnelingHandler(h)
	}
	h.ServeHTTP(w, r)
}

func (s *Server) location(w http.ResponseWriter, address string, err error) (*url.URL, bool) {
	if err == nil {
		var u *url.URL
		if u, err = url.Parse(address); err == nil {
			return u, true
		}
	}
	code := http.StatusInternalServerError
	if status.Code(err) == codes.NotFound {
		code = http.StatusNotFound
	}
	http.Error(w, status.Convert(err).Message(), code)
	return nil, false
}

// responder writes the response if the proxy cannot connect.
type responder struct{ s *Server }

// Error implements proxy.ErrorResponder.
func (r responder) Error(w http.ResponseWriter, _ *http.Request, err error) {
	r.s.cfg.Log.Warn("cannot connect to the runtime's streaming server", "err", err)
	http.Error(w, err.Error(), http.StatusInternalServerError)
}
