package join

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/client-go/kubernetes"

	"skiff/internal/pki"
	"skiff/internal/protocol/clusterinfo"
)

// inJune runs a test in virtual time that starts in June 2026, when certificates are valid.
func inJune(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC)))
		f(t)
	})
}

// joined joins the cluster, or fails the test.
func joined(t *testing.T, cfg Config) *NodeIdentity {
	t.Helper()
	m, err := Join(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(m.transport.close)
	return m
}

// running runs m until the test ends or stop is called.
func running(t *testing.T, m *NodeIdentity) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- m.Run(ctx) }()
	stopped := false
	stop = func() {
		if stopped {
			return
		}
		stopped = true
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
	t.Cleanup(stop)
	synctest.Wait()
	return stop
}

func TestJoin(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f, dir := newFake(t), t.TempDir()
		m := joined(t, f.config(dir))
		if cn := m.certificate().Leaf.Subject.CommonName; cn != "system:node:box" {
			t.Errorf("the certificate's common name is %s", cn)
		}
		if !m.Info().Equal(f.info) || m.AuthorityHash() != f.token.Hash {
			t.Errorf("cluster information %+v, %s", m.Info(), m.AuthorityHash())
		}
		m.SetAddresses([]netip.Addr{netip.MustParseAddr("192.0.2.7")})
		running(t, m)
		c, err := m.ServingCertificate(nil)
		if err != nil || c.Leaf.VerifyHostname("192.0.2.7") != nil || c.Leaf.VerifyHostname("box") != nil {
			t.Errorf("serving certificate: %+v, %v", c, err)
		}
		for _, file := range []string{keyFile, clientFile, infoFile} {
			if st, err := os.Stat(filepath.Join(dir, "agent", file)); err != nil || file == keyFile && st.Mode().Perm() != 0o600 {
				t.Errorf("%s: %v, %v", file, st, err)
			}
		}
	})
}

// TestAddressesTaken checks that a node whose addresses are denied gets a certificate for its name,
// which servers verify, and later one for both, once its addresses are accepted.
func TestAddressesTaken(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f := newFake(t)
		f.denyAddresses = true
		m := joined(t, f.config(t.TempDir()))
		m.SetAddresses([]netip.Addr{netip.MustParseAddr("192.0.2.7")})
		running(t, m)
		first, err := m.ServingCertificate(nil)
		if err != nil || first.Leaf.VerifyHostname("box") != nil || first.Leaf.VerifyHostname("192.0.2.7") == nil {
			t.Fatalf("%+v, %v", first, err)
		}
		time.Sleep(time.Minute)
		if c, err := m.ServingCertificate(nil); err != nil || c != first {
			t.Errorf("a further certificate without addresses: %+v, %v", c, err)
		}
		f.set(func() { f.denyAddresses = false })
		time.Sleep(2 * time.Minute)
		if c, err := m.ServingCertificate(nil); err != nil || c.Leaf.VerifyHostname("192.0.2.7") != nil {
			t.Errorf("%+v, %v", c, err)
		}
	})
}

// TestStartsWithoutServer checks that a node that has joined needs neither a token nor a server.
func TestStartsWithoutServer(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f, dir := newFake(t), t.TempDir()
		before := joined(t, f.config(dir))
		f.set(func() { f.down = true })
		before.transport.close()
		cfg := f.config(dir)
		cfg.Token = pki.Token{}
		m := joined(t, cfg)
		if !m.Info().Equal(f.info) || !before.key.Equal(m.key) {
			t.Errorf("cluster information %+v", m.Info())
		}
	})
}

func TestStopsWithoutServer(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f := newFake(t)
		m := joined(t, f.config(t.TempDir()))
		f.cut()
		stop := running(t, m)
		time.Sleep(time.Minute)
		begin := time.Now()
		if stop(); time.Since(begin) > 0 {
			t.Errorf("it stops after %s", time.Since(begin))
		}
	})
}

