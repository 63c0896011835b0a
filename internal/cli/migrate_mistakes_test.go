package cli

import (
	"encoding/pem"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/internal/files/datadir"
	"skiff/internal/migrate/move"
	"skiff/internal/protocol/handover"
)

func TestLineOfEarlierAttempt(t *testing.T) {
	var server *httptest.Server
	server = httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = pem.Encode(w, &pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	}))
	defer server.Close()
	line := &move.Line{Server: server.URL, Token: "skiff." + strings.Repeat("0", 64) + ".abcdef.0123456789abcdef"}
	if _, err := askWithLine(t.Context(), line, handover.Request{Action: handover.Describe}); !isRefusal(err) || !strings.Contains(err.Error(), "earlier attempt") {
		t.Errorf("got %v", err)
	}
}

func TestK3sSettingsInUsersFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "config.yaml")
	t.Setenv("SKIFF_CONFIG", file)
	t.Setenv("SKIFF_DATA_DIR", t.TempDir())
	for _, text := range []string{"disable: [traefik]", "cluster-init: true"} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := parseSettings(datadir.Server, nil); !isInFile(err, file) || !strings.Contains(err.Error(), "(k3s); ") {
			t.Errorf("%s: got %v", text, err)
		}
	}
}
