package webhook

import (
	"net/http"
	"strings"
	"testing"

	admissionreview "k8s.io/api/admission/v1"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/utils/ptr"

	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
)

// TestAnswers checks the result of a write depending on the hook's response and failure policy.
func TestAnswers(t *testing.T) {
	ignore := func(w *admissionv1.ValidatingWebhook) { w.FailurePolicy = ptr.To(admissionv1.Ignore) }
	for name, c := range map[string]struct {
		answer func(*admissionreview.AdmissionRequest) *admissionreview.AdmissionResponse
		change func(*admissionv1.ValidatingWebhook)
		want   string // the end of the error's text
		code   int32
	}{
		"allowed":             {answer: allow},
		"refused":             {answer: deny(&metav1.Status{Message: "too dear", Code: 403, Reason: metav1.StatusReasonForbidden}), want: `admission webhook "hook.example.com" denied the request: too dear`, code: 403},
		"refused in silence":  {answer: deny(nil), want: `admission webhook "hook.example.com" denied the request without explanation`, code: 400},
		"refused, not failed": {answer: deny(&metav1.Status{Message: "no"}), change: ignore, want: "denied the request: no", code: 400},
		"no such path":        {want: `failed calling webhook "hook.example.com": failed to call webhook: the server could not find the requested resource`, code: 500},
		"no such path, so":    {change: ignore},
		"empty":               {answer: func(*admissionreview.AdmissionRequest) *admissionreview.AdmissionResponse { return nil }, want: "failed to call webhook: decode the response: unexpected end of JSON input", code: 500},
		"other write": {
			answer: func(*admissionreview.AdmissionRequest) *admissionreview.AdmissionResponse {
				return &admissionreview.AdmissionResponse{Allowed: true, UID: "x"}
			}, want: `got "x"`, code: 500,
		},
		"a patch":     {answer: patch("[]"), want: "received invalid webhook response: validating webhook may not return response.patch", code: 500},
		"unknown CA":  {answer: allow, change: func(w *admissionv1.ValidatingWebhook) { w.ClientConfig.CABundle = nil }, want: "certificate signed by unknown authority", code: 500},
		"bad CA":      {answer: allow, change: func(w *admissionv1.ValidatingWebhook) { w.ClientConfig.CABundle = []byte("x") }, want: "caBundle contains no certificate", code: 500},
		"old version": {answer: patch("[]"), change: func(w *admissionv1.ValidatingWebhook) { w.AdmissionReviewVersions = []string{"v9", "v1beta1", "v1"} }},
		"no version":  {answer: allow, change: func(w *admissionv1.ValidatingWebhook) { w.AdmissionReviewVersions = []string{"v9"} }, want: "webhook does not accept known AdmissionReview versions (v1, v1beta1)", code: 500},
	} {
		t.Run(name, func(t *testing.T) {
			o := newOutside(t)
			if c.answer != nil {
				o.answers["/hook"] = c.answer
			}
			_, v := o.plugins(validatingConfiguration("a", o.validatingHook("/hook", c.change)))
			err := v.Validate(t.Context(), configMapWrite(admission.Create, nil))
			at.Check(t, name, err, c.want)
			if status, ok := err.(apierrors.APIStatus); (c.want != "") != ok || ok && status.Status().Code != c.code {
				t.Errorf("answered %#v, want %d", err, c.code)
			}
		})
	}
}

// TestReview checks the content of a review.
func TestReview(t *testing.T) {
	o := newOutside(t)
	o.answers["/hook"] = allow
	_, v := o.plugins(validatingConfiguration("a", o.validatingHook("/hook", nil)))
	if err := v.Validate(t.Context(), configMapWrite(admission.Update, map[string]string{"tea": "2"})); err != nil {
		t.Fatal(err)
	}
	review := o.last["/hook"]
	r := review.Request
	if review.APIVersion != "admission.k8s.io/v1" || review.Kind != "AdmissionReview" || r.UID == "" || r.Operation != admissionreview.Update ||
		r.Kind.Kind != "ConfigMap" || *r.RequestKind != r.Kind || r.Resource.Resource != "configmaps" || *r.RequestResource != r.Resource ||
		r.Namespace != "shop" || r.Name != "prices" || r.UserInfo.Username != "bob" || *r.DryRun {
		t.Errorf("%+v", review)
	}
	for what, part := range map[string]struct {
		got  []byte
		want string
	}{
		"object":    {r.Object.Raw, `"kind":"ConfigMap","apiVersion":"v1"`},
		"data":      {r.Object.Raw, `"data":{"tea":"2"}`},
		"oldObject": {r.OldObject.Raw, `"kind":"ConfigMap","apiVersion":"v1"`},
		"options":   {r.Options.Raw, `"kind":"CreateOptions","apiVersion":"meta.k8s.io/v1"`},
	} {
		if !strings.Contains(string(part.got), part.want) {
			t.Errorf("%s: %s", what, part.got)
		}
	}
}

// TestService checks that the plugin connects to a service's endpoints and verifies the certificate
// for the service's name.
func TestService(t *testing.T) {
	o := newOutside(t)
	o.answers["/hook"] = allow
	h := o.validatingHook("/hook", func(w *admissionv1.ValidatingWebhook) {
		w.ClientConfig.URL = nil
		w.ClientConfig.Service = &admissionv1.ServiceReference{Namespace: "shop", Name: "policy", Path: new("/hook")}
	})
	_, v := o.plugins(validatingConfiguration("a", h))
	// The test certificate is for example.com, so the error contains the expected name.
	at.Check(t, "certificate", v.Validate(t.Context(), configMapWrite(admission.Create, nil)), "not policy.shop.svc")
	if got := strings.Join(o.dialled, " "); got != "shop/policy:443" {
		t.Errorf("dialled %s", got)
	}
}

