package externalhttp_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/client-go/rest"

	"skiff/internal/network/externalhttp"
)

// TestOutages checks that the log says when a service fails for everybody, but not when it rejects
// the data of one client.
func TestOutages(t *testing.T) {
	status := http.StatusOK
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
	t.Cleanup(service.Close)
	file := filepath.Join(t.TempDir(), "webhook.yaml")
	text := fmt.Sprintf("apiVersion: v1\nkind: Config\nclusters: [{name: it, cluster: {server: %q}}]\ncontexts: [{name: it, context: {cluster: it}}]\ncurrent-context: it\n", service.URL)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var log bytes.Buffer
	cfg, err := externalhttp.LoadKubeconfig(file, "webhook", slog.New(slog.NewTextHandler(&log, nil)))
	if err != nil {
		t.Fatal(err)
	}
	client, err := rest.HTTPClientFor(cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		status int
		logged string
	}{
		{http.StatusOK, ""},
		{http.StatusRequestEntityTooLarge, ""},
		{http.StatusBadRequest, ""},
		{http.StatusNotFound, "returns errors"},
		{http.StatusBadGateway, ""}, // it still fails
		{http.StatusCreated, "has recovered"},
		{http.StatusUnauthorized, "returns errors"},
	} {
		log.Reset()
		status = c.status
		resp, err := client.Get(service.URL)
		if err != nil {
			t.Fatal(err)
		}
		_ = resp.Body.Close()
		if got := log.String(); !strings.Contains(got, c.logged) || c.logged == "" && got != "" {
			t.Errorf("%d: logged %q, want %q", c.status, got, c.logged)
		}
	}
}
