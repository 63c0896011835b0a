package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// TestRestoredKeys checks that there is a decision for each key, and none for others.
func TestRestoredKeys(t *testing.T) {
	keys := configKeys()
	for _, key := range keys {
		if _, ok := restoredKeys[key]; !ok {
			t.Errorf("what happens to %s when it is restored on another box?", key)
		}
	}
	for key := range restoredKeys {
		if !slices.Contains(keys, key) {
			t.Errorf("there is no key %s", key)
		}
	}
}

func TestAdaptConfig(t *testing.T) {
	here := filepath.Join(t.TempDir(), "passphrase")
	if err := os.WriteFile(here, []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	const other = "this box does not have this address"
	for name, tc := range map[string]struct {
		text, want       string
		dir              string
		omitted, missing []string
	}{
		"nothing of the box": {text: "tls-san: [a.example, 192.0.2.9]\nnode-name: one\n", want: "tls-san: [a.example, 192.0.2.9]\nnode-name: one\n"},
		"empty":              {},
		"only comments":      {text: "# nothing yet\n", want: "# nothing yet\n"},
		"addresses": {
			text: `# the first box
node-ip:       # in the shed
  - 198.51.100.7

# open to all
bind-address: 127.0.0.1
advertise-address: 198.51.100.8
mtu: 1400`,
			want: "# the first box\n# Left out by `skiff backup restore`, " + other + `:
# node-ip:       # in the shed
#   - 198.51.100.7

# open to all
bind-address: 127.0.0.1
# Left out by ` + "`skiff backup restore`, " + other + `:
# advertise-address: 198.51.100.8
mtu: 1400`,
			omitted: []string{"node-ip: 198.51.100.7 (" + other + ")", "advertise-address: 198.51.100.8 (" + other + ")"},
		},
		"as JSON": {text: `{"node-ip": "198.51.100.7", "log-level": "debug"}`, want: "log-level: debug\n", omitted: []string{"node-ip: 198.51.100.7 (" + other + ")"}},
		"another directory": {
			text: "data-dir: /srv/old", dir: "/srv/new",
			want: "# Left out by `skiff backup restore`, restored to another directory:\n# data-dir: /srv/old\ndata-dir: /srv/new\n",
		},
		"the same directory": {text: "data-dir: /srv/old/\n", dir: "/srv/old", want: "data-dir: /srv/old/\n"},
		"a server that had joined": {
			text:    "server: https://one:6443\ntoken: secret\n",
			want:    "# Left out by `skiff backup restore`, only needed to join or to recover a cluster:\n# server: https://one:6443\n# Left out by `skiff backup restore`, only needed to join or to recover a cluster:\n# token: secret\n",
			omitted: []string{"server: https://one:6443 (only needed to join or to recover a cluster)", "token: … (only needed to join or to recover a cluster)"},
		},
		"the token for agents": {text: "token: secret\n", want: "token: secret\n"},
		"files": {
			text:    "backup-passphrase-file: " + here + "\noidc-ca-file: /none/ca.pem\nencryption-key-protection: unix:///none/kms.sock\nbackup-to: s3://a/b\n",
			want:    "backup-passphrase-file: " + here + "\noidc-ca-file: /none/ca.pem\nencryption-key-protection: unix:///none/kms.sock\nbackup-to: s3://a/b\n",
			missing: []string{"oidc-ca-file: /none/ca.pem", "encryption-key-protection: /none/kms.sock"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := tc.dir
			if dir == "" {
				dir = defaultDataDir
			}
			r := adaptConfig([]byte(tc.text), dir)
			if r.invalid != nil {
				t.Fatal(r.invalid)
			}
			if diff := cmp.Diff(tc.want, string(r.text)); diff != "" {
				t.Errorf("-want +got:\n%s", diff)
			}
			if !slices.Equal(r.omitted, tc.omitted) || !slices.Equal(r.missing, tc.missing) {
				t.Errorf("omitted %q, missing %q", r.omitted, r.missing)
			}
			if values, err := parseConfig("", r.text); err != nil || tc.dir != "" && filepath.Clean(fmt.Sprint(values["data-dir"])) != tc.dir {
				t.Errorf("the new file has %v, %v", values, err)
			}
		})
	}
	const invalid = "a: b: c"
	r := adaptConfig([]byte(invalid), defaultDataDir)
	if r.invalid == nil || strings.Contains(r.invalid.Error(), "\n") || string(r.text) != invalid {
		t.Errorf("invalid YAML: %q, %v", r.text, r.invalid)
	}
	if steps := restoreSteps("/config", r, ""); !strings.HasPrefix(steps[0], "Correct /config: ") {
		t.Errorf("the steps with invalid YAML: %q", steps)
	}
}

// restoreSteps returns the steps after a restore on a new box of a backup that was made at an address.
func restoreSteps(file string, config restoredConfig, address string) []string {
	r := restore{replacing: &replacing{}, configFile: file, config: config}
	r.contents.Header.Address = address
	return r.steps()
}

func TestRestoreSteps(t *testing.T) {
	contains := func(steps []string, part string) bool {
		return slices.ContainsFunc(steps, func(s string) bool { return strings.Contains(s, part) })
	}
	same := restoreSteps("/config", restoredConfig{}, "127.0.0.1:6443")
	if !contains(same, "skiff images import") || contains(same, "skiff agent") || contains(same, "/config") {
		t.Errorf("on the same box: %q", same)
	}
	moved := restoreSteps("/config", restoredConfig{missing: []string{"oidc-ca-file: /ca"}}, "198.51.100.7:7443")
	if !contains(moved, "know the server as 198.51.100.7:7443") || !contains(moved, "/config refers to, or change it: oidc-ca-file: /ca") {
		t.Errorf("on another box: %q", moved)
	}
}