// TestAllAtOnce checks that all validating hooks are called concurrently, and that the first one's
// rejection is returned.
func TestAllAtOnce(t *testing.T) {
	o := newOutside(t)
	met := make(chan struct{})
	// Each hook waits for the other.
	o.answers["/first"] = func(*admissionreview.AdmissionRequest) *admissionreview.AdmissionResponse {
		met <- struct{}{}
		return &admissionreview.AdmissionResponse{Warnings: []string{"one"}, Result: &metav1.Status{Message: "first"}}
	}
	o.answers["/second"] = func(*admissionreview.AdmissionRequest) *admissionreview.AdmissionResponse {
		<-met
		return &admissionreview.AdmissionResponse{Warnings: []string{"two"}, Result: &metav1.Status{Message: "second"}}
	}
	_, v := o.plugins(
		validatingConfiguration("b", o.validatingHook("/second", nil)),
		validatingConfiguration("a", o.validatingHook("/first", nil)),
	)
	a := configMapWrite(admission.Create, nil)
	var warnings []string
	a.Warn = func(text string) { warnings = append(warnings, text) }
	at.Check(t, "both", v.Validate(t.Context(), a), "denied the request: first")
	if got := strings.Join(warnings, " "); got != "one two" {
		t.Errorf("warnings: %s", got)
	}
}

// TestErrorPage checks that clients only see the beginning of a long error response.
func TestErrorPage(t *testing.T) {
	o := newOutside(t)
	o.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
		_, _ = w.Write([]byte(strings.Repeat("sorry", 100000)))
	})
	_, v := o.plugins(validatingConfiguration("a", o.validatingHook("/hook", nil)))
	err := v.Validate(t.Context(), configMapWrite(admission.Create, nil))
	at.Check(t, "page", err, `") has prevented the request from succeeding`)
	if n := len(err.Error()); n > 2048+300 {
		t.Errorf("the client gets %d bytes", n)
	}
}

// TestIgnoredFailures checks that the log names each failing hook, but not for each write.
func TestIgnoredFailures(t *testing.T) {
	o := newOutside(t)
	o.Config.Handler = http.NotFoundHandler()
	ignore := func(w *admissionv1.ValidatingWebhook) { w.FailurePolicy = ptr.To(admissionv1.Ignore) }
	_, v := o.plugins(validatingConfiguration("a", o.validatingHook("/one", ignore), o.validatingHook("/two", ignore)))
	for range 5 {
		at.Check(t, "ignored", v.Validate(t.Context(), configMapWrite(admission.Create, nil)), "")
	}
	if log := o.log.String(); strings.Count(log, "a webhook failed") != 2 {
		t.Errorf("want one line for each hook:\n%s", log)
	}
}

// TestTimeout checks that a timeout counts as a failure, and that the hook receives the timeout.
func TestTimeout(t *testing.T) {
	o := newOutside(t)
	stop := make(chan struct{})
	defer close(stop)
	timeout := make(chan string, 1)
	o.Config.Handler = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		timeout <- r.URL.Query().Get("timeout")
		<-stop
	})
	_, v := o.plugins(validatingConfiguration("a", o.validatingHook("/hook", func(w *admissionv1.ValidatingWebhook) { w.TimeoutSeconds = ptr.To[int32](1) })))
	at.Check(t, "silent", v.Validate(t.Context(), configMapWrite(admission.Create, nil)), "context deadline exceeded")
	if got := <-timeout; got != "1s" {
		t.Errorf("told %s", got)
	}
}

// TestExempt checks that no hook is called for webhook configurations, authentication and
// authorization reviews, and writes that the server's start depends on.
func TestExempt(t *testing.T) {
	o := newOutside(t)
	o.answers["/hook"] = deny(nil)
	_, v := o.plugins(validatingConfiguration("a", o.validatingHook("/hook", nil)))
	for resource, kind := range map[string]string{
		"validatingwebhookconfigurations.admissionregistration.k8s.io": "ValidatingWebhookConfiguration",
		"tokenreviews.authentication.k8s.io":                           "TokenReview",
		"subjectaccessreviews.authorization.k8s.io":                    "SubjectAccessReview",
	} {
		a := at.Write(admission.Create, resource, &corev1.ConfigMap{}, nil, at.Bob())
		a.Kind.Kind, a.Versions = kind, twoVersions{}
		at.Check(t, resource, v.Validate(t.Context(), a), "")
	}
	at.Check(t, "others", v.Validate(t.Context(), configMapWrite(admission.Delete, nil)), "without explanation")
	own := configMapWrite(admission.Create, nil)
	own.User = starter
	at.Check(t, "the start", v.Validate(t.Context(), own), "")
	own.User = &user.DefaultInfo{Name: starter.GetName()}
	at.Check(t, "one of the same name", v.Validate(t.Context(), own), "without explanation")
}

// TestDryRun checks that dry runs only call hooks without side effects.
func TestDryRun(t *testing.T) {
	o := newOutside(t)
	o.answers["/hook"] = allow
	for class, want := range map[admissionv1.SideEffectClass]string{
		admissionv1.SideEffectClassNone: "", admissionv1.SideEffectClassNoneOnDryRun: "",
		admissionv1.SideEffectClassSome: `admission webhook "hook.example.com" does not support dry run`,
	} {
		_, v := o.plugins(validatingConfiguration("a", o.validatingHook("/hook", func(w *admissionv1.ValidatingWebhook) { w.SideEffects = &class })))
		a := configMapWrite(admission.Create, nil)
		a.DryRun = true
		at.Check(t, string(class), v.Validate(t.Context(), a), want)
	}
}
