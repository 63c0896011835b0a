package dashboard

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/server/api/adminapi"
	"skiff/server/auth/authn/oidc"
)

// maxIssuerResponse is the maximum size of an issuer's response in bytes.
const maxIssuerResponse = 256 << 10

// relay talks to OpenID Connect issuers for the page, which is a public client with the authorization code flow and
// PKCE (RFC 7636). So the page needs no exception from its policy, and issuers need not allow its origin. The
// relay has no secret and no state: it can do nothing that its caller could not do at the issuer.
type relay struct {
	providers func() []oidc.Provider
	limits    *limits
}

func newRelay(providers func() []oidc.Provider) *relay {
	return &relay{providers: providers, limits: newLimits()}
}

// oidcRequest redeems a code or a refresh token. With neither, it asks where users sign in.
type oidcRequest struct {
	Issuer       string `json:"issuer"`
	Code         string `json:"code"`
	Verifier     string `json:"verifier"`
	RedirectURI  string `json:"redirectURI"`
	RefreshToken string `json:"refreshToken"`
}

// signIn says where and how users sign in.
type signIn struct {
	Endpoint string   `json:"endpoint"`
	ClientID string   `json:"clientID"`
	Scopes   []string `json:"scopes"`
}

// metadata is a part of an issuer's discovery document (OpenID Connect Discovery 1.0, section 3).
type metadata struct {
	Issuer        string   `json:"issuer"`
	Authorization string   `json:"authorization_endpoint"`
	Token         string   `json:"token_endpoint"`
	Scopes        []string `json:"scopes_supported"`
}

// tokens is the part of a token response that the page needs (RFC 6749, sections 5.1 and 5.2).
type tokens struct {
	ID          string `json:"id_token"`
	Refresh     string `json:"refresh_token,omitempty"`
	Error       string `json:"error,omitempty"`
	Description string `json:"error_description,omitempty"`
}

func (l *relay) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	adminapi.Handler(l.answer).ServeHTTP(w, r)
}

func (l *relay) answer(r *http.Request) (any, error) {
	var req oidcRequest
	if err := adminapi.Decode(r, &req); err != nil {
		return nil, err
	}
	providers := l.providers()
	i := slices.IndexFunc(providers, func(p oidc.Provider) bool { return p.Issuer == req.Issuer })
	if i < 0 {
		return nil, apierrors.NewBadRequest("this server does not know the issuer, reload the page")
	}
	if !l.limits.allow(r) {
		return nil, apierrors.NewTooManyRequests("too many users are signing in, try again in a moment", 1)
	}
	p := providers[i]
	var about metadata
	if err := ask(r.Context(), p.Client, http.MethodGet, p.DiscoveryURL, nil, &about); err != nil {
		return nil, err
	}
	if about.Issuer != p.Issuer || !strings.HasPrefix(about.Authorization, "https://") {
		return nil, fmt.Errorf("%s does not describe how to sign in at %s with https", p.DiscoveryURL, p.Issuer)
	}
	if req.Code == "" && req.RefreshToken == "" {
		return signIn{Endpoint: about.Authorization, ClientID: p.ClientID, Scopes: about.Scopes}, nil
	}
	return redeem(r.Context(), p, about.Token, req)
}

func redeem(ctx context.Context, p oidc.Provider, endpoint string, req oidcRequest) (*tokens, error) {
	form := url.Values{"grant_type": {"refresh_token"}, "refresh_token": {req.RefreshToken}}
	if req.Code != "" {
		form = url.Values{"grant_type": {"authorization_code"}, "code": {req.Code}, "code_verifier": {req.Verifier}, "redirect_uri": {req.RedirectURI}}
	}
	form.Set("client_id", p.ClientID)
	var got tokens
	if err := ask(ctx, p.Client, http.MethodPost, endpoint, form, &got); err != nil {
		return nil, err
	}
	if got.ID == "" {
		return nil, apierrors.NewBadRequest("the issuer refused: " + cmp.Or(got.Description, got.Error, "it sent no ID token"))
	}
	return &got, nil
}

// ask sends a request to an issuer. It also decodes responses that refuse it, because they say why.
func ask(ctx context.Context, client *http.Client, method, address string, form url.Values, into any) error {
	req, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(form.Encode()))
	if err != nil {
		return err
	}
	if form != nil {
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	resp, err := client.Do(req)
	if err != nil {
		return fmt.Errorf("the server cannot reach the issuer: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode >= http.StatusInternalServerError || json.NewDecoder(io.LimitReader(resp.Body, maxIssuerResponse)).Decode(into) != nil {
		return fmt.Errorf("%s returned %s, and nothing that can be used", address, resp.Status)
	}
	return nil
}
