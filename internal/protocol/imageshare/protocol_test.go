package imageshare

import (
	"crypto/sha256"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestProve(t *testing.T) {
	manifest := []byte(strings.Repeat("manifest", 100))
	sum := sha256.Sum256(manifest)
	if proof := Prove("one", manifest); proof == Prove("two", manifest) || proof == Prove("one", sum[:]) {
		t.Error("another node, or one that only knows the digest, has the same proof")
	}
}

func TestHolderRejects(t *testing.T) {
	for _, test := range []struct {
		method, op, body string
		want             int
	}{
		// Whoever may only read nodes/proxy must not get images.
		{http.MethodGet, OpManifest, "{}", http.StatusMethodNotAllowed},
		{http.MethodPost, OpOffer, "{", http.StatusBadRequest},
		{http.MethodPost, OpOffer, `{"image":"` + strings.Repeat("a", maxRequest) + `"}`, http.StatusBadRequest},
		{http.MethodPost, OpOffer, "{}", http.StatusNotFound}, // it has an external runtime
	} {
		w := httptest.NewRecorder()
		new(Holder).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), test.method, NodePath+test.op, strings.NewReader(test.body)))
		if w.Code != test.want {
			t.Errorf("%s %s %.20s: %d, want %d", test.method, test.op, test.body, w.Code, test.want)
		}
	}
}
