package registry

import (
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/containerd/containerd/v2/core/remotes/docker"
	remoteerrors "github.com/containerd/containerd/v2/core/remotes/errors"
	"github.com/containerd/errdefs"

	"skiff/internal/protocol/imageshare"
)

func TestStateAfter(t *testing.T) {
	for err, want := range map[error]imageshare.Registry{
		&url.Error{Err: unreachableError{syscall.ECONNREFUSED}}:                    imageshare.Unavailable,
		fmt.Errorf("%w", unexpected(http.StatusTooManyRequests)):                   imageshare.Unavailable,
		fmt.Errorf("%w", unexpected(http.StatusBadGateway)):                        imageshare.Unavailable,
		fmt.Errorf("%w", unexpected(http.StatusUnauthorized)):                      imageshare.Refused,
		fmt.Errorf("pull access denied: %w", docker.ErrInvalidAuthorization):       imageshare.Refused,
		fmt.Errorf("app:1: %w", errdefs.ErrNotFound):                               imageshare.Refused,
		fmt.Errorf("read registries.yaml: %w", &os.PathError{Err: syscall.EACCES}): imageshare.Refused,
	} {
		if got := stateAfter(err); got != want {
			t.Errorf("%v: %s, want %s", err, got, want)
		}
	}
}

func unexpected(code int) error { return remoteerrors.ErrUnexpectedStatus{StatusCode: code} }

// TestNodeCredentialsArePrivate checks that an image does not count as public if the node may have identified itself.
func TestNodeCredentialsArePrivate(t *testing.T) {
	for _, test := range []struct {
		file, text string
		anonymous  bool
	}{
		{"registries.yaml", "mirrors: {x.org: {endpoint: [mirror.org]}}", true},
		{"registries.yaml", "configs: {y.org: {auth: {username: u, password: p}}}", true},
		{"registries.yaml", "configs: {x.org: {auth: {username: u, password: p}}}", false},
		{"registries.yaml", "{mirrors: {x.org: {endpoint: [mirror.org]}}, configs: {mirror.org: {auth: {username: u, password: p}}}}", false},
		{"registries/x.org/hosts.toml", "[header]\nauthorization = 'Bearer t'", false},
	} {
		dir := t.TempDir()
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, test.file)), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, test.file), []byte(test.text), 0o600); err != nil {
			t.Fatal(err)
		}
		peers, s := new(imageshare.Client).Begin("", "", "", false), Files{dir}.Source("x.org/app:1", nil)
		s.Share(peers, nil)
		peers.Resolved(t.Context(), "", "sha256:1", false)
		if _, err := s.hosts("x.org"); err != nil || peers.Anonymous() != test.anonymous {
			t.Errorf("%s: anonymous %t, %v", test.text, peers.Anonymous(), err)
		}
	}
}
