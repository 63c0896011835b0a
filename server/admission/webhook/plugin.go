package webhook

import (
	"log/slog"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/informers"
	"skiff/server/admission"
	"skiff/server/admission/webhookclient"
)

// Services connects to services.
type Services = webhookclient.Services

// Config configures the plugins.
type Config struct {
	// Informers must not have started.
	Informers informers.Factory
	// Client reads objects that the informers do not have yet.
	Client     kubernetes.Interface
	Services   Services
	Authorizer authorizer.UnconditionalAuthorizer
	// Starter is the user whose writes the server's start depends on. It is compared by pointer,
	// because other users have the same name. No webhook is called for its writes, because the
	// webhook may run on nodes that wait for this server. nil means that there is no such user.
	Starter user.Info
	Logger  *slog.Logger
	// Metrics may be nil.
	Metrics *Metrics
}

// Mutating is the plugin MutatingAdmissionWebhook, which lets webhooks modify objects.
type Mutating struct {
	hooks  *source
	caller *caller
	match  *matcher
	exempt exempt
}

// Validating is the plugin ValidatingAdmissionWebhook, which lets webhooks reject objects.
type Validating struct {
	hooks  *source
	caller *caller
	match  *matcher
	exempt exempt
}

// New returns both plugins. They must come after all other mutating plugins.
func New(cfg Config) (*Mutating, *Validating) {
	c := &caller{log: cfg.Logger, metrics: cfg.Metrics}
	m, e := newMatcher(cfg), exempt{cfg.Starter}
	return &Mutating{mutatingSource(cfg), c, m, e}, &Validating{validatingSource(cfg), c, m, e}
}

// Name implements admission.Plugin.
func (*Mutating) Name() string { return "MutatingAdmissionWebhook" }

// Name implements admission.Plugin.
func (*Validating) Name() string { return "ValidatingAdmissionWebhook" }

// exempt determines for which writes no webhook is called. A broken webhook must not prevent users
// from removing it or authenticating, or the server from starting.
type exempt struct{ starter user.Info }

func (e exempt) has(a *admission.Attributes) bool {
	if e.starter != nil && a.User == e.starter {
		return true
	}
	switch a.Resource.Group {
	case authenticationv1.GroupName, authorizationv1.GroupName:
		return true
	case "admissionregistration.k8s.io":
		return configurations[a.Kind.Kind]
	}
	return false
}

var configurations = map[string]bool{
	"ValidatingWebhookConfiguration": true, "MutatingWebhookConfiguration": true,
	"ValidatingAdmissionPolicy": true, "ValidatingAdmissionPolicyBinding": true,
	"MutatingAdmissionPolicy": true, "MutatingAdmissionPolicyBinding": true,
}

// invocation describes the call of a hook, including the resource and version that it expects.
type invocation struct {
	*hook
	resource schema.GroupVersionResource
	kind     schema.GroupVersionKind
	// place is the hook's index in its round, for the audit log.
	place int
}
