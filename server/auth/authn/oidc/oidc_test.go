package oidc_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"errors"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	jose "github.com/go-jose/go-jose/v4"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apiserver/pkg/authentication/authenticator"

	"skiff/server/auth/authn/oidc"
	"skiff/server/auth/authn/oidc/oidctest"
)

const own = "https://kubernetes.default.svc.cluster.local"

// clock is a clock that only the test advances.
type clock struct{ time.Time }

func (c *clock) now() time.Time { return c.Time }

func flagsOf(i *oidctest.Issuer) oidc.Issuer {
	return oidc.Issuer{URL: i.URL, ClientID: "skiff", CA: i.CA(), UsernameClaim: "sub", UsernamePrefix: "-", GroupsClaim: "groups"}
}

func believing(t *testing.T, flags oidc.Issuer, now func() time.Time) *oidc.Authenticator {
	t.Helper()
	cfg, err := flags.Configuration()
	if err != nil {
		t.Fatal(err)
	}
	a, err := oidc.New(oidc.Config{Authentication: cfg, OwnIssuers: []string{own}, Logger: slog.New(slog.DiscardHandler), Now: now})
	if err != nil {
		t.Fatal(err)
	}
	return a
}

func describe(resp *authenticator.Response, ok bool, err error) string {
	switch {
	case err != nil:
		return "error: " + err.Error()
	case !ok:
		return "nobody"
	}
	return strings.Join(append([]string{resp.User.GetName()}, resp.User.GetGroups()...), " ")
}

// check authenticates token and compares the result with want. If want starts with "…", an error
// that contains the rest is sufficient.
func check(t *testing.T, a *oidc.Authenticator, what, token, want string) {
	t.Helper()
	got := describe(a.AuthenticateToken(t.Context(), token))
	if part, ok := strings.CutPrefix(want, "…"); ok && strings.HasPrefix(got, "error: ") && strings.Contains(got, part) {
		return
	}
	if got != want {
		t.Errorf("%s: got %s\nwant %s", what, got, want)
	}
}

func TestTokens(t *testing.T) {
	t.Parallel()
	i, other := oidctest.New(t, nil), oidctest.New(t, nil)
	a := believing(t, flagsOf(i), nil)
	stranger, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	type claims = map[string]any
	for what, c := range map[string]struct{ token, want string }{
		"good":                {i.Token(nil), "carol"},
		"groups":              {i.Token(claims{"groups": []string{"a", "b"}}), "carol a b"},
		"one group":           {i.Token(claims{"groups": "a"}), "carol a"},
		"another audience":    {i.Token(claims{"aud": "shop"}), `…expected audience "skiff"`},
		"expired":             {i.Token(claims{"exp": time.Now().Add(-time.Minute).Unix()}), "…token is expired"},
		"not valid yet":       {i.Token(claims{"nbf": time.Now().Add(time.Hour).Unix()}), "…before the nbf"},
		"no user":             {i.Token(claims{"sub": ""}), "…the user has no name"},
		"unsigned":            {i.Unsigned(nil), "nobody"},
		"unsigned, with text": {i.Unsigned(nil) + "xxxx", "…alg"},
		"by nobody's key":     {i.Signed(jose.ES256, stranger, "one", nil), "…not signed by any key of the issuer"},
		"by a public secret":  {i.Signed(jose.HS256, []byte(strings.Repeat("k", 32)), "one", nil), "…HS256"},
		"of another issuer":   {other.Token(nil), "nobody"},
		"by another issuer":   {other.Token(claims{"iss": i.URL}), "…not signed by any key of the issuer"},
		"no token":            {"abcdef.0123456789abcdef", "nobody"},
		"dots":                {strings.Repeat(".", 1000), "nobody"},
		// Reserved names are rejected.
		"user of the cluster":     {i.Token(claims{"sub": "system:admin"}), "…names with the prefix system: are reserved for the cluster"},
		"node":                    {i.Token(claims{"sub": "system:node:box"}), "…names with the prefix system: are reserved for the cluster"},
		"account":                 {i.Token(claims{"sub": "system:serviceaccount:kube-system:x"}), "…names with the prefix system: are reserved for the cluster"},
		"group of administrators": {i.Token(claims{"groups": []string{"a", "system:masters"}}), "…names with the prefix system: are reserved for the cluster"},
		"group of nodes, alone":   {i.Token(claims{"groups": "system:nodes"}), "…names with the prefix system: are reserved for the cluster"},
	} {
		check(t, a, what, c.token, c.want)
	}
}

