package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"skiff/test/e2e/host"
)

// startAggregated runs an aggregated API server on a box of its own, and returns its address. Like real
// ones, it checks each request's certificate with the CAs that the cluster publishes. It answers with
// the user's groups.
func startAggregated(t *testing.T, c *trio) netip.Addr {
	t.Helper()
	h := host.New(t, host.Config{Network: c.lan, NodeName: "games"})
	server := &httptest.Server{TLS: &tls.Config{ClientAuth: tls.RequireAnyClientCert}, Config: &http.Server{ErrorLog: log.New(io.Discard, "", 0)}}
	server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch err := checkFrontProxy(c, r.TLS.PeerCertificates[0]); {
		case err != nil:
			http.Error(w, err.Error(), http.StatusUnauthorized)
		case r.URL.Path == "/apis/games.example.com/v1":
			fmt.Fprint(w, `{"kind":"APIResourceList","groupVersion":"games.example.com/v1","resources":[{"name":"players","kind":"Player","verbs":["list"]}]}`)
		case r.URL.Path == "/apis/games.example.com/v1/players":
			fmt.Fprint(w, r.Header.Values("X-Remote-Group"))
		default:
			http.NotFound(w, r)
		}
	})
	if err := h.Inside(func() (err error) { server.Listener, err = net.Listen("tcp4", ":8443"); return err }); err != nil {
		t.Fatal(err)
	}
	server.StartTLS()
	t.Cleanup(server.Close)
	return h.Addr
}

func checkFrontProxy(c *trio, certificate *x509.Certificate) error {
	for _, h := range c.servers {
		if text, err := frontProxyCAs(h); err == nil {
			roots := x509.NewCertPool()
			roots.AppendCertsFromPEM([]byte(text))
			_, err := certificate.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
			return err
		}
	}
	return errors.New("no server has the front proxy's CAs")
}

// frontProxyCAs returns the CAs that aggregated servers are told to trust.
func frontProxyCAs(h *host.Host) (string, error) {
	config, err := clientcmd.BuildConfigFromFlags("", h.Kubeconfig)
	if err != nil {
		return "", err
	}
	config.Dial = h.Dial
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return "", err
	}
	m, err := client.CoreV1().ConfigMaps(metav1.NamespaceSystem).Get(context.Background(), "extension-apiserver-authentication", metav1.GetOptions{})
	return m.Data["requestheader-client-ca-file"], err
}
