package fileset

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"

	"skiff/server/encryption"
	"skiff/store"
	"skiff/store/storetest"
)

func TestPrefixIsEncrypted(t *testing.T) {
	if Prefix != encryption.FilesPrefix {
		t.Errorf("%s is encrypted, but the files are in %s", encryption.FilesPrefix, Prefix)
	}
}

func random(size int) ([]byte, Version) {
	data := make([]byte, size)
	_, _ = rand.Read(data) // never fails
	return data, Version{Sum: fmt.Sprintf("%x", sha256.Sum256(data)), Size: int64(size), Server: "p"}
}

// TestPut checks that a file is replaced completely or not at all, and that no chunks are left.
func TestPut(t *testing.T) {
	ctx, s := t.Context(), Set{storetest.NewMemory(t)}
	want := func(data []byte) {
		t.Helper()
		files, err := s.Files(ctx)
		var got bytes.Buffer
		if err == nil {
			err = s.Copy(ctx, &got, files.Get("a"))
		}
		if err != nil || !bytes.Equal(got.Bytes(), data) {
			t.Fatalf("read %d bytes, want %d: %v", got.Len(), len(data), err)
		}
		if n, err := s.Store.Count(ctx, chunksPrefix); err != nil || int(n) != (len(data)+chunkSize-1)/chunkSize {
			t.Fatalf("%d chunks for %d bytes: %v", n, len(data), err)
		}
	}
	f := &File{Name: "a"}
	for _, size := range []int{1, 0, chunkSize, 2 * chunkSize, chunkSize + 1} {
		data, v := random(size)
		before := *f
		if err := s.Put(ctx, f, v, bytes.NewReader(data)); err != nil {
			t.Fatal(err)
		}
		other, v := random(3 * chunkSize)
		for _, content := range [][]byte{other[:len(other)-1], make([]byte, len(other))} {
			if err := s.Put(ctx, f, v, bytes.NewReader(content)); !errors.Is(err, ErrChanged) {
				t.Errorf("other content: %v", err)
			}
			if err := s.Abort(ctx, "p"); err != nil {
				t.Fatal(err)
			}
		}
		if _, conflict := errors.AsType[*store.ConflictError](s.Put(ctx, &before, v, bytes.NewReader(other))); !conflict {
			t.Error("a file was replaced although it had changed")
		}
		if err := s.Abort(ctx, "p"); err != nil {
			t.Fatal(err)
		}
		want(data)
	}
	if err := s.Remove(ctx, f, ""); err != nil {
		t.Fatal(err)
	}
	want(nil)
}