// TestRefusals checks that each refusal is returned immediately, as a one-line error that says what
// to do.
func TestRefusals(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(t *testing.T, f *fakeServer, cfg *Config)
		want   string
	}{
		"wrong token": {func(_ *testing.T, _ *fakeServer, cfg *Config) {
			cfg.Token.ID, cfg.Token.Secret = "aaaaaa", "aaaaaaaaaaaaaaaa"
		},
			"join: the server rejects the token with the ID aaaaaa: it is wrong, has expired or was deleted; create a new one with `skiff token create` on a server. A server's token needs `skiff install server`"},
		"revoked token": {func(_ *testing.T, f *fakeServer, cfg *Config) { f.revoked[cfg.Token.ID] = true },
			"it is wrong, has expired or was deleted"},
		"no token": {func(_ *testing.T, _ *fakeServer, cfg *Config) { cfg.Token = pki.Token{} }, "token: a join token is required"},
		"hash of another cluster": {func(_ *testing.T, _ *fakeServer, cfg *Config) { cfg.Token.Hash = strings.Repeat("0a", 32) },
			"join: https://192.0.2.1:6443: the server's CA has the hash "},
		"somebody between": {func(t *testing.T, f *fakeServer, _ *Config) {
			other, err := pki.Open(pki.Config{Dir: t.TempDir()})
			if err != nil {
				t.Fatal(err)
			}
			f.showCertificateOf(other, pki.APIServer(pki.ServerNames{ClusterDomain: "cluster.local"}))
		}, "somebody is intercepting the connection"},
		"a node for a server": {func(_ *testing.T, f *fakeServer, _ *Config) {
			f.showCertificateOf(f.pki, pki.KubeletServing(apiServerName, nil))
		}, "somebody is intercepting the connection"},
		"name taken": {func(_ *testing.T, f *fakeServer, _ *Config) {
			f.keys["system:node:box"] = f.pki.Client.Cert().PublicKey
		}, "join: the server denied this node a certificate (NodeNameTaken): the name is taken by another box, choose another --node-name"},
		"clock ahead": {func(_ *testing.T, f *fakeServer, _ *Config) {
			time.Sleep(2 * pki.DefaultLifetime)
			f.ahead = -2 * pki.DefaultLifetime
		}, "join: this box's clock is 730 days ahead: it says 2028-05-31T00:00:00Z, the server's says 2026-06-01T00:00:00Z"},
		"no skiff": {func(_ *testing.T, _ *fakeServer, cfg *Config) { cfg.Server = "https://" }, "server: "},
	} {
		t.Run(name, func(t *testing.T) {
			inJune(t, func(t *testing.T) {
				f := newFake(t)
				cfg := f.config(t.TempDir())
				tc.change(t, f, &cfg)
				begin := time.Now()
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				_, err := Join(ctx, cfg)
				if err == nil || !strings.Contains(err.Error(), tc.want) || strings.Contains(err.Error(), "\n") {
					t.Errorf("error %v, want %s", err, tc.want)
				}
				if err != nil && cfg.Token.Secret != "" && strings.Contains(err.Error(), cfg.Token.Secret) {
					t.Errorf("the error contains the secret: %v", err)
				}
				if took := time.Since(begin); took > time.Second {
					t.Errorf("refused after %s", took)
				}
			})
		})
	}
}

// TestOtherCluster checks that a box that has joined a cluster does not join another one.
func TestOtherCluster(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f, other, dir := newFake(t), newFake(t), t.TempDir()
		joined(t, f.config(dir)).transport.close()
		_, err := Join(t.Context(), other.config(dir))
		if err == nil || !strings.Contains(err.Error(), "token: it is for a different cluster than the one this box joined") {
			t.Errorf("error %v", err)
		}
	})
}

// TestUnreachable checks that a node keeps trying to join, and logs that once a minute.
func TestUnreachable(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f := newFake(t)
		f.down = true
		var said bytes.Buffer
		cfg := f.config(t.TempDir())
		cfg.Logger = slog.New(slog.NewTextHandler(&said, nil))
		time.AfterFunc(150*time.Second, func() { f.set(func() { f.down = false }) })
		joined(t, cfg)
		lines := strings.Split(strings.TrimSpace(said.String()), "\n")
		if len(lines) != 4 || !strings.Contains(lines[2], "dial tcp 192.0.2.1:6443: connect: connection refused") || !strings.Contains(lines[3], "is reachable again") {
			t.Errorf("log:\n%s", said.String())
		}
	})
}

func TestToldToStop(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f := newFake(t)
		f.down = true
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := Join(ctx, f.config(t.TempDir())); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("error %v", err)
		}
	})
}

