package dashboard_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"

	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/server/auth/authn/oidc"
	"skiff/server/dashboard"
)

// TestHeaders checks that no response but the document can run as a page, and that only assets are cached.
func TestHeaders(t *testing.T) {
	page := dashboard.New(fstest.MapFS{"assets/a.js.gz": {}, "assets/a.css.gz": {}, "assets/a.html.gz": {}, "secret.gz": {}}, nil)
	for target, want := range map[string]string{
		"/ui/assets/a.js":      "200 text/javascript; charset=utf-8 max-age=31536000, immutable",
		"/ui/assets/a.css":     "200 text/css; charset=utf-8 max-age=31536000, immutable",
		"/ui/assets/a.html":    "200 text/plain; charset=utf-8 max-age=31536000, immutable",
		"/ui/assets/../secret": "404 ", "/ui/secret": "404 ", "/ui/assets/": "404 ", "/ui/oidc": "404 ",
		"/ui/": "404 ", // it was not built
		"/":    "302 text/html; charset=utf-8 no-store",
	} {
		w := send(page, "GET", target, "")
		h := w.Header()
		got := fmt.Sprint(w.Code, " ", h.Get("Content-Type"), " ", h.Get("Cache-Control"))
		if !strings.HasPrefix(got, want) || !strings.HasPrefix(h.Get("Content-Security-Policy"), "sandbox;") || h.Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s: %d %v", target, w.Code, h)
		}
	}
}

func TestSettingsAreEscaped(t *testing.T) {
	page := dashboard.New(fstest.MapFS{"index.html": {Data: []byte("@SETTINGS@")}}, func() []oidc.Provider {
		return []oidc.Provider{{Issuer: `https://id/"'><script>@NONCE@`}}
	})
	if got := send(page, "GET", "/ui/", "").Body.String(); strings.ContainsAny(got, `"'<>`) || !strings.Contains(got, "@NONCE@") {
		t.Error(got)
	}
}

// newIssuer returns a page with the issuer https://id, whose discovery document claims a name.
func newIssuer(t *testing.T, name string) *dashboard.Page {
	issuer := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch code := r.PostFormValue("code"); {
		case r.URL.Path != "/token":
			fmt.Fprintf(w, `{"issuer":%q,"authorization_endpoint":"https://id/auth","token_endpoint":"https://%s/token"}`, name, r.Host)
		case code == "used":
			http.Error(w, `{"error":"invalid_grant"}`, http.StatusBadRequest)
		case code == "crash":
			http.Error(w, `{"id_token":"half"}`, http.StatusInternalServerError)
		case code == "huge":
			fmt.Fprintf(w, `{"id_token":%q}`, strings.Repeat("x", 1<<20))
		default:
			fmt.Fprintf(w, `{"id_token":%q,"refresh_token":"next","access_token":"secret"}`, strings.ReplaceAll(r.PostForm.Encode(), "&", " "))
		}
	}))
	t.Cleanup(issuer.Close)
	return dashboard.New(nil, func() []oidc.Provider {
		return []oidc.Provider{{Issuer: "https://id", ClientID: "skiff", DiscoveryURL: issuer.URL, Client: issuer.Client()}}
	})
}

func TestSignIn(t *testing.T) {
	page := newIssuer(t, "https://id")
	for fields, want := range map[string]string{
		``: `^200 {"endpoint":"https://id/auth","clientID":"skiff"`,
		`,"code":"c","verifier":"v","redirectURI":"r"`: `^200 {"id_token":"client_id=skiff code=c code_verifier=v grant_type=authorization_code redirect_uri=r","refresh_token":"next"}`,
		`,"refreshToken":"old"`:                        `^200 {"id_token":"client_id=skiff grant_type=refresh_token refresh_token=old","refresh_token":"next"}`,
		`,"code":"used"`:                               `^400 .*invalid_grant`,
		`,"code":"crash"`:                              `^503 `,
		`,"code":"huge"`:                               `^503 `,
		`,`:                                            `^400 `,
	} {
		w := send(page, "POST", "/ui/oidc", `{"issuer":"https://id"`+fields+"}")
		if got := fmt.Sprint(w.Code, " ", w.Body); !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("%s: %.300s", fields, got)
		}
	}
	if w := send(newIssuer(t, "https://other"), "POST", "/ui/oidc", `{"issuer":"https://id","code":"c"}`); w.Code != http.StatusServiceUnavailable {
		t.Errorf("a code was sent to another issuer: %d %s", w.Code, w.Body)
	}
}

// TestHistoryOfNodes checks that nodes that fail or hang are named, and do not hide the usage of the others.
func TestHistoryOfNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := &dashboard.History{
			Authorizer: authorizer.AuthorizerFunc(func(context.Context, authorizer.Attributes) (authorizer.Decision, string, error) {
				return authorizer.DecisionAllow, "", nil
			}),
			Request: func(ctx context.Context, node, _, path string, _ []byte) (*http.Response, error) {
				code, body := http.StatusOK, `{"latest":{"cpu":1},"minutes":[{"cpu":2}]}`
				switch {
				case node == "down":
					return nil, errors.New("no route to host")
				case node == "hanging":
					<-ctx.Done()
					return nil, ctx.Err()
				case node == "old":
					code = http.StatusNotFound
				case node == "talkative":
					body = strings.Repeat(" ", 1<<20) + body
				case strings.Contains(path, "latest"):
					body = `{"latest":{"cpu":5}}`
				}
				return &http.Response{StatusCode: code, Body: io.NopCloser(strings.NewReader(body))}, nil
			},
		}
		for request, want := range map[string]string{
			"GET /?node=a&node=b&node=a":                                  `"latest":{"cpu":2,.*"minutes":\[{"cpu":4,`,
			"GET /?node=a&latest":                                         `"latest":{"cpu":5,`,
			"GET /?node=old&node=hanging&node=a&node=down&node=talkative": `"latest":{"cpu":1,.*"missing":\["down","hanging","old","talkative"\]`,
			"GET /?" + strings.Repeat("node=a&", 101):                     `"code":400`,
			"POST /?node=a":                                               `"code":400`,
		} {
			method, target, _ := strings.Cut(request, " ")
			if got := send(h, method, target, "").Body.String(); !regexp.MustCompile(want).MatchString(got) {
				t.Errorf("%.80s: %s", request, got)
			}
		}
	})
}