// TestMappings checks that no claim mapping can produce a reserved name.
func TestMappings(t *testing.T) {
	t.Parallel()
	i := oidctest.New(t, nil)
	for what, c := range map[string]struct{ mappings, want string }{
		"claims":               {`{username: {claim: sub, prefix: ""}, groups: {claim: groups, prefix: "x:"}}`, "carol x:masters"},
		"expressions":          {`{username: {expression: 'claims.sub + "@shed"'}, groups: {expression: 'claims.groups'}}`, "carol@shed masters"},
		"a user's prefix":      {`{username: {claim: sub, prefix: "system:"}}`, `…user "system:carol": names with the prefix`},
		"a user's expression":  {`{username: {expression: '"system:" + claims.sub'}}`, `…user "system:carol": names with the prefix`},
		"a group's prefix":     {`{username: {claim: sub, prefix: ""}, groups: {claim: groups, prefix: "system:"}}`, `…group "system:masters": names with the prefix`},
		"a group's expression": {`{username: {claim: sub, prefix: ""}, groups: {expression: '["system:" + claims.groups]'}}`, `…group "system:masters": names with the prefix`},
		"no bound on the work": {`{username: {expression: '[1,2,3,4,5,6,7,8,9].map(a, [1,2,3,4,5,6,7,8,9].map(b, [1,2,3,4,5,6,7,8,9].map(c, [1,2,3,4,5,6,7,8,9].map(d, [1,2,3,4,5,6,7,8,9].map(e, claims.sub.matches("(c|a)*b")))))).size() > 0 ? "x" : "y"'}}`, "…cost limit exceeded"},
	} {
		text := "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\njwt:\n- issuer: {url: " + quoted(i.URL) +
			", audiences: [skiff], certificateAuthority: " + quoted(i.CA()) + "}\n  claimMappings: " + c.mappings + "\n"
		cfg, err := oidc.Parse([]byte(text), own)
		if err != nil {
			t.Errorf("%s: %v", what, err)
			continue
		}
		a, err := oidc.New(oidc.Config{Authentication: cfg, OwnIssuers: []string{own}, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		check(t, a, what, i.Token(map[string]any{"groups": "masters"}), c.want)
	}
}

func quoted(s string) string { return `"` + strings.ReplaceAll(s, "\n", `\n`) + `"` }

// TestKeys checks that keys are fetched again after a rotation, but not for each invalid token, and
// that removed keys are rejected.
func TestKeys(t *testing.T) {
	t.Parallel()
	i := oidctest.New(t, nil)
	c := &clock{time.Now()}
	a := believing(t, flagsOf(i), c.now)
	first := i.Token(nil)
	check(t, a, "first", first, "carol")
	i.Rotate("two")
	second := i.Token(nil)
	check(t, a, "at once", second, "…not signed by any key of the issuer")
	c.Time = c.Add(4 * time.Second)
	check(t, a, "a moment later", second, "carol")
	before := i.Asked.Load()
	for n := range 100 {
		check(t, a, "flood", i.Token(map[string]any{"sub": n})+"A", "…")
	}
	if n := i.Asked.Load() - before; n != 0 {
		t.Errorf("%d requests to the issuer for 100 invalid tokens", n)
	}
	c.Time = c.Add(11 * time.Second)
	check(t, a, "with the key of before", first, "…not signed by any key of the issuer")
	// While the issuer is unreachable, its keys remain valid.
	i.Answers(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "away", http.StatusBadGateway) })
	c.Time = c.Add(30 * time.Minute)
	check(t, a, "the issuer is away", i.Token(nil), "carol")
}

// TestTakenBack checks that a removed key becomes invalid even if no token with a new key arrives.
func TestTakenBack(t *testing.T) {
	t.Parallel()
	i := oidctest.New(t, nil)
	c := &clock{time.Now()}
	a := believing(t, flagsOf(i), c.now)
	token := i.Token(map[string]any{"exp": time.Now().Add(5 * time.Hour).Unix()})
	check(t, a, "before", token, "carol")
	i.Rotate("two")
	c.Time = c.Add(2 * time.Hour)
	check(t, a, "after", token, "…not signed by any key of the issuer")
}

