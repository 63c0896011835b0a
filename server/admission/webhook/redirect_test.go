package webhook

import (
	"net/http"
	"testing"

	"skiff/server/admission"
)

// TestRedirect checks that a webhook cannot send the server to other addresses in its network (CVE-2020-8561).
func TestRedirect(t *testing.T) {
	o := newOutside(t)
	o.answers["/elsewhere"] = allow
	o.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/hook" {
			http.Redirect(w, r, "/elsewhere", http.StatusTemporaryRedirect)
			return
		}
		o.ServeHTTP(w, r)
	})
	_, v := o.plugins(validatingConfiguration("a", o.validatingHook("/hook", nil)))
	if err := v.Validate(t.Context(), configMapWrite(admission.Create, nil)); err == nil || len(o.asked) > 0 {
		t.Errorf("the server has asked %q: %v", o.asked, err)
	}
}
