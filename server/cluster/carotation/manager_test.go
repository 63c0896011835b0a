package carotation

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"skiff/internal/pki"
	"skiff/store"
	"skiff/store/storetest"
)

// fleet simulates the servers of a cluster and one node.
type fleet struct {
	t     *testing.T
	store store.Store

	mu      sync.Mutex
	members map[string]bool
	// node is the generation that the node reports.
	node string
	// tokensEnded counts the calls of EndTokens. tokensStay makes them fail.
	tokensEnded int
	tokensStay  error
}

func newFleet(t *testing.T) *fleet {
	return &fleet{t: t, store: storetest.NewMemory(t), members: map[string]bool{}}
}

// server creates a server with the same CAs as like; nil creates the first server.
func (f *fleet) server(name string, like *Manager) *Manager {
	f.t.Helper()
	dir := f.t.TempDir()
	if like != nil {
		files, err := like.cfg.PKI.Shared()
		if err == nil {
			err = pki.InstallShared(dir, files)
		}
		if err != nil {
			f.t.Fatal(err)
		}
	}
	p, err := pki.Open(pki.Config{Dir: dir, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		f.t.Fatal(err)
	}
	f.set(func() { f.members[name] = true })
	return New(Config{
		Store: f.store, PKI: p, Server: name, Logger: slog.New(slog.DiscardHandler), Changed: func(Phase) {},
		Names: func() pki.Names {
			return pki.Names{DNS: []string{name}, IPs: []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.IPv6Loopback()}}
		},
		Members: func(context.Context) map[string]bool {
			f.mu.Lock()
			defer f.mu.Unlock()
			return maps.Clone(f.members)
		},
		EndTokens: func(context.Context) error {
			f.mu.Lock()
			defer f.mu.Unlock()
			f.tokensEnded++
			return f.tokensStay
		},
		Nodes: func() map[string]string {
			f.mu.Lock()
			defer f.mu.Unlock()
			return map[string]string{"one": "", "leaf": f.node}
		},
	})
}

func (f *fleet) set(change func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	change()
}

// run runs a server until stop is called.
func run(t *testing.T, k *Manager) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- k.Run(ctx) }()
	return sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}

func (f *fleet) phase(k *Manager) Phase {
	f.t.Helper()
	s, err := k.Status(f.t.Context())
	if err != nil {
		f.t.Fatal(err)
	}
	return s.Phase
}

// TestRotation rotates all CAs of two servers, one of which is away for a while, and a node.
func TestRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, ctx := newFleet(t), t.Context()
		one := f.server("one", nil)
		two := f.server("two", one)
		first := one.cfg.PKI.Server.Hash()
		defer run(t, one)()
		synctest.Wait()
		if err := one.Rotate(ctx); !errors.Is(err, ErrNotNow) || !strings.Contains(err.Error(), "server two does not support CA rotation") {
			t.Fatalf("with a server of an earlier version: %v", err)
		}
		stop := run(t, two)
		synctest.Wait()
		if err := one.Finish(ctx, true); !errors.Is(err, ErrNotNow) {
			t.Errorf("Finish without a rotation: %v", err)
		}

		stop()
		if err := one.Rotate(ctx); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if got := f.phase(one); got != Trusting {
			t.Errorf("phase %s, although a reachable server does not trust the new CAs", got)
		}
		f.set(func() { f.members["two"] = false })
		time.Sleep(time.Minute)
		if got := f.phase(one); got != Signing || one.cfg.PKI.Server.Hash() == first {
			t.Errorf("phase %s, although only the unreachable server is behind", got)
		}
		if err := one.Rotate(ctx); !errors.Is(err, ErrNotNow) {
			t.Errorf("second Rotate: %v", err)
		}
		if err := one.Finish(ctx, false); err == nil || err.Error() != "server two, node leaf would be locked out: wait until all are up to date, or use --force to lock them out" {
			t.Errorf("early Finish: %v", err)
		}

		defer run(t, two)()
		f.set(func() { f.members["two"], f.node = true, strconv.FormatInt(one.Generation(), 10) })
		synctest.Wait()
		if one.cfg.PKI.Server.Hash() != two.cfg.PKI.Server.Hash() {
			t.Error("the server that was away is not up to date")
		}
		if f.tokensEnded > 0 {
			t.Error("the join tokens were deleted too early")
		}
		f.set(func() { f.tokensStay = errors.New("no majority") })
		if err := two.Finish(ctx, false); err == nil || f.phase(one) != Signing {
			t.Errorf("Finish without deleting the join tokens: %v", err)
		}
		f.set(func() { f.tokensStay = nil })
		if err := two.Finish(ctx, false); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		for _, k := range []*Manager{one, two} {
			if n := strings.Count(string(k.cfg.PKI.Client.PEM()), "BEGIN"); n != 1 || k.Generation() != 3 {
				t.Errorf("%s trusts %d client CAs, generation %d", k.cfg.Server, n, k.Generation())
			}
		}

		// A server that joins now has the current CAs, and publishes its names.
		three := f.server("three", two)
		defer run(t, three)()
		synctest.Wait()
		for leftBehind, want := range map[string]string{"": "one one three two", "two": "one one three"} {
			names, err := one.ServerNames(ctx, func(name string) bool { return name != leftBehind })
			slices.Sort(names.DNS)
			if err != nil || strings.Join(names.DNS, " ") != want {
				t.Errorf("names without %q: %v, %v", leftBehind, names.DNS, err)
			}
		}
		if err := one.Forget(ctx, "three"); err != nil {
			t.Error(err)
		}
	})
}

// TestPlanIsSealed checks that the store contains no private key in plain text.
func TestPlanIsSealed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t)
		one := f.server("one", nil)
		defer run(t, one)()
		synctest.Wait()
		if err := one.Rotate(t.Context()); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		all, err := f.store.List(t.Context(), "", store.ListOptions{})
		if err != nil || len(all.Items) != 2 {
			t.Fatalf("%d keys, %v", len(all.Items), err)
		}
		for _, item := range all.Items {
			if strings.Contains(string(item.Value), "key") {
				t.Errorf("%s is in plain text", item.Key)
			}
		}
	})
}
