package join

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"skiff/internal/pki"
)

// TestLeave checks that a node leaves once, even if the server closes its connections instead of
// responding.
func TestLeave(t *testing.T) {
	for name, mute := range map[string]bool{"response": false, "closed connection": true} {
		t.Run(name, func(t *testing.T) {
			inJune(t, func(t *testing.T) {
				f := newFake(t)
				f.mute = mute
				cfg := f.config(t.TempDir())
				if err := Leave(t.Context(), cfg); !errors.Is(err, ErrNotJoined) {
					t.Errorf("before joining: %v", err)
				}
				joined(t, cfg)
				if err := Leave(t.Context(), cfg); err != nil || f.left != 1 {
					t.Errorf("%v, %d nodes have left", err, f.left)
				}
				if err := Leave(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "it was revoked") {
					t.Errorf("again: %v", err)
				}
			})
		})
	}
}

func TestLeaveWithoutServer(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f := newFake(t)
		cfg := f.config(t.TempDir())
		joined(t, cfg)
		f.cut()
		if err := Leave(t.Context(), cfg); err == nil || !strings.Contains(err.Error(), "no server is responding") {
			t.Errorf("%v", err)
		}
	})
}

// TestServerIsRemembered restarts a node that only reaches its server at the address that the user gave,
// as behind NAT.
func TestServerIsRemembered(t *testing.T) {
	inJune(t, func(t *testing.T) {
		f := newFake(t)
		cfg := f.config(t.TempDir())
		const url = "https://skiff.example:7443"
		cfg.Server = url
		cfg.Dial = func(ctx context.Context, network, address string) (net.Conn, error) {
			if address != "skiff.example:7443" {
				return nil, errors.New("no route to " + address)
			}
			return f.dial(ctx, network, "192.0.2.1:7443")
		}
		if got := Server(cfg.Dir); got != "" {
			t.Errorf("before joining: %q", got)
		}
		joined(t, cfg).Close()
		cfg.Token = pki.Token{}
		for _, given := range []string{"", "https://mistyped:6443", ""} {
			cfg.Server = given
			m := joined(t, cfg)
			if reached := m.transport.connectedServer() != ""; reached != (given == "") {
				t.Errorf("with server %q, the node has reached one: %v", given, reached)
			}
			m.Close()
			if got := Server(cfg.Dir); got != url {
				t.Errorf("with server %q, the node remembers %q", given, got)
			}
		}
		m, err := Resume(cfg.Dir, cfg.NodeName)
		if err != nil {
			t.Fatal(err)
		}
		if got := m.Servers(); !slices.Contains(got, "skiff.example:7443") {
			t.Errorf("another process tries %q", got)
		}
		m.Close()
		// Earlier versions have not saved the URL.
		if err := os.Remove(filepath.Join(cfg.Dir, serverFile)); err != nil {
			t.Fatal(err)
		}
		if got := Server(cfg.Dir); got != f.info.Servers[0] {
			t.Errorf("without the file: %q", got)
		}
	})
}
