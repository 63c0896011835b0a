package oidc

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/apis/apiserver"
	"k8s.io/apiserver/pkg/apis/apiserver/install"
	"k8s.io/apiserver/pkg/apis/apiserver/validation"
	"k8s.io/apiserver/pkg/authentication/cel"
	"k8s.io/apiserver/plugin/pkg/authenticator/token/oidc"

	"skiff/internal/kube/configfile"
)

// scheme is created when the first file is read.
var scheme = sync.OnceValue(func() *runtime.Scheme {
	s := runtime.NewScheme()
	install.Install(s)
	return s
})

// Parse parses an AuthenticationConfiguration (apiserver.config.k8s.io, any version that upstream
// supports) in YAML or JSON. It returns all mistakes.
func Parse(text []byte, ownIssuers ...string) (*apiserver.AuthenticationConfiguration, error) {
	cfg := &apiserver.AuthenticationConfiguration{}
	if err := configfile.Decode(scheme(), text, cfg); err != nil {
		return nil, err
	}
	return cfg, Check(cfg, ownIssuers...)
}

// Check returns all mistakes in a configuration. For ownIssuers, see Config.OwnIssuers.
func Check(cfg *apiserver.AuthenticationConfiguration, ownIssuers ...string) error {
	errs := validation.ValidateAuthenticationConfiguration(compiler{}, cfg, ownIssuers)
	if err := errs.ToAggregate(); err != nil {
		return err
	}
	for i, j := range cfg.JWT {
		if j.Issuer.EgressSelectorType != "" {
			return fmt.Errorf("jwt[%d].issuer.egressSelectorType: egress selectors are not supported, remove this field", i)
		}
	}
	if cfg.Anonymous == nil {
		return nil
	}
	for i, c := range cfg.Anonymous.Conditions {
		if !strings.HasPrefix(c.Path, "/") {
			return fmt.Errorf("anonymous.conditions[%d].path: %q does not begin with /, so it would match no request", i, c.Path)
		}
	}
	return nil
}

// Issuer describes one issuer with upstream's --oidc-* flags.
type Issuer struct {
	URL, ClientID string
	// CA contains the CAs for the issuer's certificate (PEM).
	CA                            string
	UsernameClaim, UsernamePrefix string
	GroupsClaim, GroupsPrefix     string
	RequiredClaims                map[string]string
	SigningAlgorithms             []string
}

// flags has the flags for the fields of a configuration that Issuer.Configuration returns.
var flags = strings.NewReplacer(
	"jwt[0].issuer.url", "oidc-issuer-url",
	"jwt[0].issuer.audiences", "oidc-client-id",
	"jwt[0].issuer.certificateAuthority", "oidc-ca-file",
	"jwt[0].claimMappings.username", "oidc-username-claim",
	"jwt[0].claimMappings.groups", "oidc-groups-claim",
	"jwt[0].claimValidationRules", "oidc-required-claim",
)

// Configuration converts the flags to a structured configuration, or returns all mistakes in them.
// For ownIssuers, see Config.OwnIssuers.
func (i Issuer) Configuration(ownIssuers ...string) (*apiserver.AuthenticationConfiguration, error) {
	if i.URL == "" || i.ClientID == "" {
		return nil, errors.New("oidc-issuer-url and oidc-client-id are both required if any oidc- flag is set")
	}
	known := oidc.AllValidSigningAlgorithms()
	for _, a := range i.SigningAlgorithms {
		if !slices.Contains(known, a) {
			return nil, fmt.Errorf("oidc-signing-algs: %q is not one of %s", a, strings.Join(known, ", "))
		}
	}
	prefix := i.UsernamePrefix
	switch {
	case prefix == "-":
		prefix = ""
	case prefix == "" && i.UsernameClaim != "email":
		prefix = i.URL + "#"
	}
	jwt := apiserver.JWTAuthenticator{
		Issuer:        apiserver.Issuer{URL: i.URL, Audiences: []string{i.ClientID}, CertificateAuthority: i.CA},
		ClaimMappings: apiserver.ClaimMappings{Username: apiserver.PrefixedClaimOrExpression{Claim: i.UsernameClaim, Prefix: &prefix}},
	}
	if i.GroupsClaim != "" {
		jwt.ClaimMappings.Groups = apiserver.PrefixedClaimOrExpression{Claim: i.GroupsClaim, Prefix: &i.GroupsPrefix}
	}
	for _, claim := range slices.Sorted(maps.Keys(i.RequiredClaims)) {
		jwt.ClaimValidationRules = append(jwt.ClaimValidationRules, apiserver.ClaimValidationRule{Claim: claim, RequiredValue: i.RequiredClaims[claim]})
	}
	cfg := &apiserver.AuthenticationConfiguration{JWT: []apiserver.JWTAuthenticator{jwt}}
	errs := validation.ValidateAuthenticationConfiguration(compiler{}, cfg, ownIssuers)
	for _, err := range errs {
		err.Field = flags.Replace(err.Field)
	}
	return cfg, errs.ToAggregate()
}

// compiler is upstream's compiler, created for the first expression. It takes some megabytes, and
// most configurations have no expressions.
type compiler struct{}

var shared = sync.OnceValue(cel.NewDefaultCompiler)

// CompileClaimsExpression implements cel.Compiler.
func (compiler) CompileClaimsExpression(e cel.ExpressionAccessor) (cel.CompilationResult, error) {
	return shared().CompileClaimsExpression(e)
}

// CompileUserExpression implements cel.Compiler.
func (compiler) CompileUserExpression(e cel.ExpressionAccessor) (cel.CompilationResult, error) {
	return shared().CompileUserExpression(e)
}
