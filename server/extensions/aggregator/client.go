package aggregator

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/transport"
	apiregistrationv1 "k8s.io/kube-aggregator/pkg/apis/apiregistration/v1"
	"k8s.io/utils/ptr"
)

const (
	// requestTimeout bounds the aggregator's own requests, as in upstream.
	requestTimeout = 5 * time.Second
	// handshakeTimeout bounds the TLS handshake, also for requests without a deadline.
	handshakeTimeout = 10 * time.Second
	// idleTimeout is how long an unused connection is kept, and maxIdle how many are.
	idleTimeout = 90 * time.Second
	maxIdle     = 4
	// maxHeader is the size limit of a response's headers.
	maxHeader = 64 << 10
	// maxDocument is the size limit of a server's documents, and maxValues that of the number of values
	// in one: a few bytes of JSON can take hundreds in memory. Adapters for custom metrics list
	// thousands of metrics as resources, with eight values each.
	maxDocument = 4 << 20
	maxValues   = 200_000
	// aggregatorUser is the user of the aggregator's own requests, as in upstream.
	aggregatorUser = "system:kube-aggregator"
)

// client sends requests to the service of an APIService, with the front proxy's certificate. It uses
// HTTP/1.1, which supports upgrades, and spreads concurrent requests over the endpoints.
type client struct {
	spec        *apiregistrationv1.APIServiceSpec
	certificate *tls.Certificate
	// host is the service's name and port. It is not resolved.
	host      string
	transport *http.Transport
}

func newClient(services Services, spec *apiregistrationv1.APIServiceSpec, certificate *tls.Certificate) (*client, error) {
	ref, port := spec.Service, ptr.Deref(spec.Service.Port, 443)
	conf := &tls.Config{
		MinVersion: tls.VersionTLS12, ServerName: ref.Name + "." + ref.Namespace + ".svc", InsecureSkipVerify: spec.InsecureSkipTLSVerify,
		// Servers that get their CAs from the cluster may not name the current one yet.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return certificate, nil },
	}
	if len(spec.CABundle) > 0 {
		if conf.RootCAs = x509.NewCertPool(); !conf.RootCAs.AppendCertsFromPEM(spec.CABundle) {
			return nil, errors.New("unable to load root certificates: spec.caBundle contains no certificate in PEM format")
		}
	}
	return &client{
		spec: spec, certificate: certificate, host: net.JoinHostPort(conf.ServerName, strconv.Itoa(int(port))),
		transport: &http.Transport{
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return services.DialService(ctx, ref.Namespace, ref.Name, port)
			},
			TLSClientConfig: conf, TLSHandshakeTimeout: handshakeTimeout,
			MaxIdleConnsPerHost: maxIdle, IdleConnTimeout: idleTimeout, MaxResponseHeaderBytes: maxHeader,
			DisableCompression: true, // responses are passed on as they are
		},
	}, nil
}

// fits reports whether newClient would return an equivalent client.
func (c *client) fits(spec *apiregistrationv1.APIServiceSpec, certificate *tls.Certificate) bool {
	return c.certificate == certificate && (c.spec == spec || c.spec.InsecureSkipTLSVerify == spec.InsecureSkipTLSVerify &&
		bytes.Equal(c.spec.CABundle, spec.CABundle) && equality.Semantic.DeepEqual(c.spec.Service, spec.Service))
}

// closeIdle closes the idle connections. c may be nil.
func (c *client) closeIdle() {
	if c != nil {
		c.transport.CloseIdleConnections()
	}
}

func (c *client) discoveryPath() string { return "/apis/" + c.spec.Group + "/" + c.spec.Version }

// document is the response to one of the aggregator's own requests.
type document struct {
	body []byte
	etag string
}

// statusError is a response that is not a success.
type statusError struct {
	url  string
	code int
}

func (e *statusError) Error() string { return fmt.Sprintf("bad status from %s: %d", e.url, e.code) }

// get sends a request as the aggregator. It does not follow redirects. etag may be empty.
func (c *client) get(ctx context.Context, path, etag string) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+c.host+path, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Accept", "application/json")
	if etag != "" {
		req.Header.Set("If-None-Match", etag)
	}
	transport.SetAuthProxyHeaders(req, aggregatorUser, "", []string{user.SystemPrivilegedGroup}, nil)
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode/100 != 2 {
		_ = resp.Body.Close() // nothing was read
		return nil, &statusError{req.URL.String(), resp.StatusCode}
	}
	return resp, nil
}

// download reads a document in JSON.
func (c *client) download(ctx context.Context, path, etag string) (document, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := c.get(ctx, path, etag)
	if err != nil {
		return document{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(http.MaxBytesReader(nil, resp.Body, maxDocument))
	if err != nil {
		return document{}, fmt.Errorf("read %s, up to %d MiB: %w", path, maxDocument>>20, err)
	}
	if bytes.Count(body, []byte(","))+bytes.Count(body, []byte("["))+bytes.Count(body, []byte("{")) > maxValues {
		return document{}, fmt.Errorf("%s has more than %d values", path, maxValues)
	}
	return document{body, resp.Header.Get("Etag")}, nil
}
