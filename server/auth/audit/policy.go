package audit

import (
	_ "embed"
	"fmt"

	authenticationv1 "k8s.io/api/authentication/v1"
	"k8s.io/apiserver/pkg/apis/audit"
	upstream "k8s.io/apiserver/pkg/audit"
	upstreampolicy "k8s.io/apiserver/pkg/audit/policy"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/internal/kube/configfile"
	"skiff/internal/kube/identity"
)

//go:embed policy.yaml
var builtIn []byte

// policy determines what is logged about a request.
type policy struct {
	upstream.PolicyRuleEvaluator
	// builtIn is set for the built-in policy. It has rules that a file cannot express: they depend
	// on whether a request comes from the server's own process, is a dry run, or was rejected.
	builtIn bool
	text    string
}

// loadPolicy reads a policy file in upstream's format, or returns the built-in policy if file is
// "".
func loadPolicy(file string) (*policy, error) {
	text := builtIn
	if file != "" {
		var err error
		if text, err = configfile.Read(file); err != nil {
			return nil, fmt.Errorf("audit-policy-file: %w", err)
		}
	}
	if err := configfile.Decode(upstream.Scheme, text, &audit.Policy{}); err != nil {
		return nil, fmt.Errorf("audit-policy-file: %s: %w", file, err)
	}
	rules, err := upstreampolicy.LoadPolicyFromBytes(text)
	if err != nil {
		return nil, fmt.Errorf("audit-policy-file: %s: %w", file, err)
	}
	return &policy{upstreampolicy.NewPolicyRuleEvaluator(rules), file == "", string(text)}, nil
}

// evaluate returns what to log about a request, before it is handled.
func (p *policy) evaluate(r *Request) upstream.RequestAuditConfig {
	switch {
	case !p.builtIn:
	case identity.IsOwn(r.GetUser()): // they only carry out what objects specify, and the writes of these are logged
		return upstream.RequestAuditConfig{Level: audit.LevelNone}
	case r.HTTP.Header[authenticationv1.ImpersonateUserHeader] != nil:
		return metadata()
	case r.DryRun: // it changes nothing, but returns the object
		return p.EvaluatePolicyRule(asRead{r})
	}
	return withoutSecrets(r, p.EvaluatePolicyRule(r))
}

// asRead has the attributes of a request, with the verb get.
type asRead struct{ authorizer.Attributes }

func (asRead) GetVerb() string { return "get" }

// evaluateRefused returns what to log about a rejected request that the policy omits.
func (p *policy) evaluateRefused() upstream.RequestAuditConfig {
	if !p.builtIn {
		return upstream.RequestAuditConfig{Level: audit.LevelNone}
	}
	return metadata()
}

func metadata() upstream.RequestAuditConfig {
	return upstream.RequestAuditConfig{Level: audit.LevelMetadata, OmitStages: []audit.Stage{audit.StageRequestReceived}}
}

// withoutSecrets prevents any policy from logging the content of Secrets and tokens, because the
// log would store them in plain text for longer than they are valid.
func withoutSecrets(a authorizer.Attributes, c upstream.RequestAuditConfig) upstream.RequestAuditConfig {
	if c.Level.GreaterOrEqual(audit.LevelRequest) && carriesSecrets(a) {
		c.Level = audit.LevelMetadata
	}
	return c
}

func carriesSecrets(a authorizer.Attributes) bool {
	switch a.GetAPIGroup() {
	case "":
		return a.GetResource() == "secrets" || a.GetResource() == "serviceaccounts" && a.GetSubresource() == "token"
	case "authentication.k8s.io":
		return true // token reviews, and the identity of users
	}
	return false
}
