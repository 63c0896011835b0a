package dashboard

import (
	"crypto/rand"
	"crypto/sha256"
	"net/http"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/server/api/adminapi"
)

// LinkPath takes the caller's own token as a Link (POST), and returns one with the URL that a browser trades for it.
const LinkPath = "/skiff/v1/dashboard/link"

// LinkLifetime is how long a link can be used.
const LinkLifetime = 5 * time.Minute

// maxLinks limits those that wait to be used.
const maxLinks = 50

// Link is the request and the response at LinkPath and /ui/link.
type Link struct {
	Token string `json:"token,omitempty"`
	Code  string `json:"code,omitempty"`
	URL   string `json:"url,omitempty"`
}

// links has tokens by the hashes of their codes. They are only in this server's memory, so they work without a quorum.
type links struct {
	mu     sync.Mutex
	tokens map[[sha256.Size]byte]string
}

func (l *links) take(code string) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	key := sha256.Sum256([]byte(code))
	defer delete(l.tokens, key)
	return l.tokens[key]
}

// ServeLink serves LinkPath.
func (p *Page) ServeLink(r *http.Request) (any, error) {
	var link Link
	if r.Method != http.MethodPost {
		return nil, adminapi.ErrMethod(r)
	} else if err := adminapi.Decode(r, &link); err != nil {
		return nil, err
	}
	p.links.mu.Lock()
	defer p.links.mu.Unlock()
	if len(p.links.tokens) >= maxLinks {
		return nil, apierrors.NewServiceUnavailable("too many links have not been used yet; wait until they expire")
	}
	code := rand.Text()
	p.links.tokens[sha256.Sum256([]byte(code))] = link.Token
	time.AfterFunc(LinkLifetime, func() { p.links.take(code) })
	// Browsers do not send a fragment, so neither a log nor the preview of a chat gets the code.
	return Link{URL: p.URL() + "/ui/#/link/" + code}, nil
}

func (p *Page) redeem(r *http.Request) (any, error) {
	var link Link
	r.Body = http.MaxBytesReader(nil, r.Body, 256)
	if err := adminapi.Decode(r, &link); err != nil {
		return nil, err
	}
	if token := p.links.take(link.Code); token != "" {
		return Link{Token: token}, nil
	}
	return nil, apierrors.NewUnauthorized("This link has been used, has expired, or is for another server. Get a new one with skiff dashboard.")
}
