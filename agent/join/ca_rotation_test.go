package join

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skiff/internal/pki"
)

// succeed applies the next step of a CA rotation to the server.
func (f *fakeServer) succeed(files map[string][]byte, generation string) {
	f.t.Helper()
	if err := f.pki.ReplaceShared(files); err != nil {
		f.t.Fatal(err)
	}
	f.showCertificateOf(f.pki, pki.APIServer(pki.ServerNames{ClusterDomain: "cluster.local"}))
	f.set(func() {
		f.info.Authorities = generation
		f.info.ServerCA, f.info.ClientCA, f.info.KubeletCA = f.pki.Server.PEM(), f.pki.Client.PEM(), f.pki.Kubelet.PEM()
	})
}

func (f *fakeServer) steps() (trusted, signing, retired map[string][]byte) {
	f.t.Helper()
	s, err := f.pki.NewRotation()
	if err != nil {
		f.t.Fatal(err)
	}
	retired, err = pki.Retire(s.Signing, time.Now())
	if err != nil {
		f.t.Fatal(err)
	}
	return s.Trusted, s.Signing, retired
}

// TestSuccession checks that a running node follows each step of a CA rotation and reports it, and
// that it restarts with the original token.
func TestSuccession(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f, dir := newFake(t), t.TempDir()
		m := joined(t, f.config(dir))
		stop := running(t, m)
		trusted, signing, retired := f.steps()
		for i, files := range []map[string][]byte{trusted, signing, retired} {
			generation := string(rune('1' + i))
			f.succeed(files, generation)
			synctest.Sleep(2 * rotationSpread)
			f.mu.Lock()
			if f.annotated != generation {
				t.Errorf("step %s: the node reported %q", generation, f.annotated)
			}
			f.mu.Unlock()
			if !m.client.Load().signedBy(f.pki.Client.PEM()) || !m.serving.Load().signedBy(f.pki.Kubelet.PEM()) {
				t.Errorf("step %s: the node has certificates from a former CA", generation)
			}
		}
		stop()
		f.cut()
		f.set(func() { f.down = false })
		joined(t, f.config(dir))
	})
}

// TestAwayForSuccession checks that a node that missed the whole CA rotation must join again, that
// a new token works, and that a token of another cluster does not.
func TestAwayForSuccession(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f, dir := newFake(t), t.TempDir()
		first := f.config(dir)
		joined(t, first).Close()
		_, signing, retired := f.steps()
		f.succeed(signing, "1")
		f.succeed(retired, "2")
		cfg := first
		cfg.Token = pki.Token{}
		if _, err := Join(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "no longer accepts this node's certificate, join again with a new token") {
			t.Errorf("without a token: %v", err)
		}
		cfg.Token = f.token
		cfg.Token.Hash = f.pki.Server.Hash()
		joined(t, cfg).Close()
		cfg.Token.Hash = strings.Repeat("0a", 32)
		if _, err := Join(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "it is for a different cluster") {
			t.Errorf("with a token of another cluster: %v", err)
		}
	})
}
