package tlsconfig_test

import (
	"crypto/tls"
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
