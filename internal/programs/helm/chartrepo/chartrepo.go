// Package chartrepo downloads Helm charts from repositories, URLs and OCI registries.
//
// Helm's own code for that needs directories for its caches, links OpenPGP and a runtime for plugins, and
// decodes all of a repository's index, which can take more memory than a box has.
package chartrepo

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"skiff/internal/protocol/helmchart"
)

const (
	// maxArchive and maxIndex limit downloads, in bytes.
	maxArchive = 16 << 20
	maxIndex   = 256 << 20
	// answerTimeout limits the time until a server begins to answer.
	answerTimeout = 30 * time.Second
)

// Dial opens a connection.
type Dial = func(ctx context.Context, network, address string) (net.Conn, error)

// Download returns the archive of a chart. Errors say what to check.
func Download(ctx context.Context, s *helmchart.Source, dial Dial) ([]byte, error) {
	config, err := tlsConfig(s)
	if err != nil {
		return nil, err
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: dial, TLSClientConfig: config,
		TLSHandshakeTimeout: answerTimeout, ResponseHeaderTimeout: answerTimeout,
	}
	defer transport.CloseIdleConnections()
	archive, err := (&downloader{s, transport}).download(ctx)
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		err = fmt.Errorf("%w; if the CA is private, put its certificate into spec.repoCA", err)
	}
	return archive, err
}

func tlsConfig(s *helmchart.Source) (*tls.Config, error) {
	config := &tls.Config{InsecureSkipVerify: s.Insecure}
	if len(s.CA) > 0 {
		if config.RootCAs, _ = x509.SystemCertPool(); config.RootCAs == nil { // a box may have none
			config.RootCAs = x509.NewCertPool()
		}
		if !config.RootCAs.AppendCertsFromPEM(s.CA) {
			return nil, errors.New("spec.repoCA and spec.repoCAConfigMap contain no certificate in PEM")
		}
	}
	if len(s.Certificate) > 0 {
		pair, err := tls.X509KeyPair(s.Certificate, s.Key)
		if err != nil {
			return nil, fmt.Errorf("spec.authSecret: %w", err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

type downloader struct {
	*helmchart.Source
	transport http.RoundTripper
}

func (d *downloader) download(ctx context.Context) ([]byte, error) {
	switch {
	case strings.HasPrefix(d.Chart, "oci://"):
		return d.pull(ctx, d.Chart)
	case strings.Contains(d.Chart, "://"):
		return d.archive(ctx, d.Chart, d.Chart)
	case strings.HasPrefix(d.Repo, "oci://"):
		return d.pull(ctx, strings.TrimSuffix(d.Repo, "/")+"/"+d.Chart)
	case d.Repo == "":
		return nil, fmt.Errorf("%q is not a URL: set spec.repo, or write %scharts/FILE for a file in the data directory", d.Chart, helmchart.StaticURL)
	}
	location, err := d.locate(ctx)
	if err != nil {
		return nil, err
	}
	return d.archive(ctx, location, d.Repo)
}

// locate returns the URL of the chart's archive from the index of its repository.
func (d *downloader) locate(ctx context.Context) (string, error) {
	repo, err := url.Parse(d.Repo)
	if err != nil {
		return "", fmt.Errorf("spec.repo is not a URL: %w", errors.Unwrap(err))
	}
	index := repo.JoinPath("index.yaml")
	body, err := d.get(ctx, index.String(), d.Repo)
	if err != nil {
		return "", err
	}
	defer body.Close()
	link, err := find(io.LimitReader(body, maxIndex), d.Chart, d.Version)
	if err != nil {
		return "", fmt.Errorf("%s: %w", index.Redacted(), err)
	}
	location, err := index.Parse(link)
	if err != nil {
		return "", fmt.Errorf("%s has an invalid URL for the chart: %w", index.Redacted(), err)
	}
	if location.Host == repo.Host && location.RawQuery == "" {
		location.RawQuery = repo.RawQuery // it may be a credential
	}
	return location.String(), nil
}

func (d *downloader) archive(ctx context.Context, location, trusted string) ([]byte, error) {
	if strings.HasPrefix(location, "oci://") {
		return d.pull(ctx, location)
	}
	body, err := d.get(ctx, location, trusted)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return ReadArchive(body)
}

// ReadArchive reads the archive of a chart, unless it is too large.
func ReadArchive(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxArchive+1))
	if len(data) > maxArchive {
		return nil, fmt.Errorf("the archive is larger than %d MiB, check that it is a chart", maxArchive>>20)
	}
	return data, err
}

// get returns the body of a successful response. Only the server of the URL trusted gets the credentials.
func (d *downloader) get(ctx context.Context, location, trusted string) (io.ReadCloser, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, location, nil)
	if err != nil {
		return nil, fmt.Errorf("invalid URL: %w", errors.Unwrap(err))
	}
	own, _ := url.Parse(trusted) // it has been parsed before
	response, err := (&http.Client{Transport: basicAuth{d, own}}).Do(request)
	if err != nil {
		return nil, err
	}
	if response.StatusCode == http.StatusOK {
		return response.Body, nil
	}
	response.Body.Close()
	advice := "check spec.repo and spec.chart"
	if response.StatusCode == http.StatusUnauthorized || response.StatusCode == http.StatusForbidden {
		advice = "check the credentials in spec.authSecret"
	}
	return nil, fmt.Errorf("%s answers %d %s: %s", request.URL.Redacted(), response.StatusCode, http.StatusText(response.StatusCode), advice)
}

// basicAuth decides for each request, including redirected ones, whether it gets the credentials.
type basicAuth struct {
	*downloader
	trusted *url.URL
}

// RoundTrip implements http.RoundTripper.
func (a basicAuth) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("User-Agent", "Helm/4 skiff")
	if a.Username != "" && (a.PassCredentials || r.URL.Scheme == a.trusted.Scheme && r.URL.Host == a.trusted.Host) {
		r.SetBasicAuth(a.Username, a.Password)
	}
	return a.transport.RoundTrip(r)
}

// Service returns the service that the host name of a repository stands for, if any. Names with other suffixes may exist on
// the internet, and a tenant must not be able to take them with a service.
func Service(host string) (namespace, name string, ok bool) {
	labels := strings.Split(strings.TrimSuffix(host, ".cluster.local"), ".")
	if len(labels) != 3 || labels[2] != "svc" {
		return "", "", false
	}
	return labels[1], labels[0], true
}
