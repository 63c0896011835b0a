package policy

import (
	"context"
	"fmt"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apiserver/pkg/admission/plugin/policy/matching"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/informers"
	"skiff/server/admission"
)

// Config configures the plugins.
type Config struct {
	// Informers must not have started.
	Informers informers.Factory
	// Client reads objects that the informers do not have yet.
	Client     kubernetes.Interface
	Params     *Params
	Authorizer authorizer.UnconditionalAuthorizer
	// Starter is the user whose writes the server's start depends on. No policy applies to them. It is
	// compared by pointer, because other users have the same name, and may be nil.
	Starter user.Info
	// Metrics may be nil.
	Metrics *Metrics
}

// plugin is what both plugins have in common.
type plugin struct {
	Config
	source  *source
	matcher *matching.Matcher
}

func newPlugin(cfg Config, s *source) plugin {
	return plugin{cfg, s, matching.NewMatcher(cfg.Informers.Namespaces().Lister(), cfg.Client)}
}

// isExempt reports whether no policy applies to a write. A broken policy must not prevent users from
// removing it or authenticating, or the server from starting.
func (p *plugin) isExempt(a *admission.Attributes) bool {
	switch a.Resource.Group {
	case authenticationv1.GroupName, authorizationv1.GroupName:
		return true
	case admissionv1.GroupName:
		switch a.Resource.Resource {
		case "validatingadmissionpolicies", "validatingadmissionpolicybindings", "mutatingadmissionpolicies", "mutatingadmissionpolicybindings":
			return true
		}
	}
	return p.Starter != nil && a.User == p.Starter
}

// invocation is one evaluation of a policy for a write, or the reason why there cannot be one.
type invocation struct {
	*policy
	// binding is nil if the policy itself has an error.
	binding *binding
	// resource and kind are the version of the object that the policy expects.
	resource schema.GroupVersionResource
	kind     schema.GroupVersionKind
	// params is nil if the policy or the binding has none.
	params runtime.Object
	err    error
}

// each calls f for the invocations of all policies that match the write, until it returns an error.
func (p *plugin) each(ctx context.Context, a *admission.Attributes, f func(*write, *invocation) error) error {
	if p.isExempt(a) {
		return nil
	}
	policies, err := p.source.get(ctx, a.Resource.Resource)
	if err != nil {
		return apierrors.NewInternalError(err)
	}
	if len(policies) == 0 {
		return nil
	}
	w := newWrite(a, p)
	for _, pol := range policies {
		if err := p.eachOf(ctx, w, pol, f); err != nil {
			return err
		}
	}
	// An evaluation that was interrupted has failed, which its policy may have ignored.
	return ctx.Err()
}

func (p *plugin) eachOf(ctx context.Context, w *write, pol bound, f func(*write, *invocation) error) error {
	ok, resource, kind, err := p.matcher.Matches(w.record, w.interfaces, pol.match)
	if !ok && err == nil {
		return nil
	}
	var params *paramKind
	if err == nil && pol.paramKind != nil {
		params, err = p.Params.kind(ctx, *pol.paramKind)
	}
	if err != nil {
		return f(w, &invocation{policy: pol.policy, err: fmt.Errorf("failed to configure policy: %w", err)})
	}
	for _, b := range pol.bindings {
		list, err := p.bind(ctx, w, b, params)
		if err != nil {
			if err := f(w, &invocation{policy: pol.policy, binding: b, err: fmt.Errorf("failed to configure binding: %w", err)}); err != nil {
				return err
			}
		}
		for _, params := range list {
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := f(w, &invocation{policy: pol.policy, binding: b, resource: resource, kind: kind, params: params}); err != nil {
				return err
			}
		}
	}
	return nil
}

// bind returns the parameters of each evaluation that a binding requires for the write.
func (p *plugin) bind(ctx context.Context, w *write, b *binding, kind *paramKind) ([]runtime.Object, error) {
	if b.match != nil {
		if ok, _, _, err := p.matcher.Matches(w.record, w.interfaces, b.match); !ok {
			return nil, err
		}
	}
	if kind == nil || b.paramRef == nil {
		return []runtime.Object{nil}, nil
	}
	return kind.collect(ctx, b.paramRef, w.Namespace)
}