// short is the lifetime of certificates in tests with open connections, whose pings would make
// longer periods slow to simulate.
const short = 36 * time.Hour

// TestRenewal checks that certificates are renewed for the same key before half of their lifetime
// is over, so that a box can be switched off for the other half.
func TestRenewal(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f, dir := newFake(t), t.TempDir()
		f.life = short
		m := joined(t, f.config(dir))
		m.SetAddresses([]netip.Addr{netip.MustParseAddr("192.0.2.7")})
		stop := running(t, m)
		first := m.certificate().Leaf
		time.Sleep(short/3 - time.Minute)
		if m.certificate().Leaf != first {
			t.Error("renewed in the first third of its life")
		}
		time.Sleep(short/6 + 2*checkInterval)
		c := m.certificate().Leaf
		if c == first || !m.key.PublicKey.Equal(c.PublicKey) || time.Until(c.NotAfter) < short*2/3 {
			t.Errorf("valid until %s, %v", c.NotAfter, c.Subject)
		}
		if s, err := m.ServingCertificate(nil); err != nil || time.Until(s.Leaf.NotAfter) < short*2/3 {
			t.Errorf("the serving certificate: %+v, %v", s, err)
		}
		// After two more lifetimes the node still works, and has not sent more requests than
		// necessary.
		time.Sleep(2 * short)
		if err := m.fetchInfo(t.Context()); err != nil {
			t.Error(err)
		}
		stop()
		f.mu.Lock()
		defer f.mu.Unlock()
		if n := f.asked["system:node:box kubernetes.io/kube-apiserver-client-kubelet"]; n < 5 || n > 10 {
			t.Errorf("%d renewals in three lifetimes", n)
		}
	})
}

// TestRenewalWithoutServer checks that renewal is retried until the server is back, and that an
// expired certificate is replaced with the token at the next start.
func TestRenewalWithoutServer(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f, dir := newFake(t), t.TempDir()
		f.life = short
		m := joined(t, f.config(dir))
		stop := running(t, m)
		f.cut()
		time.Sleep(short * 11 / 12)
		f.set(func() { f.down = false })
		time.Sleep(lastRenewal)
		if left := time.Until(m.certificate().Leaf.NotAfter); left < short*9/10 {
			t.Errorf("%s left", left)
		}
		stop()
		f.cut()
		f.set(func() { f.down = false })
		time.Sleep(2 * short)
		cfg := f.config(dir)
		cfg.Token = pki.Token{}
		if _, err := Join(t.Context(), cfg); err == nil || !strings.HasPrefix(err.Error(), "token: the node's certificate expired on 2026-06-") {
			t.Errorf("without a token: %v", err)
		}
		if again := joined(t, f.config(dir)); !again.key.Equal(m.key) {
			t.Error("the key has changed")
		}
	})
}

// TestLeaderClockBehind checks that a node does not give up its certificates for ones that have already expired.
func TestLeaderClockBehind(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f := newFake(t)
		m := joined(t, f.config(t.TempDir()))
		clients := kubernetes.NewForConfigOrDie(m.RESTConfig())
		if err := m.requestServing(t.Context(), clients, nil); err != nil {
			t.Fatal(err)
		}
		first, serving := m.certificate().Leaf, m.serving.Load()
		f.set(func() { f.life = -time.Hour })
		if err := m.requestServing(t.Context(), clients, nil); err == nil || m.serving.Load() != serving {
			t.Errorf("the node's API is valid until %s, error: %v", m.serving.Load().tls.Leaf.NotAfter, err)
		}
		if err := m.renewClient(t.Context()); err == nil || m.certificate().Leaf != first {
			t.Errorf("valid until %s, error: %v", m.certificate().Leaf.NotAfter, err)
		}
	})
}

// TestClockBehind checks that a box whose clock is far behind can join, and that it renews
// certificates according to the server's clock.
func TestClockBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // virtual time starts in 2000
		f, dir := newFake(t), t.TempDir()
		f.life = short
		march := time.Date(2027, 3, 1, 0, 0, 0, 0, time.UTC)
		f.ahead = time.Until(march)
		var said bytes.Buffer
		cfg := f.config(dir)
		cfg.Logger = slog.New(slog.NewTextHandler(&said, nil))
		m := joined(t, cfg)
		if !strings.Contains(said.String(), "days behind") {
			t.Errorf("log %q", said.String())
		}
		running(t, m)
		time.Sleep(short)
		if until := m.certificate().Leaf.NotAfter; until.Before(march.Add(short * 3 / 2)) {
			t.Errorf("valid until %s", until)
		}
	})
}

