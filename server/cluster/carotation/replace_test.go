package carotation

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"skiff/internal/pki"
	"skiff/store"
)

// restart returns a manager with nothing but the files of k.
func restart(t *testing.T, k *Manager) *Manager {
	t.Helper()
	cfg := k.cfg
	var err error
	if cfg.PKI, err = pki.Open(pki.Config{Dir: filepath.Dir(k.cfg.PKI.HandoverFile()), Logger: slog.New(slog.DiscardHandler)}); err != nil {
		t.Fatal(err)
	}
	return New(cfg)
}

// TestReplaceAll takes each step by hand. The servers restart before each one, and a thief with a copy of a disk
// reads the store after it.
func TestReplaceAll(t *testing.T) {
	f, ctx := newFleet(t), t.Context()
	one := f.server("one", nil)
	servers := []*Manager{one, f.server("two", one)}
	thief := f.server("stolen", one)
	stolen, _ := thief.cfg.PKI.Shared()
	left, revoked := 0, 0
	for _, k := range servers {
		k.cfg.Passphrases = func() []string { return []string{"of-" + k.cfg.Server} }
		k.cfg.Leaving = func() error { left++; return nil }
		if _, err := k.step(ctx); err != nil {
			t.Fatal(err)
		}
	}
	for answers, why := range map[bool]string{false: "server stolen is not responding", true: "server stolen cannot replace its keys"} {
		f.members["stolen"] = answers
		if err := one.ReplaceAll(ctx); !errors.Is(err, ErrNotNow) || !strings.Contains(err.Error(), why) {
			t.Fatalf("got %v, want %s", err, why)
		}
	}
	delete(f.members, "stolen")
	if err := errors.Join(one.ReplaceAll(ctx), one.ReplaceAll(ctx)); err != nil {
		t.Fatal(err)
	}
	revoke := func(context.Context) error {
		for _, k := range servers {
			if k.cfg.PKI.Lockdown() != pki.Locked || bytes.Count(k.cfg.PKI.Peer.PEM(), []byte("BEGIN")) != 1 {
				t.Errorf("credentials are revoked while the thief can still write through %s", k.cfg.Server)
			}
		}
		revoked++
		return nil
	}
	for turn := 0; servers[0].cfg.PKI.Lockdown() != pki.Replaced || servers[1].cfg.PKI.Lockdown() != pki.Replaced; turn++ {
		k := restart(t, servers[turn%2])
		servers[turn%2] = k
		if _, err := k.step(ctx); errors.Join(err, k.conclude(ctx, revoke)) != nil || turn > 20 {
			t.Fatalf("turn %d: %v", turn, err)
		}
		if (k.CheckNotReplacing() == nil) != (k.cfg.PKI.Lockdown() == pki.Replaced) {
			t.Errorf("turn %d: %v in the state %q", turn, k.CheckNotReplacing(), k.cfg.PKI.Lockdown())
		}
		if p, err := thief.readPlan(ctx, store.ReadOptions{}); err == nil && p.Phase != Preparing {
			t.Errorf("turn %d: the thief can read the new keys", turn)
		}
		if k.cfg.PKI.Lockdown() != pki.NoLockdown && bytes.Contains(k.cfg.PKI.Client.PEM(), stolen["client-ca.crt"]) {
			t.Errorf("turn %d: %s has the new keys, and trusts the stolen ones", turn, k.cfg.Server)
		}
	}
	if left != 2 || revoked != 1 {
		t.Errorf("%d servers have left their keys, and credentials were revoked %d times", left, revoked)
	}
	files, _ := servers[0].cfg.PKI.Shared()
	for name, old := range stolen {
		if bytes.Contains(files[name], old) {
			t.Errorf("%s still has its stolen content", name)
		}
	}
	if _, err := os.Stat(one.cfg.PKI.HandoverFile()); !errors.Is(err, os.ErrNotExist) || !servers[1].cfg.PKI.HasShared(files) ||
		len(servers[0].cfg.PKI.AccountKeys().Others) > 0 || string(files["ended-passphrases"]) != "of-one\nof-two" {
		t.Errorf("at the end: %v, %v, %q", err, servers[0].cfg.PKI.AccountKeys().Others, files["ended-passphrases"])
	}
}

// TestReplaceAllWaits checks that a server that stops in the middle is not locked out, until it is removed.
func TestReplaceAllWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := newFleet(t), t.Context()
		one := f.server("one", nil)
		stop := run(t, f.server("two", one))
		defer run(t, one)()
		synctest.Wait()
		stop()
		if err := one.ReplaceAll(ctx); err != nil {
			t.Fatal(err)
		}
		f.set(func() { f.members["two"] = false })
		time.Sleep(time.Hour)
		if err := one.Rotate(ctx); f.phase(one) != Preparing || !errors.Is(err, ErrNotNow) {
			t.Errorf("phase %s; a rotation: %v", f.phase(one), err)
		}
		f.set(func() { delete(f.members, "two") })
		time.Sleep(time.Minute)
		one.Conclude(ctx, func(context.Context) error { return nil })
		if f.phase(one) != Replaced {
			t.Fatalf("phase %s", f.phase(one))
		}
		if err := one.Rotate(ctx); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if err := one.Finish(ctx, true); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		if got := one.cfg.PKI.Lockdown(); got != pki.NoLockdown {
			t.Errorf("after the next rotation, the state is %q", got)
		}
	})
}
