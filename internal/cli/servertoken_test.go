package cli_test

import (
	"bytes"
	"encoding/json"
	"net/http"
	"testing"
	"time"

	"skiff/internal/cli"
	"skiff/internal/pki"
	"skiff/server/cluster/join"
)

// TestServerTokenOnSlowServer checks that the time spent waiting for the server is not subtracted from a
// token's lifetime. If nothing were left, the server would apply its default of an hour.
func TestServerTokenOnSlowServer(t *testing.T) {
	p, err := pki.Open(pki.Config{Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	requests := make(chan join.ServerTokenRequest, 1)
	_, kubeconfig := serving(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == join.AuthoritiesPath {
			time.Sleep(time.Second) // the injected latency
			join.Authorities(p.Server.PEM).ServeHTTP(w, r)
			return
		}
		var request join.ServerTokenRequest
		if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
			t.Error(err)
		}
		requests <- request
		w.Header().Set("Content-Type", "application/json")
		if err := json.NewEncoder(w).Encode(pki.Token{Hash: p.Server.Hash(), ID: "abcdef", Secret: "0123456789abcdef"}.String()); err != nil {
			t.Error(err)
		}
	})
	var out bytes.Buffer
	args := []string{"skiff", "token", "create", "--kubeconfig", kubeconfig, "--role", "server", "--ttl", "1s"}
	if code := cli.Main(t.Context(), args, &out, &out); code != 0 {
		t.Fatalf("exit code %d: %s", code, &out)
	}
	if request := <-requests; request.Seconds != 1 {
		t.Errorf("asked for a lifetime of %d s, want 1", request.Seconds)
	}
}
