package authn

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"skiff/server/auth/authn/oidc"
)

const structured = `apiVersion: apiserver.config.k8s.io/v1
kind: AuthenticationConfiguration
`

// TestOpenPaths tests which paths need no credentials, depending on the flag and the file. The
// paths for joining never need them.
func TestOpenPaths(t *testing.T) {
	for _, c := range []struct{ flag, file, want string }{
		{"", "", "/cacerts /skiff/v1/servers /skiff/v1/migration/box /healthz /livez /readyz /version"},
		{"true", "", ""}, // all
		{"false", "", "/cacerts /skiff/v1/servers /skiff/v1/migration/box"},
		{"", structured, "/cacerts /skiff/v1/servers /skiff/v1/migration/box /healthz /livez /readyz /version"},
		{"", structured + "anonymous: {enabled: false}", "/cacerts /skiff/v1/servers /skiff/v1/migration/box"},
		{"", structured + "anonymous: {enabled: true}", ""},
		{"", structured + "anonymous: {enabled: true, conditions: [{path: /livez}, {path: /openid/v1/jwks}]}", "/cacerts /skiff/v1/servers /skiff/v1/migration/box /livez /openid/v1/jwks"},
		{"false", structured, "/cacerts /skiff/v1/servers /skiff/v1/migration/box"},
	} {
		a := Options{Anonymous: c.flag, Text: c.file}
		cfg, err := a.Configuration("cluster.local")
		if err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(a.anonymous(cfg), " "); got != c.want {
			t.Errorf("%q, %q: got %s, want %s", c.flag, c.file, got, c.want)
		}
	}
}

func TestAuthenticationMistakes(t *testing.T) {
	file := filepath.Join(t.TempDir(), "authentication.yaml")
	if err := os.WriteFile(file, []byte(structured+"anonymous: {enabled: true}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	relative := filepath.Join(t.TempDir(), "authentication.yaml")
	if err := os.WriteFile(relative, []byte(structured+"anonymous: {enabled: true, conditions: [{path: livez}]}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, a := range map[string]Options{
		"": {File: file, MaxTokenExpiration: time.Hour},
		`anonymous-auth: invalid value "maybe", expected true or false`:                                                    {Anonymous: "maybe"},
		"authentication-config: anonymous: anonymous-auth is set as well, remove one of them":                              {File: file, Anonymous: "true"},
		"authentication-config: it cannot be combined with the oidc- flags, remove these":                                  {File: file, OIDC: oidc.Issuer{URL: "https://id"}},
		"oidc-issuer-url and oidc-client-id are both required if any oidc- flag is set":                                    {OIDC: oidc.Issuer{GroupsClaim: "groups"}},
		"authentication-config: open /none: no such file or directory":                                                     {File: "/none"},
		`oidc-issuer-url: Invalid value: "http://id": URL scheme must be https`:                                            {OIDC: oidc.Issuer{URL: "http://id", ClientID: "skiff", UsernameClaim: "sub"}},
		"authentication-config: /dev/null is empty":                                                                        {File: "/dev/null"},
		`authentication-config: anonymous.conditions[0].path: "livez" does not begin with /, so it would match no request`: {File: relative},
		"oidc-ca-file: open /none: no such file or directory":                                                              {OIDCCAFile: "/none"},
		"authentication-token-webhook-config-file: open /none: no such file or directory":                                  {WebhookFile: "/none"},
		`service-account-issuer: invalid first issuer "http://tokens.example.org", expected https://HOST/PATH`:             {AccountIssuers: []string{"http://tokens.example.org", "api"}},
		"service-account-issuer: kubernetes/serviceaccount is reserved for tokens in Secrets":                              {AccountIssuers: []string{"https://tokens.example.org", "kubernetes/serviceaccount"}},
		`service-account-jwks-uri: invalid URL "tokens.example.org/keys", expected https://HOST/PATH`:                      {JWKSURI: "tokens.example.org/keys"},
		"service-account-max-token-expiration: 1m0s is not between 1h and 2^32 seconds":                                    {MaxTokenExpiration: time.Minute},
	} {
		got := ""
		if err := errors.Join(a.Validate("cluster.local")...); err != nil {
			got = err.Error()
		}
		if got != want {
			t.Errorf("got %s\nwant %s", got, want)
		}
	}
}
