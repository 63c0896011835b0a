package probe

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/fieldpath"
)

// attempt holds the data for a single run of a probe.
type attempt struct {
	pod             *corev1.Pod
	name, id, podIP string
	spec            *corev1.Probe
	kind            Kind
}

const (
	maxOutput = 10 << 10
	// maxHeader limits a response's headers in bytes. By default, HTTP allows 10 MiB and gRPC 16 MiB,
	// which pods could make this process read every second.
	maxHeader    = 16 << 10
	userAgent    = "kube-probe/1.37"
	maxRedirects = 10
	// runtimeTimeout is the time that the runtime may take to start a command.
	runtimeTimeout = 2 * time.Minute
)

// probe runs one attempt and returns its result. Unknown means that the probe could not be carried out,
// which says nothing about the container.
func (m *Manager) probe(ctx context.Context, a attempt) (result Result, output string) {
	timeout := seconds(max(a.spec.TimeoutSeconds, 1))
	if a.spec.Exec != nil {
		return m.exec(ctx, a, timeout)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	switch {
	case a.spec.HTTPGet != nil:
		return m.http(ctx, a)
	case a.spec.TCPSocket != nil:
		return tcp(ctx, a)
	case a.spec.GRPC != nil:
		return grpcHealth(ctx, a, timeout)
	}
	return Unknown, "missing probe handler"
}

// exec runs a command. The timeout begins when it has started, which can take seconds on a busy box.
func (m *Manager) exec(ctx context.Context, a attempt, timeout time.Duration) (Result, string) {
	cmd := a.spec.Exec.Command
	if c := fieldpath.Container(a.pod, a.name); c != nil {
		var err error
		if cmd, err = expandCommand(cmd, c.Env); err != nil {
			return Unknown, err.Error()
		}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout+runtimeTimeout)
	defer cancel()
	code, out, err := m.cfg.Exec.ExecSync(ctx, a.id, cmd, timeout)
	text := string(out[:min(len(out), maxOutput)])
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return Failure, fmt.Sprintf("command timed out: %q timed out after %v", strings.Join(a.spec.Exec.Command, " "), timeout)
	case err != nil:
		return Unknown, err.Error()
	case code != 0:
		return Failure, text
	}
	return Success, text
}

// expandCommand expands variables whose values are set literally in the container's spec.
func expandCommand(cmd []string, env []corev1.EnvVar) ([]string, error) {
	values := sync.OnceValue(func() map[string]string {
		m := make(map[string]string, len(env))
		for i := range env {
			m[env[i].Name] = env[i].Value
		}
		return m
	})
	return container.ExpandCommand(cmd, func(name string) (string, bool) {
		value, ok := values()[name]
		return value, ok
	})
}

// transport opens a new connection for each probe. Reused connections would hide that a server no
// longer accepts new ones.
var transport = &http.Transport{
	TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
	DisableKeepAlives: true,
	Proxy:             nil,

	MaxResponseHeaderBytes: maxHeader,
}

func (m *Manager) http(ctx context.Context, a attempt) (Result, string) {
	req, err := request(ctx, a)
	if err != nil {
		return Unknown, err.Error()
	}
	away := ""
	client := &http.Client{Transport: transport, CheckRedirect: func(req *http.Request, via []*http.Request) error {
		if req.URL.Hostname() != via[0].URL.Hostname() {
			away = req.URL.String()
			return http.ErrUseLastResponse
		}
		if len(via) >= maxRedirects {
			return errors.New("stopped after 10 redirects")
		}
		return nil
	}}
	resp, err := client.Do(req)
	if err != nil {
		return Failure, err.Error()
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxOutput))
	switch {
	case err != nil:
		return Failure, err.Error()
	case resp.StatusCode < 200 || resp.StatusCode >= 400:
		return Failure, fmt.Sprintf("HTTP probe failed with statuscode: %d", resp.StatusCode)
	case away != "":
		m.cfg.Events.Event(container.Ref(a.pod, a.name), corev1.EventTypeWarning, "ProbeWarning", fmt.Sprintf("%s probe warning: Probe terminated redirects, Response body: %s", a.kind, body))
	}
	return Success, string(body)
}

// request builds an HTTP probe's request.
func request(ctx context.Context, a attempt) (*http.Request, error) {
	h := a.spec.HTTPGet
	port, err := portOf(h.Port, a)
	if err != nil {
		return nil, err
	}
	u, err := url.Parse(h.Path)
	if err != nil {
		u = &url.URL{Path: h.Path}
	}
	u.Scheme = strings.ToLower(string(h.Scheme))
	u.Scheme = cmp.Or(u.Scheme, "http")
	host := cmp.Or(h.Host, a.podIP)
	u.Host = net.JoinHostPort(host, strconv.Itoa(port))
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, u.String(), nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("User-Agent", userAgent)
	req.Header.Set("Accept", "*/*")
	own := http.Header{}
	for _, header := range h.HTTPHeaders {
		switch {
		case strings.EqualFold(header.Name, "Host"):
			req.Host = header.Value
		default:
			own.Add(header.Name, header.Value)
		}
	}
	for name, values := range own {
		if len(values) == 1 && values[0] == "" && (name == "Accept" || name == "User-Agent") {
			req.Header.Del(name)
			if name == "User-Agent" {
				req.Header.Set(name, "") // otherwise net/http sets its default
			}
			continue
		}
		req.Header[name] = values
	}
	return req, nil
}

func tcp(ctx context.Context, a attempt) (Result, string) {
	port, err := portOf(a.spec.TCPSocket.Port, a)
	if err != nil {
		return Unknown, err.Error()
	}
	host := cmp.Or(a.spec.TCPSocket.Host, a.podIP)
	var d net.Dialer
	conn, err := d.DialContext(ctx, "tcp", net.JoinHostPort(host, strconv.Itoa(port)))
	if err != nil {
		return Failure, err.Error()
	}
	conn.Close()
	return Success, ""
}

// portOf returns the number of a port, which may be the name of one of the container's ports.
func portOf(p intstr.IntOrString, a attempt) (int, error) {
	if p.Type == intstr.Int {
		return p.IntValue(), checkPort(p.IntValue())
	}
	if c := fieldpath.Container(a.pod, a.name); c != nil {
		for _, port := range c.Ports {
			if port.Name == p.StrVal {
				return int(port.ContainerPort), checkPort(int(port.ContainerPort))
			}
		}
	}
	n, err := strconv.Atoi(p.StrVal)
	if err != nil {
		return 0, fmt.Errorf("couldn't find port by name %q in container %q", p.StrVal, a.name)
	}
	return n, checkPort(n)
}

func checkPort(n int) error {
	if n <= 0 || n > 65535 {
		return fmt.Errorf("invalid port number: %d", n)
	}
	return nil
}

// Request returns the request for an HTTP action. Lifecycle hooks use it as well.
func Request(ctx context.Context, pod *corev1.Pod, containerName, podIP string, h *corev1.HTTPGetAction) (*http.Request, error) {
	return request(ctx, attempt{pod: pod, name: containerName, podIP: podIP, spec: &corev1.Probe{HTTPGet: h}})
}

// Transport returns the transport of HTTP probes. It uses no proxy, reuses no connections, and does
// not verify certificates.
func Transport() http.RoundTripper { return transport }
