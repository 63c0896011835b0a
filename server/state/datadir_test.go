package state

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"skiff/internal/files/datadir"
	"skiff/internal/pki"
	"skiff/server/config"
)

// TestCheckCluster checks that a data directory with missing or foreign parts is rejected before
// the server generates new ones.
func TestCheckCluster(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(t *testing.T, dir string)
		err    string
	}{
		"all as it was": {func(*testing.T, string) {}, ""},
		"no identities": {func(t *testing.T, dir string) { remove(t, dir, "pki") }, "lacks the cluster's CAs and keys, which belong in "},
		"no state":      {func(t *testing.T, dir string) { remove(t, dir, "store") }, "lacks the cluster's state, which belongs in "},
		"other identities": {func(t *testing.T, dir string) {
			remove(t, dir, "pki")
			openPKI(t, dir)
		}, "belongs to a different cluster than the rest of"},
		"damaged identities": {func(t *testing.T, dir string) {
			if err := os.WriteFile(filepath.Join(dir, "pki", "server-ca.crt"), []byte("x"), 0o600); err != nil {
				t.Fatal(err)
			}
		}, "is damaged, restore it from a backup"},
	} {
		t.Run(name, func(t *testing.T) {
			c := startup{&config.Config{DataDir: t.TempDir()}}
			if err := os.Mkdir(datadir.Store(c.DataDir), 0o700); err != nil {
				t.Fatal(err)
			}
			m := datadir.Marker{Authority: openPKI(t, c.DataDir).Server.Hash()}
			tc.change(t, c.DataDir)
			err := c.checkCluster(m)
			if tc.err == "" && err != nil || tc.err != "" && (err == nil || !strings.Contains(err.Error(), tc.err)) {
				t.Errorf("error %v, want %q", err, tc.err)
			}
		})
	}
	c := startup{&config.Config{DataDir: t.TempDir()}}
	if err := c.checkCluster(datadir.Marker{}); err != nil {
		t.Errorf("new directory: %v", err)
	}
}

// TestKeepKubeconfig checks that a user's kubeconfig is neither replaced, nor recorded as one to delete.
func TestKeepKubeconfig(t *testing.T) {
	dir, err := datadir.Open(t.TempDir(), datadir.Server)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	c := startup{&config.Config{DisableAgent: true, WriteKubeconfig: filepath.Join(t.TempDir(), "config")}}
	if err := os.WriteFile(c.WriteKubeconfig, []byte("clusters: [{name: work}]"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := c.makeExternal(dir); err == nil || !strings.Contains(err.Error(), "has other clusters") || len(dir.Marker().External) > 0 {
		t.Errorf("%v, recorded %q", err, dir.Marker().External)
	}
	if err := dir.Update(func(m *datadir.Marker) { m.Kubeconfig = c.WriteKubeconfig }); err != nil {
		t.Fatal(err)
	}
	if err := c.makeExternal(dir); err != nil {
		t.Errorf("after users have added clusters to the server's own file: %v", err)
	}
}

func openPKI(t *testing.T, dir string) *pki.PKI {
	t.Helper()
	p, err := pki.Open(pki.Config{Dir: filepath.Join(dir, "pki")})
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func remove(t *testing.T, dir, name string) {
	t.Helper()
	if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
		t.Fatal(err)
	}
}
