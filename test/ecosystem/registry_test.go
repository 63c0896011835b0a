package ecosystem

import (
	"crypto/tls"
	"net"
	"net/http"
	"os"
	"path/filepath"

	"github.com/rogpeppe/go-internal/testscript"
	"k8s.io/client-go/util/cert"

	"skiff/test/image"
)

// serveImage serves an image to pods and to the node, at $REGISTRY. The node trusts the CA, which is in registry.crt.
func (b *box) serveImage(ts *testscript.TestScript, img image.Image) {
	handler, err := img.Registry()
	ts.Check(err)
	chain, key, err := cert.GenerateSelfSignedCertKey(b.Addr.String(), nil, nil)
	ts.Check(err)
	pair, err := tls.X509KeyPair(chain, key)
	ts.Check(err)
	var listener net.Listener
	ts.Check(b.Inside(func() (err error) {
		listener, err = tls.Listen("tcp", net.JoinHostPort(b.Addr.String(), "0"), &tls.Config{Certificates: []tls.Certificate{pair}})
		return err
	}))
	server := &http.Server{Handler: handler}
	go server.Serve(listener)
	ts.Defer(func() { server.Close() })
	ts.Setenv("REGISTRY", listener.Addr().String())
	trusted := filepath.Join(b.DataDir, "registries", listener.Addr().String())
	ts.Check(os.MkdirAll(trusted, 0o755))
	ts.Check(os.WriteFile(filepath.Join(trusted, "ca.crt"), chain, 0o600))
	ts.Check(os.WriteFile(ts.MkAbs("registry.crt"), chain, 0o600))
}
