package encryption_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"skiff/server/encryption"
	"skiff/store"
)

const objects = 40

func fill(t *testing.T, s store.Store) {
	t.Helper()
	for i := range objects {
		put(t, s, fmt.Sprint("secrets/default/", i), fmt.Sprint("treasure ", i))
	}
}

func wantFilled(t *testing.T, s store.Store) {
	t.Helper()
	for i := range objects {
		wantValue(t, s, fmt.Sprint("secrets/default/", i), fmt.Sprint("treasure ", i))
	}
}

func status(t *testing.T, k *encryption.Keys) encryption.Status {
	t.Helper()
	s, err := k.Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// wantSettled checks that all values are encrypted with one key.
func wantSettled(t *testing.T, k *encryption.Keys, key uint32) {
	t.Helper()
	s := status(t, k)
	if !s.Done || s.Plain != 0 || len(s.Keys) != 1 || s.Keys[0].ID != key || s.Keys[0].Objects != objects {
		t.Errorf("status is %+v", s)
	}
}

// TestBinaryRecords has records that look like encrypted values. The plan of a CA rotation begins with a random byte.
func TestBinaryRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newBox(t, newShelf(t, "a"), "a").lead(t)
		fill(t, k.Store())
		records := map[string]string{"skiff.internal/short": "\x00", "skiff.internal/plan": "\x00\x01\x00\x00\x00\x01" + strings.Repeat("x", 40)}
		for key, value := range records {
			put(t, k.Store(), key, value)
		}
		defer run(t, k.Run, k.Converge)()
		if err := k.Rotate(t.Context(), false); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		wantSettled(t, k, 2)
		for key, value := range records {
			wantValue(t, k.Store(), key, value)
		}
	})
}

// TestTakeOver checks that existing plain text values are encrypted in the background.
func TestTakeOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBox(t, newShelf(t, "a"), "a")
		fill(t, b)
		k := b.lead(t)
		if s := status(t, k); s.Done || s.Plain != objects {
			t.Errorf("status before: %+v", s)
		}
		wantFilled(t, k.Store())
		stop := run(t, k.Run, k.Converge)
		synctest.Wait()
		wantSettled(t, k, 1)
		wantFilled(t, k.Store())
		if b.purged != 1 {
			t.Errorf("purged %d times", b.purged)
		}
		// Resources removed from the configuration are decrypted permanently.
		stop()
		k = b.lead(t, "configmaps")
		stop = run(t, k.Run, k.Converge)
		synctest.Wait()
		wantFilled(t, b)
		stop()
	})
}

// TestRotate checks that writes continue during a rotation, including those of a server that has
// not seen the new key.
func TestRotate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shelf := newShelf(t, "a")
		a := newBox(t, shelf, "a")
		k := a.lead(t)
		fill(t, k.Store())
		late := a.open(t)
		w, err := late.Store().Watch("secrets/", a.Revision())
		if err != nil {
			t.Fatal(err)
		}
		stop := run(t, k.Run, k.Converge)
		for i, withKEK := range []bool{false, true, false} {
			if err := k.Rotate(t.Context(), withKEK); err != nil {
				t.Fatal(err)
			}
			put(t, late.Store(), "secrets/default/0", "treasure 0")
			synctest.Wait()
			wantSettled(t, k, uint32(i+2))
			wantFilled(t, k.Store())
			wantFilled(t, late.Store())
		}
		// The history contains values whose keys were removed.
		seen := 0
		for seen < 3*objects {
			batch, err := w.Next(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			for _, e := range batch.Events {
				if !strings.HasPrefix(string(e.Value), "treasure") || !strings.HasPrefix(string(e.Prev), "treasure") {
					t.Fatalf("event %q -> %q", e.Prev, e.Value)
				}
				seen++
			}
		}
		stop()
		wantFilled(t, a.open(t).Store())
		// A new process cannot read them.
		w, err = a.open(t).Store().Watch("secrets/", 10)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := w.Next(t.Context()); !errors.Is(err, store.ErrCompacted) {
			t.Errorf("a watch from before the rotations: %v", err)
		}
	})
}

