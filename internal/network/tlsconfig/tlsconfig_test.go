package tlsconfig_test

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"skiff/internal/network/tlsconfig"
)

func TestDefaults(t *testing.T) {
	c := tlsconfig.Options{}.Apply(&tls.Config{})
	if c.MinVersion != tls.VersionTLS12 {
		t.Errorf("the least version is %#x", c.MinVersion)
	}
	for _, id := range c.CipherSuites {
		if name := tls.CipherSuiteName(id); strings.Contains(name, "_CBC_") || !strings.HasPrefix(name, "TLS_ECDHE_") {
			t.Errorf("%s is spoken", name)
		}
	}
}

func TestParse(t *testing.T) {
	for _, tt := range []struct {
		version, suites string
		want            string
	}{
		{"", "", ""},
		{"VersionTLS13", "", ""},
		{"VersionTLS12", "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256", ""},
		{"VersionTLS10", "", "tls-min-version: \"VersionTLS10\" is neither VersionTLS12 nor VersionTLS13"},
		{"", "TLS_NONE", "tls-cipher-suites: Cipher suite TLS_NONE not supported or doesn't exist"},
		{"", "TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384", "tls-cipher-suites: HTTP/2 needs"},
	} {
		var suites []string
		if tt.suites != "" {
			suites = strings.Split(tt.suites, ",")
		}
		_, err := tlsconfig.Parse(tt.version, suites)
		if tt.want == "" != (err == nil) || err != nil && !strings.HasPrefix(err.Error(), tt.want) {
			t.Errorf("%s %s: %v", tt.version, tt.suites, err)
		}
	}
}

// TestClusterCurves includes servers that are not Skiff's, such as the kubelets of other nodes.
func TestClusterCurves(t *testing.T) {
	for _, tt := range []struct {
		name   string
		server *tls.Config
		want   tls.CurveID
	}{
		{"Skiff", tlsconfig.Options{}.Apply(&tls.Config{}), tls.X25519MLKEM768},
		{"without ML-KEM", &tls.Config{CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256}}, tls.CurveP256},
		{"TLS 1.2", &tls.Config{MaxVersion: tls.VersionTLS12}, tls.CurveP384},
	} {
		s := httptest.NewUnstartedServer(http.NotFoundHandler())
		s.TLS = tt.server
		s.StartTLS()
		defer s.Close()
		conn, err := tls.Dial("tcp", s.Listener.Addr().String(), &tls.Config{InsecureSkipVerify: true, CurvePreferences: tlsconfig.ClusterCurves})
		if err != nil {
			t.Fatalf("%s: %v", tt.name, err)
		}
		defer conn.Close()
		if got := conn.ConnectionState().CurveID; got != tt.want {
			t.Errorf("%s: got %s, want %s", tt.name, got, tt.want)
		}
	}
}
