package oidc_test

import (
	"testing"

	"skiff/server/auth/authn/oidc"
)

func TestFlags(t *testing.T) {
	for what, c := range map[string]struct {
		flags oidc.Issuer
		want  string
	}{
		"no client":      {oidc.Issuer{URL: "https://a"}, "oidc-issuer-url and oidc-client-id are both required if any oidc- flag is set"},
		"no HTTPS":       {oidc.Issuer{URL: "http://a", ClientID: "b", UsernameClaim: "sub"}, `oidc-issuer-url: Invalid value: "http://a": URL scheme must be https`},
		"the cluster's":  {oidc.Issuer{URL: own, ClientID: "b", UsernameClaim: "sub"}, `oidc-issuer-url: Invalid value: "` + own + `": URL must not overlap with disallowed issuers: [` + own + `]`},
		"bad algorithm":  {oidc.Issuer{URL: "https://a", ClientID: "b", SigningAlgorithms: []string{"none"}}, `oidc-signing-algs: "none" is not one of ES256, ES384, ES512, PS256, PS384, PS512, RS256, RS384, RS512`},
		"good":           {oidc.Issuer{URL: "https://a", ClientID: "b", UsernameClaim: "sub"}, "https://a#"},
		"good, by email": {oidc.Issuer{URL: "https://a", ClientID: "b", UsernameClaim: "email"}, ""},
	} {
		cfg, err := c.flags.Configuration(own)
		got := ""
		if err != nil {
			got = err.Error()
		} else {
			got = *cfg.JWT[0].ClaimMappings.Username.Prefix
		}
		if got != c.want {
			t.Errorf("%s: got %s\nwant %s", what, got, c.want)
		}
	}
}
