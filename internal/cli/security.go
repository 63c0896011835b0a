package cli

import (
	"strings"

	"github.com/urfave/cli/v2"

	"skiff/server/auth/authn"
	"skiff/server/auth/authn/oidc"
	"skiff/server/config"
	"skiff/server/registry/builtin"
)

// authenticationFlags returns the flags for authentication, which have the same names as
// upstream's.
func authenticationFlags() []cli.Flag {
	return []cli.Flag{
		stringFlag("anonymous-auth", "", "requests allowed without credentials: true for all paths, false for none (default: health, version, and joining)"),
		stringFlag("authentication-config", "", "file with an AuthenticationConfiguration: issuers of ID tokens, and anonymous requests"),
		stringFlag("oidc-issuer-url", "", "OpenID Connect issuer whose ID tokens are accepted, https://HOST/PATH"),
		stringFlag("oidc-client-id", "", "audience required in the issuer's tokens"),
		stringFlag("oidc-ca-file", "", "file with the CAs for the issuer's certificate (default: the system's)"),
		stringFlag("oidc-username-claim", "sub", "claim with the user's name"),
		stringFlag("oidc-username-prefix", "", "prefix for user names, - for none (default: the issuer and #, or none for the claim email)"),
		stringFlag("oidc-groups-claim", "", "claim with the user's groups"),
		stringFlag("oidc-groups-prefix", "", "prefix for group names"),
		listFlag("oidc-required-claim", "claim required in tokens, KEY=VALUE"),
		listFlag("oidc-signing-algs", "signing algorithm accepted for tokens", "RS256"),
		stringFlag("authentication-token-webhook-config-file", "", "kubeconfig of a webhook that verifies tokens"),
		stringFlag("authentication-token-webhook-version", "v1beta1", "version of the TokenReviews sent to the webhook: v1 or v1beta1"),
		stringFlag("authentication-token-webhook-cache-ttl", "2m", "how long the webhook's answers are cached"),
		stringFlag("authorization-config", "", "file with an AuthorizationConfiguration: webhooks that decide what users may do, in addition to roles"),
		listFlag("service-account-issuer", "issuer of service account tokens, https://HOST/PATH; new tokens use the first one, tokens from all of them are accepted (default: https://kubernetes.default.svc.DOMAIN, which is always accepted)"),
		stringFlag("service-account-jwks-uri", "", "where clients find the keys of these tokens, https://HOST/PATH (default: this server)"),
		stringFlag("service-account-max-token-expiration", "", "longest lifetime of service account tokens, at least 1h (default: as requested)"),
	}
}

// admissionFlags returns the flags for admission control.
func admissionFlags() []cli.Flag {
	return []cli.Flag{
		&cli.BoolFlag{Name: "image-pull-fallback", Value: true, Usage: "while a registry is unavailable, start containers with the pull policy Always from the image on their node; never with AlwaysPullImages", EnvVars: env("image-pull-fallback")},
		listFlag("enable-admission-plugins", "admission plugin to turn on that is off by default: AlwaysPullImages"),
		listFlag("disable-admission-plugins", "admission plugin to turn off"),
		stringFlag("admission-control-config-file", "", "file with an AdmissionConfiguration, for PodSecurity, EventRateLimit and ResourceQuota"),
		stringFlag("pod-security", "", "Pod Security Standard for namespaces without a label for it: privileged, baseline or restricted (default: privileged)"),
	}
}

func (p *parser) authentication() authn.Options {
	return authn.Options{
		Anonymous: p.String("anonymous-auth"),
		File:      p.String("authentication-config"),
		OIDC: oidc.Issuer{
			URL: p.String("oidc-issuer-url"), ClientID: p.String("oidc-client-id"),
			UsernameClaim: p.String("oidc-username-claim"), UsernamePrefix: p.String("oidc-username-prefix"),
			GroupsClaim: p.String("oidc-groups-claim"), GroupsPrefix: p.String("oidc-groups-prefix"),
			RequiredClaims: p.pairs("oidc-required-claim"), SigningAlgorithms: p.list("oidc-signing-algs"),
		},
		OIDCCAFile:         p.String("oidc-ca-file"),
		WebhookFile:        p.String("authentication-token-webhook-config-file"),
		WebhookVersion:     p.String("authentication-token-webhook-version"),
		WebhookTTL:         p.pause("authentication-token-webhook-cache-ttl"),
		AccountIssuers:     p.list("service-account-issuer"),
		JWKSURI:            p.String("service-account-jwks-uri"),
		MaxTokenExpiration: p.pause("service-account-max-token-expiration"),
	}
}

func (p *parser) admission() config.Admission {
	return config.Admission{
		Enable: p.list("enable-admission-plugins"), Disable: p.list("disable-admission-plugins"),
		File: p.String("admission-control-config-file"), PodSecurity: p.String("pod-security"),
	}
}

func (p *parser) runtimeConfig() builtin.RuntimeConfig {
	c, err := builtin.ParseRuntimeConfig(p.list("runtime-config"))
	if err != nil {
		p.badf("runtime-config", "%v", err)
	}
	return c
}

// pairs returns the flag's KEY=VALUE values as a map, nil if there are none.
func (p *parser) pairs(flag string) map[string]string {
	var pairs map[string]string
	for _, s := range p.list(flag) {
		key, value, ok := strings.Cut(s, "=")
		if !ok || key == "" {
			p.badf(flag, "%q is not KEY=VALUE", s)
			continue
		}
		if pairs == nil {
			pairs = map[string]string{}
		}
		pairs[key] = value
	}
	return pairs
}