// TestPowerCuts simulates a power failure after each transaction of creating and rotating keys. The
// next start must complete the work.
func TestPowerCuts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for after := 0; ; after++ {
			b := newBox(t, newShelf(t, "a"), "a")
			fill(t, b)
			b.failAfter(after)
			cut := live(t, b)
			b.failAfter(-1)
			k := b.lead(t)
			wantFilled(t, k.Store())
			stop := run(t, k.Run, k.Converge)
			synctest.Wait()
			wantFilled(t, k.Store())
			if s := status(t, k); !s.Done || s.Plain != 0 || len(s.Keys) != 1 || s.Keys[0].Objects != objects {
				t.Fatalf("power failure after %d transactions: status %+v", after, s)
			}
			stop()
			if !cut {
				if after < 10 {
					t.Errorf("completed after %d transactions", after)
				}
				return
			}
		}
	})
}

// live starts the leader and rotates its keys twice. It reports whether the power failed.
func live(t *testing.T, b *box) (cut bool) {
	k := b.open(t)
	if err := k.EnsureKeys(t.Context()); err != nil {
		return errors.Is(err, errPower)
	}
	stop := run(t, k.Run, k.Converge)
	defer stop()
	for _, withKEK := range []bool{false, true} {
		synctest.Wait()
		if err := k.Rotate(t.Context(), withKEK); err != nil {
			return errors.Is(err, errPower)
		}
	}
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.left == 0
}

// TestServers upgrades the servers of a cluster without encryption one by one. Then it rotates the
// keys while one server is away.
func TestServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		shelf := newShelf(t, "a", "b")
		a, b := newBox(t, shelf, "a"), newBox(t, shelf, "b")
		fill(t, shelf)
		k := a.lead(t)
		stopA := run(t, k.Run, k.Converge)
		synctest.Wait()
		put(t, k.Store(), "secrets/default/0", "treasure 0")
		wantFilled(t, shelf) // the old release can still read the values
		if err := k.Rotate(t.Context(), false); err == nil || !strings.Contains(err.Error(), "upgrade b to this release first") {
			t.Errorf("Rotate: %v", err)
		}

		second := b.open(t)
		stopB := run(t, second.Run)
		await(t, k)
		wantSettled(t, k, 1)
		wantFilled(t, second.Store())
		stopB()

		if err := k.Rotate(t.Context(), true); err != nil {
			t.Fatal(err)
		}
		if err := k.Rotate(t.Context(), true); err == nil {
			t.Error("rotated the key-encryption key although a server lacks the last one")
		}
		synctest.Wait()
		if s := status(t, k); s.Done || s.Servers[1].Current || !s.Servers[0].Current {
			t.Errorf("status with a server away: %+v", s)
		}
		second = b.open(t)
		wantFilled(t, second.Store())
		stopB = run(t, second.Run)
		await(t, k)
		wantSettled(t, k, 2)
		stopB()
		wantFilled(t, b.open(t).Store())
		if second.KEK().ID != k.KEK().ID {
			t.Error("the servers have different keys")
		}

		// Another machine with the state but without the key cannot decrypt anything.
		if _, err := newBox(t, shelf, "thief").tryOpen(t); err == nil || !strings.Contains(err.Error(), "encrypted under key") {
			t.Errorf("without the key: %v", err)
		}
		lost := newBox(t, shelf, "b")
		lost.kek.Passphrases = []string{k.KEK().RecoveryKey()}
		wantFilled(t, lost.open(t).Store())
		stopA()
	})
}

// await waits until the rotation is complete.
func await(t *testing.T, k *encryption.Keys) {
	t.Helper()
	for range 10 {
		synctest.Wait()
		if status(t, k).Done {
			return
		}
		<-after(t)
	}
	t.Fatal("the rotation does not complete")
}