// TestRefusedCertificate checks that a node whose certificate is rejected joins again if it has a
// token.
func TestRefusedCertificate(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f, dir := newFake(t), t.TempDir()
		m := joined(t, f.config(dir))
		f.set(func() { f.revoked[m.certificate().Leaf.SerialNumber.String()] = true })
		m.transport.close()
		cfg := f.config(dir)
		cfg.Token = pki.Token{}
		if _, err := Join(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "no longer accepts this node's certificate, join again with a new token (`skiff token create` on a server creates one): Unauthorized") {
			t.Errorf("without a token: %v", err)
		}
		f.set(func() { f.shutOut = true })
		if _, err := Join(t.Context(), cfg); err == nil || err.Error() != "join: the server rejects this node: it was revoked" {
			t.Errorf("shut out: %v", err)
		}
		f.set(func() { f.shutOut = false })
		if again := joined(t, f.config(dir)); again.certificate().Leaf.SerialNumber.Cmp(m.certificate().Leaf.SerialNumber) == 0 {
			t.Error("the same certificate")
		}
	})
}

// TestFollows checks that a node follows changes of the cluster information and of its addresses,
// and that they survive a restart.
func TestFollows(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f, dir := newFake(t), t.TempDir()
		m := joined(t, f.config(dir))
		told := make(chan clusterinfo.Info, 1)
		m.OnInfo(func(i clusterinfo.Info) { told <- i })
		stop := running(t, m)
		f.set(func() { f.info.Servers = []string{"https://192.0.2.9:6443"} })
		if i := <-told; i.Servers[0] != "https://192.0.2.9:6443" {
			t.Errorf("notified of %+v", i)
		}
		if s := m.Servers(); s[0] != "192.0.2.9:6443" {
			t.Errorf("servers %q", s)
		}
		m.SetAddresses([]netip.Addr{netip.MustParseAddr("192.0.2.8")})
		synctest.Wait()
		if c, err := m.ServingCertificate(nil); err != nil || c.Leaf.VerifyHostname("192.0.2.8") != nil {
			t.Errorf("serving certificate: %v", err)
		}
		stop()
		f.cut()
		if i := joined(t, f.config(dir)).Info(); i.Servers[0] != "https://192.0.2.9:6443" {
			t.Errorf("after a restart %+v", i)
		}
	})
}

// TestNodeDeleted checks that a node whose Node object was deleted claims its name again when it
// starts, without a token, and fails if another box has taken the name.
func TestNodeDeleted(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f, dir := newFake(t), t.TempDir()
		cfg := f.config(dir)
		joined(t, cfg).transport.close()
		cfg.Token = pki.Token{}
		const claim = "system:node:box kubernetes.io/kube-apiserver-client-kubelet"
		for i, deleted := range []bool{false, true} {
			f.set(func() { f.deleted = deleted })
			joined(t, cfg).transport.close()
			if f.asked[claim] != i {
				t.Errorf("the Node was deleted: %v; claimed the name %d times", deleted, f.asked[claim])
			}
		}
		f.set(func() { f.keys["system:node:box"] = f.pki.Client.Cert().PublicKey })
		_, err := Join(t.Context(), cfg)
		if err == nil || !strings.HasPrefix(err.Error(), "join again after the node was deleted: ") || !strings.HasSuffix(err.Error(), "choose another --node-name") {
			t.Errorf("with a name that another box has taken: %v", err)
		}
	})
}

// TestDialAfterClose checks that a connection that is established after Close is closed.
func TestDialAfterClose(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f := newFake(t)
		m := joined(t, f.config(t.TempDir()))
		m.Close()
		if conn, err := m.dial(t.Context(), "tcp", "192.0.2.1:6443"); !errors.Is(err, net.ErrClosed) || conn != nil {
			t.Errorf("%v, %v", conn, err)
		}
	})
}
