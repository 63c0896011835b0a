package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/textproto"
	"net/url"
	"os"
	"strings"
	"syscall"
	"time"

	"skiff/internal/version"
)

// Target is where messages go. Its URL is a secret, which is in no error, and not in its String.
type Target struct {
	// id identifies the URL in keys.
	id string
	// service is a key of services, and url has the scheme of the connection.
	service string
	url     url.URL
	// invalid says why nothing can be sent. That keeps no server from starting.
	invalid error
}

// parseTarget returns the target for a URL like SERVICE://HOST/..., or SERVICE+http://HOST/... without TLS.
func parseTarget(text string) *Target {
	t := &Target{id: fmt.Sprintf("%.4x", sha256.Sum256([]byte(text)))}
	u, err := url.Parse(text)
	if err != nil || u.Hostname() == "" {
		t.invalid = errors.New("it is not a URL like ntfy://ntfy.sh/TOPIC; write special characters as %XX, a comma as %2C")
		return t
	}
	name, transport, _ := strings.Cut(u.Scheme, "+")
	if name == "http" || name == "https" {
		name, transport = cmp.Or(map[string]string{"ntfy.sh": "ntfy", "hooks.slack.com": "slack"}[u.Host], "webhook"), name
	}
	u.Scheme = cmp.Or(transport, "https")
	switch s, known := services[name]; {
	case !known || u.Scheme != "http" && u.Scheme != "https":
		t.invalid = errors.New("its scheme is none of http, https, ntfy, gotify, smtp, smtps, slack, telegram and alertmanager")
	case s.complete != nil && !s.complete(u):
		t.invalid = errors.New("it does not have the form " + s.form)
	default:
		t.service, t.url = name, *u
	}
	return t
}

// String names the service and its domain. Some services have the secret in the host's first label.
func (t *Target) String() string {
	host := t.url.Hostname()
	if labels := strings.Split(host, "."); net.ParseIP(host) == nil {
		host = strings.Join(labels[max(0, len(labels)-2):], ".")
	}
	if t.invalid != nil {
		return "the URL " + t.id
	}
	return fmt.Sprintf("%s at %s (%s)", t.service, host, t.id)
}

// sendTimeout bounds an attempt.
const sendTimeout = 15 * time.Second

// Send makes one attempt.
func (t *Target) Send(ctx context.Context, m *Message) error {
	if t.invalid != nil {
		return t.invalid
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	return withoutSecrets(services[t.service].send(ctx, t.url, m))
}

// Ping tells a dead man's switch that the cluster is alive.
func (t *Target) Ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if t.invalid != nil || t.service != "webhook" {
		return errors.New("it is not a URL like https://hc-ping.com/UUID")
	}
	return withoutSecrets(call(ctx, http.MethodGet, t.url, nil))
}

// refusal is an error in this package's own words.
type refusal string

func (r refusal) Error() string { return string(r) }

// withoutSecrets returns the kind of an error. Its text can have the URL, or quote a server that repeats it.
func withoutSecrets(err error) error {
	var errno syscall.Errno
	var mail *textproto.Error
	switch {
	case err == nil, errors.As(err, new(refusal)):
		return err
	case errors.As(err, new(*net.DNSError)):
		return refusal("its host name cannot be resolved")
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return refusal("its certificate is not trusted by this box, or not valid now")
	case errors.As(err, new(tls.RecordHeaderError)), errors.Is(err, http.ErrSchemeMismatch):
		return refusal("it does not speak TLS; for plain HTTP, use http://, or a scheme like ntfy+http://")
	case errors.As(err, &mail):
		return refusal(fmt.Sprint("it answers with SMTP status ", mail.Code))
	case errors.As(err, &errno):
		return errno
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded):
		return refusal("it does not answer within " + sendTimeout.String())
	}
	return refusal("it closes the connection, or answers in another protocol")
}

// call sends a request with a body as JSON. It follows no redirect,
// which would lose the body, or lead to a page for signing in.
func call(ctx context.Context, method string, to url.URL, body any) error {
	var content []byte
	if body != nil {
		content, _ = json.Marshal(body) // plain data
	}
	req, err := http.NewRequestWithContext(ctx, method, to.String(), bytes.NewReader(content))
	if err != nil {
		return err
	}
	req.Header = http.Header{"Content-Type": {"application/json"}, "User-Agent": {"skiff/" + version.Skiff}}
	resp, err := (&http.Client{
		Transport:     &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, MaxResponseHeaderBytes: 64 << 10},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}).Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode/100 != 2 {
		return refusal(fmt.Sprintf("it answers with HTTP status %d %s", resp.StatusCode, http.StatusText(resp.StatusCode)))
	}
	return nil
}
