package policy

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/json"
	upstream "k8s.io/apiserver/pkg/admission"
	"k8s.io/apiserver/pkg/admission/plugin/cel"
	"k8s.io/apiserver/pkg/admission/plugin/policy/mutating/patch"
	celconfig "k8s.io/apiserver/pkg/apis/cel"
	strictjson "sigs.k8s.io/json"

	"skiff/internal/kube/quantity"
	"skiff/server/admission"
)

// Mutating is the plugin MutatingAdmissionPolicy.
type Mutating struct{ plugin }

// NewMutating returns the plugin.
func NewMutating(cfg Config) *Mutating {
	c := cfg.Client.AdmissionregistrationV1()
	return &Mutating{newPlugin(cfg, &source{
		policies: newObjects(cfg.Informers.MutatingAdmissionPolicies().Informer(), c.MutatingAdmissionPolicies().List, newMutatingPolicy),
		bindings: newObjects(cfg.Informers.MutatingAdmissionPolicyBindings().Informer(), c.MutatingAdmissionPolicyBindings().List, newMutatingBinding),
	})}
}

// Name implements admission.Plugin.
func (*Mutating) Name() string { return "MutatingAdmissionPolicy" }

// Admit implements admission.Mutator.
func (m *Mutating) Admit(ctx context.Context, a *admission.Attributes) error {
	if a.Object == nil {
		return nil
	}
	// Selectors see the object before any policy has changed it, match conditions after those before.
	var r round
	var list []*invocation
	err := m.each(ctx, a, func(w *write, inv *invocation) error {
		if r.write = w; inv.err != nil {
			r.fail(inv, inv.err)
		} else {
			list = append(list, inv)
		}
		return nil
	})
	if err == nil && len(list) > 0 {
		err = r.run(ctx, list)
	}
	if err != nil {
		return err
	}
	return r.denial()
}

// round is one pass of a write through the mutating policies.
type round struct {
	*write
	calls *admission.Calls
	// mutated is set once a mutation has succeeded.
	mutated bool
	// causes are the errors that are not ignored, and reason is that of the first.
	causes []metav1.StatusCause
	reason metav1.StatusReason
}

func (r *round) run(ctx context.Context, list []*invocation) error {
	if _, err := r.namespaceObject(ctx); err != nil {
		return err
	}
	r.calls = r.BeginRound("MutatingAdmissionPolicy")
	defer r.calls.EndRound()
	for _, inv := range list {
		if err := r.invoke(ctx, inv); err != nil {
			return err
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	if r.mutated {
		r.calls.Changed() // like upstream, even for the last policy, and if the object is the same
	}
	return nil
}

// invoke applies the mutations of a policy. It only returns errors that no failure policy can ignore.
func (r *round) invoke(ctx context.Context, inv *invocation) error {
	id := inv.binding.name
	if params, ok := inv.params.(metav1.Object); ok {
		id += "/" + params.GetNamespace() + "/" + params.GetName()
	}
	prog, err := inv.compile()
	if err != nil {
		return apierrors.NewInternalError(err)
	}
	if prog.conditions != nil {
		view, err := r.as(inv.kind)
		if err != nil {
			return apierrors.NewInternalError(err)
		}
		if result := prog.conditions.Match(ctx, view, inv.params, r.authorizer); !result.Matches {
			r.fail(inv, result.Error)
			return nil
		}
	}
	if !r.calls.IsDue(id) {
		return nil
	}
	for _, patcher := range prog.mutations {
		begin := time.Now()
		err := r.mutate(ctx, inv, patcher)
		r.plugin.Metrics.mutated(inv, time.Since(begin), err)
		if status, ok := errors.AsType[*apierrors.StatusError](err); ok {
			return status
		}
		r.fail(inv, err)
		r.mutated = r.mutated || err == nil
	}
	if inv.reinvoked {
		r.calls.Reinvocable(id)
	}
	return nil
}

func (r *round) mutate(ctx context.Context, inv *invocation, patcher patch.Patcher) error {
	view, err := r.as(inv.kind)
	if err != nil {
		return apierrors.NewInternalError(err)
	}
	// Given a typed object, a patcher would parse the result's quantities before they can be checked.
	before := view.VersionedObject.Object()
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(before)
	if err != nil {
		return apierrors.NewInternalError(err)
	}
	input := *view
	input.VersionedObject = upstream.NewLazyObject(&unstructured.Unstructured{Object: content})
	patched, err := patcher.Patch(ctx, patch.Request{
		MatchedResource: inv.resource, VersionedAttributes: &input, ObjectInterfaces: r.interfaces, Namespace: r.namespace,
		OptionalVariables: cel.OptionalVariableBindings{VersionedParams: inv.params, Authorizer: r.authorizer},
		TypeConverter:     lazyConverter{r.Versions, inv.kind},
	}, celconfig.RuntimeCELCostBudget)
	if err != nil {
		return err
	}
	if err := r.replace(patched, reflect.TypeOf(before).Elem(), inv.kind); err != nil {
		return apierrors.NewInternalError(err)
	}
	return nil
}

// replace replaces the write's object with the result of a patcher. typ is the Go type of the kind.
func (r *round) replace(patched runtime.Object, typ reflect.Type, kind schema.GroupVersionKind) error {
	if now := patched.GetObjectKind().GroupVersionKind(); now != kind {
		return fmt.Errorf("a policy attempted to make a %s of a %s", now, kind)
	}
	text, err := json.Marshal(patched)
	if err != nil {
		return err
	}
	// Policies may copy values from users, for example from annotations.
	if err := quantity.Check(text, func(probe []byte) error { return json.Unmarshal(probe, reflect.New(typ).Interface()) }); err != nil {
		return err
	}
	obj := reflect.New(typ).Interface().(runtime.Object)
	unknown, err := strictjson.UnmarshalStrict(text, obj)
	if err != nil {
		return err
	}
	if len(unknown) > 0 {
		return runtime.NewStrictDecodingError(unknown)
	}
	if obj, err = r.Versions.Adopt(obj, kind); err != nil {
		return fmt.Errorf("convert the object from %s: %w", kind, err)
	}
	reflect.ValueOf(r.Object).Elem().Set(reflect.ValueOf(obj).Elem())
	clear(r.views)
	return nil
}

// fail records an error, unless it is nil or the policy ignores it.
func (r *round) fail(inv *invocation, err error) {
	if err == nil || inv.ignoreFailure {
		return
	}
	if r.causes == nil {
		if r.reason = metav1.StatusReasonInvalid; inv.err != nil {
			r.reason = metav1.StatusReasonForbidden
		}
	}
	who := fmt.Sprintf("%q", inv.name)
	if inv.binding != nil {
		who = fmt.Sprintf("'%s' with binding '%s'", inv.name, inv.binding.name)
	}
	r.causes = append(r.causes, metav1.StatusCause{Message: fmt.Sprintf("policy %s denied request: %v", who, err)})
}

// denial returns the error for the recorded failures, nil if there are none.
func (r *round) denial() error {
	if r.causes == nil {
		return nil
	}
	status := forbidden(r.Attributes, "")
	status.Message, status.Reason, status.Details.Causes = r.causes[0].Message, r.reason, r.causes
	return &apierrors.StatusError{ErrStatus: status}
}
