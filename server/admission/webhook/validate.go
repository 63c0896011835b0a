package webhook

import (
	"cmp"
	"context"
	"sync"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"skiff/server/admission"
)

// Validate implements admission.Validator. It calls all hooks concurrently. If several reject the
// write, it returns the error of the first one in their order.
func (v *Validating) Validate(ctx context.Context, a *admission.Attributes) error {
	if v.exempt.has(a) {
		return nil
	}
	hooks, err := v.hooks.get(ctx)
	if err != nil {
		return apierrors.NewInternalError(err)
	}
	if len(hooks) == 0 {
		return nil
	}
	w := newWrite(a)
	invocations, err := v.invocations(ctx, hooks, w)
	if err != nil || len(invocations) == 0 {
		return err
	}
	if ctx.Err() != nil {
		return apierrors.NewTimeoutError("request did not complete within requested timeout", 0)
	}
	answers, errs := v.askAll(ctx, invocations, w)
	for _, answer := range answers {
		if answer != nil {
			warn(w, answer)
		}
	}
	return cmp.Or(errs...)
}

// invocations returns the matching hooks, and converts the objects to the versions that they
// expect.
func (v *Validating) invocations(ctx context.Context, hooks []*hook, w *write) (list []*invocation, err error) {
	for _, h := range hooks {
		inv, err := v.match.match(ctx, h, w)
		if err != nil {
			return nil, err
		}
		if inv == nil {
			continue
		}
		if _, err := w.as(inv.kind); err != nil {
			return nil, apierrors.NewInternalError(err)
		}
		list = append(list, inv)
	}
	return list, nil
}

func (v *Validating) askAll(ctx context.Context, list []*invocation, w *write) (answers []*admissionv1.AdmissionResponse, errs []error) {
	answers, errs = make([]*admissionv1.AdmissionResponse, len(list)), make([]error, len(list))
	var group sync.WaitGroup
	for i, inv := range list {
		view := w.views[inv.kind]
		inv.place = i
		group.Go(func() {
			begin := time.Now()
			var err error
			answers[i], err = v.caller.ask(ctx, inv, w, view)
			errs[i] = v.caller.outcome(ctx, inv, w, time.Since(begin), err)
		})
	}
	group.Wait()
	return answers, errs
}
