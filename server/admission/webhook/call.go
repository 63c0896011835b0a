package webhook

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	admissionv1 "k8s.io/api/admission/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/uuid"
	webhookerrors "k8s.io/apiserver/pkg/admission/plugin/webhook/errors"

	"skiff/internal/tracing"
	"skiff/server/admission"
)

// caller calls webhooks.
type caller struct {
	log     *slog.Logger
	metrics *Metrics
}

// callError means that a hook could not be called or returned an invalid response. The failure
// policy applies to it.
type callError struct {
	hook string
	err  error
	// code is the HTTP status for metrics.
	code int
}

// Error implements error with upstream's message.
func (c *callError) Error() string {
	return fmt.Sprintf("failed calling webhook %q: %v", c.hook, c.err)
}

// Unwrap implements errors.Unwrap.
func (c *callError) Unwrap() error { return c.err }

// rejection means that a hook rejected the write.
type rejection struct{ *apierrors.StatusError }

// Unwrap implements errors.Unwrap.
func (r rejection) Unwrap() error { return r.StatusError }

// ask calls a hook for a write. It returns a response that allows the write, a rejection, a
// *callError, or an API error if the hook does not support dry runs.
func (c *caller) ask(ctx context.Context, inv *invocation, w *write, v *view) (_ *admissionv1.AdmissionResponse, err error) {
	ctx, span := tracing.Start(ctx, "admission webhook")
	defer func() { span.End(err) }()
	span.Set("webhook", inv.name)
	if w.DryRun && !inv.quiet {
		return nil, webhookerrors.NewDryRunUnsupportedErr(inv.name)
	}
	sent, err := request(inv, w, v, uuid.NewUUID())
	if err != nil {
		return nil, &callError{inv.name, fmt.Errorf("could not create admission objects: %w", err), 400}
	}
	way, err := inv.connect()
	if err != nil {
		return nil, &callError{inv.name, fmt.Errorf("could not get REST client: %w", err), 500}
	}
	if inv.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, inv.timeout)
		defer cancel()
	}
	var got struct { // many webhooks repeat the request, which need not be decoded
		metav1.TypeMeta `json:",inline"`
		Response        *admissionv1.AdmissionResponse `json:"response"`
	}
	if err := way.Post(ctx, sent, &got); err != nil {
		code := 503
		if status := apierrors.APIStatus(nil); errors.As(err, &status) {
			code = int(status.Status().Code)
		}
		return nil, &callError{inv.name, fmt.Errorf("failed to call webhook: %w", err), code}
	}
	answer, err := verify(&admissionv1.AdmissionReview{TypeMeta: got.TypeMeta, Response: got.Response}, sent, inv.mutates)
	if err != nil {
		return nil, &callError{inv.name, fmt.Errorf("received invalid webhook response: %w", err), 503}
	}
	annotateAnswer(ctx, inv, answer)
	if !answer.Allowed {
		return answer, rejection{webhookerrors.ToStatusErr(inv.name, answer.Result)}
	}
	return answer, nil
}

// outcome converts the result of a call to the API error for the client, nil if the write may
// continue. It also updates the metrics.
func (c *caller) outcome(ctx context.Context, inv *invocation, w *write, took time.Duration, err error) error {
	admission.AddWaiting(ctx, took)
	var failed *callError
	var refused rejection
	switch {
	case err == nil:
		c.metrics.setFailure(inv.hook, nil)
		c.metrics.observe(inv, w, took, 200, "")
		return nil
	case errors.As(err, &refused):
		c.metrics.observe(inv, w, took, int(refused.ErrStatus.Code), "no_error")
		return refused.StatusError
	case !errors.As(err, &failed):
		c.metrics.observe(inv, w, took, 0, "apiserver_internal_error")
		return err
	case !inv.ignoreFailure:
		if ctx.Err() == nil { // any client can hang up
			c.metrics.setFailure(inv.hook, failed.err)
		}
		c.metrics.observe(inv, w, took, failed.code, "calling_webhook_error")
		return apierrors.NewInternalError(failed)
	}
	c.metrics.observe(inv, w, took, failed.code, "")
	if ctx.Err() != nil {
		return apierrors.NewTimeoutError("request did not complete within requested timeout", 0)
	}
	c.metrics.failOpen(inv)
	annotateFailure(ctx, inv, w)
	inv.warnings.Do(func() {
		c.log.Warn("a webhook failed, ignoring it because of its failurePolicy", "webhook", inv.name, "resource", w.Resource.GroupResource().String(), "err", failed.err)
	})
	return nil
}
