package pki

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// TestRunRenewsWithoutHandshakes checks that Run renews certificates within an hour, even without
// connections.
func TestRunRenewsWithoutHandshakes(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		p, err := Open(Config{Dir: dir})
		if err != nil {
			t.Fatal(err)
		}
		// The clock of synctest starts in 2000, before Epoch. Until Epoch, the time is treated as
		// unknown, as on a box whose clock has no battery.
		c := certificate(t, p, Admin())
		before := c.current.Load()
		done := make(chan error, 1)
		go func() { done <- p.Run(ctx) }()
		time.Sleep(checkInterval + time.Minute)
		if c.current.Load() != before {
			t.Error("renewed although the time is not known")
		}
		synctest.Sleep(time.Until(Epoch.Add(DefaultLifetime/3*2 + checkInterval)))
		if c.current.Load() == before {
			t.Error("not renewed")
		}
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

// TestHandshakeRenewsAll checks that a handshake after a clock change renews all certificates in
// files, so that the next client finds a valid kubeconfig.
func TestHandshakeRenewsAll(t *testing.T) {
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(Epoch))
		p, err := Open(Config{Dir: dir})
		if err != nil {
			t.Fatal(err)
		}
		server, admin := certificate(t, p, Identity{Name: "server", CommonName: "server"}), certificate(t, p, Admin())
		before := admin.current.Load()
		time.Sleep(DefaultLifetime)
		if _, err := server.GetCertificate(nil); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if admin.current.Load() == before {
			t.Error("the administrator's certificate has ended and was not renewed")
		}
	})
}
