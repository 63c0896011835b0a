package adminapi_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/server/api/adminapi"
)

func TestHandler(t *testing.T) {
	handler := adminapi.Handler(func(r *http.Request) (any, error) {
		switch r.Method {
		case http.MethodGet:
			return map[string]int{"a": 1}, nil
		case http.MethodDelete:
			return nil, nil
		case http.MethodPost:
			var request struct{ Fail bool }
			if err := adminapi.Decode(r, &request); err != nil {
				return nil, err
			}
			return nil, errors.New("the disk is full")
		case http.MethodPut:
			return nil, apierrors.NewConflict(schema.GroupResource{Resource: "servers"}, "one", errors.New("changed"))
		}
		return nil, adminapi.ErrMethod(r)
	})
	for _, tt := range []struct {
		method, body string
		code         int
		want         string
	}{
		{"GET", "", 200, `{"a":1}`},
		{"DELETE", "", 204, ""},
		{"POST", `{"fail":true}`, 503, "the disk is full"},
		{"POST", `no object`, 400, "the body must be a JSON object"},
		{"POST", `{"fail":"` + strings.Repeat("x", 1<<20) + `"}`, 400, "the body must be a JSON object"},
		{"PUT", "", 409, `"kind":"Status"`},
		{"PATCH", "", 400, "PATCH is not supported for /x"},
	} {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequest(tt.method, "/x", strings.NewReader(tt.body)))
		if w.Code != tt.code || !strings.Contains(w.Body.String(), tt.want) {
			t.Errorf("%s %.20s: %d %s, want %d %s", tt.method, tt.body, w.Code, w.Body, tt.code, tt.want)
		}
	}
}
