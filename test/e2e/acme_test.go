package e2e

import (
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/miekg/dns"
	certutil "k8s.io/client-go/util/cert"

	"skiff/test/e2e/host"
)

// referee returns the executable of a package in the module test/web.
func referee(t *testing.T, pkg, name string) string {
	t.Helper()
	cmd := exec.Command("../../scripts/cached-binary", "../web", pkg, name, "-s -w")
	cmd.Stderr = os.Stderr
	path, err := cmd.Output()
	if err != nil {
		t.Fatalf("build %s: %v", name, err)
	}
	return strings.TrimSpace(string(path))
}

// acmeSite has a Pebble for each challenge, which cannot validate the others, and their DNS server with a webhook.
type acmeSite struct {
	*host.Host
	// roots is the file with the certificate of Pebble's own API.
	roots   string
	records sync.Map
}

func (a *acmeSite) listen(t *testing.T, port string) (l net.Listener) {
	if err := a.Inside(func() (err error) { l, err = net.Listen("tcp", "127.0.0.1:"+port); return err }); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// ServeDNS resolves all names to the host.
func (a *acmeSite) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	reply, q := new(dns.Msg).SetReply(query), query.Question[0]
	header := dns.RR_Header{Name: q.Name, Rrtype: q.Qtype, Class: dns.ClassINET}
	if text, ok := a.records.Load(q.Name); ok && q.Qtype == dns.TypeTXT {
		reply.Answer = []dns.RR{&dns.TXT{Hdr: header, Txt: []string{text.(string)}}}
	} else if q.Qtype == dns.TypeA {
		reply.Answer = []dns.RR{&dns.A{Hdr: header, A: a.Addr.AsSlice()}}
	}
	_ = w.WriteMsg(reply)
}

// ServeHTTP is the webhook.
func (a *acmeSite) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var record struct{ FQDN, Value string }
	if _, password, _ := r.BasicAuth(); password != "secret" || json.NewDecoder(r.Body).Decode(&record) != nil {
		w.WriteHeader(http.StatusForbidden)
	} else if r.URL.Path == "/present" {
		a.records.Store(record.FQDN, record.Value)
	}
}

// startPebble starts a CA that validates challenges at these ports. It returns the flags for Skiff, and the CA's root.
func (a *acmeSite) startPebble(t *testing.T, port, httpPort, tlsPort int) (flags []string, root []byte) {
	config := filepath.Join(a.Dir, fmt.Sprint("pebble", port))
	if err := os.WriteFile(config, fmt.Appendf(nil, `{"pebble": {"listenAddress": "127.0.0.1:%d", "managementListenAddress": "127.0.0.1:%d",
		"certificate": %[3]q, "privateKey": %[3]q, "httpPort": %d, "tlsPort": %d, "domainBlocklist": ["blocked.test"]}}`, port, port+1, a.roots, httpPort, tlsPort), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := a.Command(t.Context(), referee(t, "github.com/letsencrypt/pebble/v2/cmd/pebble", "pebble"), "-config", config, "-dnsserver", "127.0.0.1:8053")
	cmd.Env = append(cmd.Env, "PEBBLE_VA_NOSLEEP=1")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // killed with the test's context
	client := http.Client{Transport: &http.Transport{DialContext: a.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	eventually(t, "Pebble has a root", func() error {
		resp, err := client.Get(fmt.Sprintf("https://127.0.0.1:%d/roots/0", port+1))
		if err == nil {
			defer resp.Body.Close()
			root, err = io.ReadAll(resp.Body)
		}
		return err
	})
	return []string{"--acme-email", "admin@example.com", "--acme-server", fmt.Sprintf("https://127.0.0.1:%d/dir", port), "--acme-ca-file", a.roots}, root
}

func tlsIngress(name, host string) string {
	return fmt.Sprintf(`{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: %s}, spec: {tls: [{hosts: [%[2]q]}], rules: [{host: %[2]q}]}}`, name, host)
}

// TestACME gets certificates from Pebble with each kind of challenge. Each change of the CA causes new orders.
func TestACME(t *testing.T) {
	t.Parallel()
	a := &acmeSite{Host: host.New(t, host.Config{})}
	a.roots = filepath.Join(a.Dir, "pebble.pem")
	chain, key, err := certutil.GenerateSelfSignedCertKey("127.0.0.1", nil, nil)
	if err == nil {
		err = os.WriteFile(a.roots, append(chain, key...), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	go (&dns.Server{Listener: a.listen(t, "8053"), Handler: a}).ActivateAndServe()
	go http.Serve(a.listen(t, "8054"), a)
	const closed = 1

	flags, root := a.startPebble(t, 14000, 80, closed)
	a.Start(flags...)
	applyText(t, a.Host, tlsIngress("shop", "shop.test")+"\n---\n"+tlsIngress("blocked", "blocked.test")+"\n---\n"+tlsIngress("wildcard", "*.apps.test"))
	newBrowser(t, a.Host, a.Addr, root).sees(t, "https://shop.test/", "404")
	prints(t, a.Host, "describe ingress blocked", "CertificateFailed", "rejectedIdentifier")
	for _, name := range []string{"blocked.test", "a.apps.test"} {
		newBrowser(t, a.Host, a.Addr, ingressCA(t, a.Host)).sees(t, "https://"+name+"/", "404")
	}
	a.Stop()

	flags, root = a.startPebble(t, 14010, closed, 443)
	a.Start(flags...)
	newBrowser(t, a.Host, a.Addr, root).sees(t, "https://shop.test/", "404")
	a.Stop()

	flags, root = a.startPebble(t, 14020, closed, closed)
	a.Start(append(flags, "--acme-dns-webhook", "http://skiff:secret@127.0.0.1:8054")...)
	newBrowser(t, a.Host, a.Addr, root).sees(t, "https://a.apps.test/", "404")
	if secrets := a.Kubectl("get", "secrets", "-o", "name"); secrets != "" {
		t.Errorf("a tenant can read keys: %s", secrets)
	}
}
