package release

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"aead.dev/minisign"

	"skiff/internal/version"
)

// files is the content of a small release.
var files = map[string]string{
	"skiff-amd64": "the executable", "LICENSE": "the license",
	"example/web.yaml": "a manifest", "example/more/kv.yaml": "another manifest",
}

// newKey returns a private key, and its public half as the linker puts it into the executable.
func newKey(t *testing.T) (minisign.PrivateKey, string) {
	t.Helper()
	public, private, err := minisign.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	return private, public.String()
}

func write(t *testing.T, dir, name, content string) {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

// sign writes the list of files and its signature, as releases have it.
func sign(t *testing.T, dir, list string, key minisign.PrivateKey) {
	t.Helper()
	write(t, dir, SumsFile, list)
	message := minisign.NewReader(strings.NewReader(list))
	if _, err := io.Copy(io.Discard, message); err != nil {
		t.Fatal(err)
	}
	write(t, dir, SignatureFile, string(message.Sign(key)))
}

func list(files map[string]string) string {
	var text strings.Builder
	for name, content := range files {
		fmt.Fprintf(&text, "%x  %s\n", sha256.Sum256([]byte(content)), name)
	}
	return text.String()
}

// TestVerify changes one thing after the other in a release.
func TestVerify(t *testing.T) {
	key, public := newKey(t)
	other, _ := newKey(t)
	at := filepath.Join
	for _, tc := range []struct {
		name   string
		change func(t *testing.T, dir string)
		want   string
	}{
		{"unchanged", func(*testing.T, string) {}, ""},
		{"other files beside it", func(t *testing.T, dir string) { write(t, dir, "notes/todo.txt", "x") }, ""},
		{"changed file", func(t *testing.T, dir string) { write(t, dir, "skiff-amd64", "another executable") }, "skiff-amd64 is damaged or was changed"},
		{"half a file", func(t *testing.T, dir string) { write(t, dir, "example/web.yaml", "a man") }, "example/web.yaml is damaged or was changed"},
		{"missing file", func(t *testing.T, dir string) { remove(t, at(dir, "LICENSE")) }, "LICENSE is missing; copy or download"},
		{"missing directory", func(t *testing.T, dir string) { remove(t, at(dir, "example")) }, "example/more/kv.yaml is missing; copy or download"},
		{"missing signature", func(t *testing.T, dir string) { remove(t, at(dir, SignatureFile)) }, "SHA256SUMS.minisig is missing; copy or download"},
		{"added file", func(t *testing.T, dir string) { write(t, dir, "example/more/evil.yaml", "x") }, "example/more/evil.yaml does not belong to the release"},
		{"link to the same content", func(t *testing.T, dir string) {
			if err := errors.Join(os.Rename(at(dir, "LICENSE"), at(dir, "L")), os.Symlink("L", at(dir, "LICENSE"))); err != nil {
				t.Fatal(err)
			}
		}, "LICENSE is not a regular file"},
		{"named pipe", func(t *testing.T, dir string) {
			remove(t, at(dir, "LICENSE"))
			if err := syscall.Mkfifo(at(dir, "LICENSE"), 0o644); err != nil {
				t.Fatal(err)
			}
		}, "LICENSE is not a regular file"},
		{"endless file", func(t *testing.T, dir string) {
			if err := os.Truncate(at(dir, "LICENSE"), 1<<40); err != nil {
				t.Fatal(err)
			}
		}, "more than any file of a release"},
		{"endless list", func(t *testing.T, dir string) {
			if err := os.Truncate(at(dir, SumsFile), 1<<40); err != nil {
				t.Fatal(err)
			}
		}, "more than any file of a release"},
		{"changed list", func(t *testing.T, dir string) { write(t, dir, SumsFile, list(map[string]string{"LICENSE": "x"})) }, "the signature of SHA256SUMS is wrong"},
		{"another key", func(t *testing.T, dir string) { sign(t, dir, list(files), other) }, "signed with a different key"},
		{"another key with the same number", func(t *testing.T, dir string) {
			sign(t, dir, list(files), other)
			s, err := minisign.SignatureFromFile(at(dir, SignatureFile))
			if err != nil {
				t.Fatal(err)
			}
			s.KeyID = key.ID()
			write(t, dir, SignatureFile, s.String())
		}, "the signature of SHA256SUMS is wrong"},
		{"signature of the text itself", func(t *testing.T, dir string) {
			write(t, dir, SignatureFile, string(minisign.Sign(key, []byte(list(files)))))
		}, "the signature of SHA256SUMS is wrong"},
		{"changed comment", func(t *testing.T, dir string) {
			signature, err := os.ReadFile(at(dir, SignatureFile))
			if err != nil {
				t.Fatal(err)
			}
			write(t, dir, SignatureFile, strings.Replace(string(signature), "trusted comment: timestamp:", "trusted comment: timestamp:9", 1))
		}, "the signature of SHA256SUMS is wrong"},
		{"an error page as signature", func(t *testing.T, dir string) { write(t, dir, SignatureFile, "<html>\n") }, "SHA256SUMS.minisig is damaged"},
		{"path outside", func(t *testing.T, dir string) { sign(t, dir, list(map[string]string{"../x": ""}), key) }, "not a checksum and a file"},
		{"absolute path", func(t *testing.T, dir string) { sign(t, dir, list(map[string]string{"/etc/passwd": ""}), key) }, "not a checksum and a file"},
		{"short checksum", func(t *testing.T, dir string) { sign(t, dir, "ab  LICENSE\n", key) }, "not a checksum and a file"},
		{"empty list", func(t *testing.T, dir string) { sign(t, dir, "", key) }, "SHA256SUMS is empty"},
		{"no list", func(t *testing.T, dir string) { remove(t, at(dir, SumsFile)) }, "SHA256SUMS is missing; copy or download"},
		{"neither list nor signature", func(t *testing.T, dir string) {
			remove(t, at(dir, SumsFile))
			remove(t, at(dir, SignatureFile))
		}, ErrNotRelease.Error()},
		{"no directory", func(t *testing.T, dir string) { remove(t, dir) }, "no such file or directory"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			dir := filepath.Join(t.TempDir(), "release")
			for name, content := range files {
				write(t, dir, name, content)
			}
			sign(t, dir, list(files), key)
			tc.change(t, dir)
			err := verify(dir, public)
			if tc.want == "" && err != nil || tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)) {
				t.Errorf("got %v, want %q", err, tc.want)
			}
			if err != nil && strings.Contains(err.Error(), "\n") {
				t.Errorf("the error has several lines: %v", err)
			}
		})
	}
}

func remove(t *testing.T, path string) {
	t.Helper()
	if err := os.RemoveAll(path); err != nil {
		t.Fatal(err)
	}
}

// TestNothingToVerify checks the errors that callers can distinguish.
func TestNothingToVerify(t *testing.T) {
	dir := t.TempDir()
	if err := VerifyDir(dir); !errors.Is(err, ErrNotRelease) || !strings.Contains(err.Error(), dir) {
		t.Errorf("an empty directory: %v", err)
	}
	key, _ := newKey(t)
	sign(t, dir, list(files), key)
	defer func(key string) { version.ReleaseKey = key }(version.ReleaseKey)
	version.ReleaseKey = ""
	if err := VerifyDir(dir); !errors.Is(err, ErrNoKey) {
		t.Errorf("without a key: %v", err)
	}
	version.ReleaseKey = "RW"
	if err := VerifyDir(dir); err == nil || !strings.Contains(err.Error(), "the release key in this executable") {
		t.Errorf("with half a key: %v", err)
	}
}
