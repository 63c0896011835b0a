package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
)

// TestJSONPatchLimits checks the number of operations, and copies that double the object (CVE-2019-1002100).
func TestJSONPatchLimits(t *testing.T) {
	f := newFixture(t, nil)
	if code, body := do(t, f, http.MethodPost, podsPath, podJSON, "Content-Type", "application/json"); code != http.StatusCreated {
		t.Fatalf("%d %s", code, body)
	}
	// An unknown field would be dropped after the patch, so only the limit can reject these copies.
	copies := func(n int) (operations string) {
		for i := range n {
			operations += fmt.Sprintf(`{"op":"copy","from":"/spec","path":"/spec/x%d"},`, i)
		}
		return operations
	}
	const test = `{"op":"test","path":"/metadata/name","value":"p"}`
	for operations, want := range map[string]int{
		strings.Repeat(test+",", 10): http.StatusOK, strings.Repeat(test+",", 10000): http.StatusRequestEntityTooLarge,
		copies(2): http.StatusOK, copies(14): http.StatusUnprocessableEntity,
	} {
		if code, body := do(t, f, http.MethodPatch, podsPath+"/p", "["+operations+test+"]", "Content-Type", "application/json-patch+json"); code != want {
			t.Errorf("%d operations: %d %.300s, want %d", strings.Count(operations, "{")+1, code, body, want)
		}
	}
}
