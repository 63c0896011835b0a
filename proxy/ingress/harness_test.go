package ingress

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	"sigs.k8s.io/yaml"

	"skiff/internal/protocol/ingressconfig"
)

// fixture is a proxy whose ports 80 and 443 are at free ones.
type fixture struct {
	testing.TB
	*server
	// plain and secure are the addresses of the ports.
	plain, secure string
	ports         []ingressconfig.Port
	certificates  []any
}

// newFixture starts a proxy, after changes that would race with it.
func newFixture(t testing.TB, changes ...func(*server)) *fixture {
	f := &fixture{TB: t}
	f.server = newServer(Config{Logger: slog.New(slog.DiscardHandler)})
	for _, change := range changes {
		change(f.server)
	}
	ctx, cancel := context.WithCancel(context.Background())
	t.Cleanup(func() { cancel(); f.background.Wait(); f.transports.close(); f.mirrors.close() })
	for public, address := range map[uint16]*string{80: &f.plain, 443: &f.secure} {
		socket, err := net.Listen("tcp", "127.0.0.1:0")
		f.must(err)
		f.serve(ctx, socket, public)
		*address, f.ports = socket.Addr().String(), append(f.ports, ingressconfig.Port{Number: public, Public: public, TLS: public == 443})
	}
	return f
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// configure loads a Config in YAML. By default, routes are for all paths and hosts on both ports, and have the backend web.
func (f *fixture) configure(text string) {
	f.Helper()
	var config ingressconfig.Config
	f.must(yaml.UnmarshalStrict([]byte(text), &config))
	if config.Ports == nil {
		config.Ports = f.ports
	}
	for i := range config.Routes {
		r := &config.Routes[i]
		r.Source = ingressconfig.Source{Kind: cmp.Or(r.Source.Kind, "Ingress"), Namespace: "shop", Name: fmt.Sprint("route", i)}
		if r.Bindings == nil {
			r.Bindings = []ingressconfig.Binding{{Port: 80}, {Port: 443}}
		}
		if r.Matches == nil {
			r.Matches = []ingressconfig.Match{{Path: ingressconfig.Condition{Type: ingressconfig.Prefix, Value: "/"}}}
		}
		if r.Backends == nil {
			r.Backends = []ingressconfig.Backend{{Service: "web", Weight: 1}}
		}
		r.ResponseHeaders = append(r.ResponseHeaders, ingressconfig.HeaderChange{Name: "Route", Add: fmt.Sprint(i)})
	}
	f.load(append([]any{&corev1.Secret{Data: config.Encode()}}, f.certificates...))
}

// setEndpoints replaces those of a service.
func (f *fixture) setEndpoints(service string, addresses ...string) {
	f.endpoints.set("/"+service, slicesOf(service, addresses...))
}

func slicesOf(service string, addresses ...string) (list []*discoveryv1.EndpointSlice) {
	for _, address := range addresses {
		at := netip.MustParseAddrPort(address)
		list = append(list, &discoveryv1.EndpointSlice{
			Name: service + address, Labels: map[string]string{discoveryv1.LabelServiceName: service}, AddressType: discoveryv1.AddressTypeIPv4,
			Ports: []discoveryv1.EndpointPort{{Port: new(int32(at.Port()))}}, Endpoints: []discoveryv1.Endpoint{{Addresses: []string{at.Addr().String()}}},
		})
	}
	return list
}

// backend starts a server for HTTP/1.1 and h2c, and returns its address.
func (f *fixture) backend(handler http.HandlerFunc) string {
	s := httptest.NewUnstartedServer(handler)
	s.Config.Protocols = &http.Protocols{}
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	f.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// echo responds with what it has received.
func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	headers, _ := json.Marshal(r.Header)
	fmt.Fprintf(w, "%s %s %s at %s\n%s\n%s", r.Method, r.Host, r.RequestURI, r.Context().Value(http.LocalAddrContextKey), headers, body)
}

// dial connects to the plain port, and sends a text in which \n stands for CRLF.
func (f *fixture) dial(text string) (net.Conn, *bufio.Reader) {
	f.Helper()
	conn, err := net.Dial("tcp", f.plain)
	f.must(err)
	f.Cleanup(func() { conn.Close() })
	f.must(conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = io.WriteString(conn, strings.ReplaceAll(text, "\n", "\r\n"))
	f.must(err)
	return conn, bufio.NewReader(conn)
}

// ask sends a request such as "GET host/path" with further lines, and returns the response as a text.
func (f *fixture) ask(request string, lines ...string) string {
	f.Helper()
	method, target, _ := strings.Cut(request, " ")
	host, path, _ := strings.Cut(target, "/")
	head, body, _ := strings.Cut(strings.Join(append(lines, ""), "\n"), "\n\n")
	if body != "" {
		head += "\n"
	}
	conn, responses := f.dial(fmt.Sprintf("%s /%s HTTP/1.1\nHost: %s\n%s\n%s", method, path, host, head, body))
	defer conn.Close()
	return f.read(responses)
}

func (f *fixture) read(responses *bufio.Reader) string {
	f.Helper()
	resp, err := http.ReadResponse(responses, nil)
	f.must(err)
	text := &strings.Builder{}
	fmt.Fprintln(text, resp.Status)
	f.must(resp.Header.Write(text))
	_, err = io.Copy(text, resp.Body)
	f.must(err)
	return strings.ReplaceAll(text.String(), "\r", "")
}

// expect checks that a response contains texts, and lacks those that begin with !.
func (f *fixture) expect(response string, texts ...string) {
	f.Helper()
	for _, text := range texts {
		if absent, negated := strings.CutPrefix(text, "!"); strings.Contains(response, absent) == negated {
			f.Errorf("want %q in the response:\n%s", text, response)
		}
	}
}

func (t *transports) close() {
	for _, one := range t.plain {
		one.CloseIdleConnections()
	}
}
