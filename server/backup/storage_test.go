package backup_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"skiff/internal/files/objectstore"
	"skiff/server/backup"
	"skiff/test/freeport"
)

// testStorage tests a Storage.
func testStorage(t *testing.T, p objectstore.Store) {
	t.Helper()
	large := make([]byte, 12<<20+5) // needs several parts of an upload
	_, _ = rand.NewChaCha8([32]byte{}).Read(large)
	put := func(name string, content []byte) error {
		return p.Put(t.Context(), name, func(w io.Writer) error {
			for part := range slices.Chunk(content, 100_000) {
				if _, err := w.Write(part); err != nil {
					return err
				}
			}
			return nil
		})
	}
	if files, err := p.List(t.Context(), "", false); err != nil || len(files) != 0 {
		t.Errorf("new storage: %v, %v", files, err)
	}
	for name, content := range map[string][]byte{"large": large, "small": []byte("s")} {
		if err := put(name, content); err != nil {
			t.Fatal(err)
		}
		r, err := p.Open(t.Context(), name, 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		got, err := io.ReadAll(r)
		if err = errors.Join(err, r.Close()); err != nil || !bytes.Equal(got, content) {
			t.Errorf("%s: wrote %d bytes, read %d, %v", name, len(content), len(got), err)
		}
	}
	broken := errors.New("the state cannot be read")
	err := p.Put(t.Context(), "half", func(w io.Writer) error {
		_, err := w.Write(large)
		return errors.Join(err, broken)
	})
	if !errors.Is(err, broken) {
		t.Errorf("failed write: %v", err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	if err := p.Put(ctx, "late", func(w io.Writer) error {
		cancel()
		for range 3 {
			if _, err := w.Write(large); err != nil {
				return err
			}
		}
		return nil
	}); !errors.Is(err, context.Canceled) {
		t.Errorf("write after the context has ended: %v", err)
	}
	files, err := p.List(t.Context(), "", false)
	slices.SortFunc(files, func(a, b objectstore.File) int { return strings.Compare(a.Name, b.Name) })
	if want := fmt.Sprint([]objectstore.File{{Name: "large", Size: int64(len(large))}, {Name: "small", Size: 1}}); err != nil || fmt.Sprint(files) != want {
		t.Errorf("files %v, %v, want %s", files, err, want)
	}
	if err := p.Remove(t.Context(), "large"); err != nil {
		t.Error(err)
	}
	if _, err := p.Open(t.Context(), "large", 0, 0); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a removed file: %v", err)
	}
	part := make([]byte, 3)
	if err := errors.Join(p.Remove(t.Context(), "large"), put("a/b/c", []byte("0123456")), objectstore.ReadAt(t.Context(), p, "a/b/c", part, 2)); err != nil || string(part) != "234" {
		t.Errorf("a part: %q, %v", part, err)
	}
	for recursive, want := range map[bool]objectstore.File{false: {Name: "b", IsDir: true}, true: {Name: "b/c", Size: 7}} {
		if files, err := p.List(t.Context(), "a", recursive); err != nil || len(files) != 1 || files[0] != want {
			t.Errorf("files %v, %v, want %v", files, err, want)
		}
	}
}

func TestRemoteStorage(t *testing.T) {
	handler := objectstore.Handler(objectstore.Directory{Path: t.TempDir()})
	remote := objectstore.Client{Do: func(ctx context.Context, method string, query url.Values, body io.Reader) (*http.Response, error) {
		response := httptest.NewRecorder()
		handler.ServeHTTP(response, httptest.NewRequestWithContext(ctx, method, "/?"+query.Encode(), body))
		return response.Result(), ctx.Err()
	}}
	testStorage(t, remote)
	for _, name := range []string{"../x", "/x", "a/../../x", "", "."} {
		if err := objectstore.Write(t.Context(), remote, name, nil); err == nil {
			t.Errorf("%q can be written", name)
		}
	}
}

// TestUnknownStorage checks that URLs of unsupported storage are not treated as directories.
func TestUnknownStorage(t *testing.T) {
	for _, name := range []string{"S3://bucket/a", "s3:/bucket/a", "ftp://example.com", "s3://"} {
		if _, err := backup.NewStorage(name, backup.S3{}); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}

func TestDir(t *testing.T) {
	p, err := backup.NewStorage(filepath.Join(t.TempDir(), "new"), backup.S3{})
	if err != nil {
		t.Fatal(err)
	}
	testStorage(t, p)
}

// TestBucket uses a real S3 server, which `make test-s3` builds.
func TestBucket(t *testing.T) {
	program, err := filepath.Abs("../../bin/peers/versitygw")
	if err == nil {
		_, err = os.Stat(program)
	}
	if err != nil {
		t.Skip("no S3 server, run `make test-s3` to build one: ", err)
	}
	dir := t.TempDir()
	if err := os.Mkdir(filepath.Join(dir, "box"), 0o755); err != nil {
		t.Fatal(err)
	}
	s3 := backup.S3{Endpoint: fmt.Sprint("http://127.0.0.1:", freeport.Reserve(t)), AccessKey: "key", SecretKey: "secret"}
	server := exec.Command(program, "--access", "key", "--secret", "secret", "--port", strings.TrimPrefix(s3.Endpoint, "http://"), "posix", "--sidecar", t.TempDir(), dir)
	server.Stdout, server.Stderr = t.Output(), t.Output()
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait() // it was killed
	})
	p, err := backup.NewStorage("s3://box/of/one", s3)
	if err != nil {
		t.Fatal(err)
	}
	for begin := time.Now(); ; time.Sleep(50 * time.Millisecond) {
		if _, err = p.List(t.Context(), "", false); err == nil {
			break
		}
		if time.Since(begin) > 20*time.Second {
			t.Fatal(err)
		}
	}
	testStorage(t, p)
	s3.SecretKey = "guessed"
	for name, s3 := range map[string]backup.S3{"s3://box/": s3, "s3://none/": {Endpoint: s3.Endpoint, AccessKey: "key", SecretKey: "secret"}} {
		p, err := backup.NewStorage(name, s3)
		if err != nil {
			t.Fatal(err)
		}
		if err := p.Put(t.Context(), "x", func(io.Writer) error { return nil }); err == nil || !strings.Contains(err.Error(), "write "+name+"x: ") || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
