// Package dashboard serves the web page at /ui/. The page is a client of the API like any other, with the user's
// own token, so this package keeps no sessions. It only adds what the page cannot get from the API:
//
//	/ui/, /ui/assets/   the page, which scripts/dashboard builds from web/ into files/
//	/ui/oidc            requests to OpenID Connect issuers, which the page may not contact itself
//	/ui/link, LinkPath  sign-in links
//	/ui/skiff-ca.crt    the CA of the servers' certificates
//	/ui/ping            a sign of life
//	SearchPath          objects of all kinds by name
//	HistoryPath         the usage of the last hours, which the nodes keep
//
// Nothing runs and nothing is cached while nobody looks. docs/internals/adr/0045 gives the reasons.
package dashboard

import (
	"crypto/rand"
	"crypto/sha256"
	"embed"
	"encoding/json"
	"html"
	"io/fs"
	"net/http"
	"strings"
	"time"

	"skiff/server/api/adminapi"
	"skiff/server/auth/authn/oidc"
)

//go:embed all:files
var embedded embed.FS

// Files returns the built page. It is empty unless make build has run.
func Files() fs.FS {
	files, _ := fs.Sub(embedded, "files") // the name is valid
	return files
}

// responseTimeout bounds a request with its response, because anybody can send one.
const responseTimeout = time.Minute

// Page serves /ui and all paths below it, and sends browsers there from /. They need no credentials.
type Page struct {
	// URL returns that of this server, and CA the authorities of its certificate in PEM.
	URL func() string
	CA  func() []byte

	files fs.FS
	oidc  *relay
	links links
}

// New returns a Page. providers returns the issuers with which users can sign in.
func New(files fs.FS, providers func() []oidc.Provider) *Page {
	return &Page{files: files, oidc: newRelay(providers), links: links{tokens: map[[sha256.Size]byte]string{}}}
}

// ServeHTTP implements http.Handler.
func (p *Page) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	control, deadline := http.NewResponseController(w), time.Now().Add(responseTimeout)
	_ = control.SetWriteDeadline(deadline) // not supported in memory
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("Content-Security-Policy", "sandbox; default-src 'none'")
	h.Set("Cross-Origin-Resource-Policy", "same-origin")
	h.Set("X-Content-Type-Options", "nosniff")
	switch path := r.URL.Path; {
	case path == "/ui/oidc" && r.Method == http.MethodPost:
		_ = control.SetReadDeadline(deadline)
		p.oidc.ServeHTTP(w, r)
	case path == "/ui/link" && r.Method == http.MethodPost:
		_ = control.SetReadDeadline(deadline)
		adminapi.Handler(p.redeem).ServeHTTP(w, r)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		http.Error(w, "only GET is allowed", http.StatusMethodNotAllowed)
	case path == "/ui" || path == "/":
		http.Redirect(w, r, "/ui/", http.StatusFound)
	case path == "/ui/ping":
		w.WriteHeader(http.StatusNoContent)
	case path == "/ui/skiff-ca.crt":
		h.Set("Content-Security-Policy", "default-src 'none'") // a sandbox blocks downloads
		h.Set("Content-Type", "application/x-x509-ca-cert")
		_, _ = w.Write(p.CA()) // the client may be gone
	case path == "/ui/":
		p.serveDocument(w)
	case strings.HasPrefix(path, "/ui/assets/"):
		p.serveAsset(w, r, strings.TrimPrefix(path, "/ui/"))
	default:
		http.NotFound(w, r)
	}
}

// policy is the page's content security policy. Scripts and styles need the nonce: 'self' would include what tenants
// serve through the API's proxies.
const policy = "default-src 'none'; script-src 'nonce-@NONCE@'; style-src 'nonce-@NONCE@'; img-src data:; connect-src 'self'; " +
	"base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'; trusted-types 'none'"

// settings are what the page knows before the user has signed in.
type settings struct {
	// Now is the server's time in milliseconds since 1970. The clock of a box is often wrong.
	Now     int64    `json:"now"`
	Issuers []string `json:"issuers"`
}

func (p *Page) serveDocument(w http.ResponseWriter) {
	document, err := fs.ReadFile(p.files, "index.html")
	if err != nil {
		http.Error(w, "This executable was built without the dashboard. Build it with make build.", http.StatusNotFound)
		return
	}
	s := settings{Now: time.Now().UnixMilli(), Issuers: []string{}}
	for _, provider := range p.oidc.providers() {
		s.Issuers = append(s.Issuers, provider.Issuer)
	}
	encoded, _ := json.Marshal(s) // plain data
	fill := strings.NewReplacer("@NONCE@", rand.Text(), "@SETTINGS@", html.EscapeString(string(encoded)))
	h := w.Header()
	h.Set("Content-Type", "text/html; charset=utf-8")
	h.Set("Content-Security-Policy", fill.Replace(policy))
	h.Set("Cross-Origin-Opener-Policy", "same-origin")
	h.Set("Referrer-Policy", "no-referrer")
	_, _ = w.Write([]byte(fill.Replace(string(document)))) // the client may be gone
}