// TestHostileIssuer checks that an issuer with invalid responses only affects its own users.
func TestHostileIssuer(t *testing.T) {
	t.Parallel()
	for what, c := range map[string]struct {
		answer func(http.ResponseWriter, *http.Request)
		want   string
	}{
		"endless": {func(w http.ResponseWriter, r *http.Request) { endless(w, r, `{"issuer":"`) }, "…cannot parse the response"},
		"not HTTPS": {func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "http://127.0.0.1:1/", http.StatusFound)
		}, "…the URL must use https"},
		"another's": {func(w http.ResponseWriter, _ *http.Request) {
			_, _ = w.Write([]byte(`{"issuer":"https://example.org"}`))
		}, `…describes another issuer, "https://example.org"`},
		"keys elsewhere": {nil, "…the URL must use https"},
	} {
		i := oidctest.New(t, nil)
		if c.answer == nil {
			c.answer = func(w http.ResponseWriter, _ *http.Request) {
				_, _ = w.Write([]byte(`{"issuer":"` + i.URL + `","jwks_uri":"http://127.0.0.1:1/keys"}`))
			}
		}
		i.Answers(c.answer)
		a := believing(t, flagsOf(i), nil)
		check(t, a, what, i.Token(nil), c.want)
		if _, _, err := a.AuthenticateToken(t.Context(), i.Token(nil)); !isUnavailable(err) {
			t.Errorf("%s: the error is not a 503: %v", what, err)
		}
	}
}

// isUnavailable reports whether the API server would respond with 503.
func isUnavailable(err error) bool {
	told, ok := errors.AsType[*apierrors.StatusError](err)
	return ok && apierrors.IsServiceUnavailable(told)
}

func endless(w http.ResponseWriter, r *http.Request, begin string) {
	_, _ = w.Write([]byte(begin))
	for r.Context().Err() == nil {
		if _, err := w.Write(make([]byte, 64<<10)); err != nil {
			return
		}
	}
}

// TestHanging checks that a client can cancel a request while the issuer hangs.
func TestHanging(t *testing.T) {
	t.Parallel()
	i := oidctest.New(t, nil)
	asked := make(chan struct{}, 16)
	i.Answers(func(_ http.ResponseWriter, r *http.Request) {
		asked <- struct{}{}
		<-r.Context().Done()
	})
	ctx, cancel := context.WithCancel(t.Context())
	go func() {
		<-asked
		cancel()
	}()
	if got := describe(believing(t, flagsOf(i), nil).AuthenticateToken(ctx, i.Token(nil))); got != "error: context canceled" {
		t.Errorf("canceled request: %s", got)
	}
	i.CloseClientConnections()
}

// TestFollow checks that changes of the file are applied, and that an invalid file is ignored.
func TestFollow(t *testing.T) {
	t.Parallel()
	i := oidctest.New(t, nil)
	path := filepath.Join(t.TempDir(), "authentication.yaml")
	told := make(chan string, 16)
	write := func(text string) []byte {
		if err := os.WriteFile(path+".new", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Rename(path+".new", path); err != nil {
			t.Fatal(err)
		}
		return []byte(text)
	}
	const head = "apiVersion: apiserver.config.k8s.io/v1beta1\nkind: AuthenticationConfiguration\n"
	text := write(head)
	cfg, err := oidc.Parse(text, own)
	if err != nil {
		t.Fatal(err)
	}
	a, err := oidc.New(oidc.Config{Authentication: cfg, OwnIssuers: []string{own}, Logger: slog.New(teller{slog.DiscardHandler, told})})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- a.Follow(ctx, path, text) }()
	check(t, a, "before", i.Token(nil), "nobody")
	with := head + "jwt:\n- issuer:\n    url: " + i.URL + "\n    audiences: [skiff]\n    certificateAuthority: " + quoted(i.CA()) + "\n  claimMappings:\n    username: {claim: sub, prefix: 'id:'}\n"
	for _, step := range []struct{ text, told, want string }{
		{with, "reloaded authentication-config", "id:carol"},
		{with + "rubbish: true\n", "cannot use the new authentication-config, keeping the previous one", "id:carol"},
		{with + "anonymous: {enabled: true}\n", "cannot use the new authentication-config, keeping the previous one", "id:carol"},
		{head, "reloaded authentication-config", "nobody"},
	} {
		write(step.text)
		if got := <-told; got != step.told {
			t.Errorf("logged %q, want %q", got, step.told)
		}
		check(t, a, step.told, i.Token(nil), step.want)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// teller sends log messages to a channel.
type teller struct {
	slog.Handler
	told chan string
}

func (teller) Enabled(_ context.Context, l slog.Level) bool { return l >= slog.LevelInfo }

func (t teller) Handle(_ context.Context, r slog.Record) error {
	t.told <- r.Message
	return nil
}
