// Package webhook authorizes requests through services outside of the cluster, configured by
// upstream's AuthorizationConfiguration (KEP-3221).
//
//	chain, err := webhook.New(text, log)
//	authz.New(authz.Config{Webhooks: chain, ...})
package webhook

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apiserver/pkg/apis/apiserver"
	"k8s.io/apiserver/pkg/apis/apiserver/install"
	"k8s.io/apiserver/pkg/apis/apiserver/validation"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/apiserver/pkg/authorization/cel"
	"k8s.io/apiserver/plugin/pkg/authorizer/webhook"
	"k8s.io/apiserver/plugin/pkg/authorizer/webhook/metrics"

	"skiff/internal/kube/configfile"
	"skiff/internal/network/externalhttp"
)

// Chain is an ordered list of authorizers.
type Chain struct{ Members []Member }

// Member is a webhook, or a placeholder for the cluster's own authorizer Node or RBAC, which only
// has a type.
type Member struct {
	Type, Name string
	*webhook.WebhookAuthorizer
	timeout time.Duration
}

// scheme is created when the first file is read.
var scheme = sync.OnceValue(func() *runtime.Scheme {
	s := runtime.NewScheme()
	install.Install(s)
	return s
})

// own are the types that must be configured. Without them, nodes and the cluster's own components
// have no permissions.
var own = []string{"Node", "RBAC"}

// New parses an AuthorizationConfiguration (apiserver.config.k8s.io, any version that upstream
// supports). It returns all mistakes.
func New(text []byte, log *slog.Logger) (*Chain, error) {
	cfg := &apiserver.AuthorizationConfiguration{}
	if err := configfile.Decode(scheme(), text, cfg); err != nil {
		return nil, err
	}
	compiler := cel.NewDefaultCompiler()
	known := sets.New(append([]string{string(apiserver.TypeWebhook)}, own...)...)
	if err := validation.ValidateAuthorizationConfiguration(compiler, nil, cfg, known, sets.New(string(apiserver.TypeWebhook))).ToAggregate(); err != nil {
		return nil, err
	}
	for _, typ := range own {
		if !slices.ContainsFunc(cfg.Authorizers, func(a apiserver.AuthorizerConfiguration) bool { return string(a.Type) == typ }) {
			return nil, fmt.Errorf("authorizers: %s is missing, which the cluster's own components need", typ)
		}
	}
	chain := &Chain{}
	for _, a := range cfg.Authorizers {
		m := Member{Type: string(a.Type), Name: a.Name}
		if a.Webhook != nil {
			var err error
			if m.WebhookAuthorizer, err = one(a, compiler, log); err != nil {
				return nil, fmt.Errorf("authorizer %s: %w", a.Name, err)
			}
			m.timeout = a.Webhook.Timeout.Duration
		}
		chain.Members = append(chain.Members, m)
	}
	return chain, nil
}

func one(a apiserver.AuthorizerConfiguration, compiler cel.Compiler, log *slog.Logger) (*webhook.WebhookAuthorizer, error) {
	w := a.Webhook
	if w.ConnectionInfo.Type != apiserver.AuthorizationWebhookConnectionInfoTypeKubeConfigFile {
		return nil, errors.New("connectionInfo.type: only KubeConfigFile is supported")
	}
	client, err := externalhttp.LoadKubeconfig(*w.ConnectionInfo.KubeConfigFile, "authorization webhook "+a.Name, log)
	if err != nil {
		return nil, err
	}
	client.Timeout = w.Timeout.Duration
	onError := authorizer.DecisionNoOpinion
	if w.FailurePolicy == apiserver.FailurePolicyDeny {
		onError = authorizer.DecisionDeny
	}
	authorized, unauthorized := w.AuthorizedTTL.Duration, w.UnauthorizedTTL.Duration
	if !w.CacheAuthorizedRequests {
		authorized = 0
	}
	if !w.CacheUnauthorizedRequests {
		unauthorized = 0
	}
	retries := wait.Backoff{Duration: 250 * time.Millisecond, Jitter: 0.2, Steps: 2}
	return webhook.New(client, w.SubjectAccessReviewVersion, authorized, unauthorized, retries, onError, w.MatchConditions, a.Name, metrics.NoopAuthorizerMetrics{}, compiler)
}

// Authorize implements authorizer.UnconditionalAuthorizer. The webhook's timeout includes all
// retries.
func (m Member) Authorize(ctx context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
	ctx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	decision, reason, err := m.WebhookAuthorizer.Authorize(ctx, a)
	if err != nil {
		err = fmt.Errorf("authorization webhook %s: %w", m.Name, err)
	}
	return decision, reason, err
}
