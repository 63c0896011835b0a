package registry

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	"github.com/containerd/containerd/v2/core/transfer"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/protocol/imageshare"
)

// Source is an image in a registry, from which containerd's transfer service pulls.
type Source struct {
	// Check is called again and again during a download, which ends if it returns an error. It can be nil.
	Check func() error

	ref      string
	files    Files
	auth     *runtimeapi.AuthConfig
	resolver remotes.Resolver
	// mirrored is true once the image was looked up on mirrors, direct if they must not be used.
	mirrored, direct atomic.Bool
	// fetched has the digests of what was requested because the node did not have it, or to compare it.
	fetched sync.Map
	// manifests has the children of the image's manifests, and proofs the result of peers.Prove for them, by digest.
	manifests, proofs sync.Map
	// peers and present are the arguments of Share.
	peers   *imageshare.Pull
	present content.InfoProvider
}

// Source returns the image with a full name. auth are the credentials of the pod, or nil.
func (f Files) Source(ref string, auth *runtimeapi.AuthConfig) *Source {
	s := &Source{ref: ref, files: f, auth: auth}
	s.resolver = docker.NewResolver(docker.ResolverOptions{Hosts: s.hosts})
	return s
}

func (s *Source) hosts(registry string) ([]docker.RegistryHost, error) {
	settings, err := s.files.load()
	if err != nil {
		return nil, err
	}
	g := &guard{}
	hosts, err := settings.hosts(registry, s.auth, g)
	if s.peers != nil && (g.certified || settings.identifies(hosts)) {
		s.peers.SetPrivate()
	}
	if err != nil || len(hosts) < 2 {
		return hosts, err
	}
	s.mirrored.Store(true)
	if s.direct.Load() {
		return hosts[len(hosts)-1:], nil
	}
	return hosts, nil
}

// WithoutMirrors makes the source use only the registry's own server from now on. It returns false if
// that is already so.
func (s *Source) WithoutMirrors() bool {
	return s.mirrored.Load() && s.direct.CompareAndSwap(false, true)
}

// String implements fmt.Stringer.
func (s *Source) String() string { return s.ref }

// Resolve implements transfer.ImageResolver.
func (s *Source) Resolve(ctx context.Context) (name string, desc ocispec.Descriptor, err error) {
	if s.peers != nil {
		name, desc, err = s.resolveShared(ctx)
	} else {
		name, desc, err = s.resolver.Resolve(ctx, s.ref)
	}
	if err != nil {
		return name, desc, err
	}
	if !images.IsManifestType(desc.MediaType) && !images.IsIndexType(desc.MediaType) && desc.MediaType != images.MediaTypeDockerSchema1Manifest {
		return name, desc, notAnImageError{desc.MediaType}
	}
	return name, desc, nil
}

// SetResolverOptions implements transfer.ImageResolverOptionSetter.
func (s *Source) SetResolverOptions(options ...transfer.ImageResolverOption) {
	if r, ok := s.resolver.(remotes.ResolverWithOptions); ok {
		r.SetOptions(options...)
	}
}

// Fetcher implements transfer.ImageFetcher.
func (s *Source) Fetcher(ctx context.Context, ref string) (transfer.Fetcher, error) {
	f, err := s.origin(ctx, ref)
	if s.peers != nil && !s.withoutRegistry() {
		f = peerFetcher{s, f}
	}
	return fetcher{f, s}, err
}

type fetcher struct {
	remotes.Fetcher
	source *Source
}

// Fetch implements transfer.Fetcher.
func (f fetcher) Fetch(ctx context.Context, desc ocispec.Descriptor) (io.ReadCloser, error) {
	desc.URLs = nil // a manifest could make the node call any address
	f.source.fetched.Store(desc.Digest, true)
	if !images.IsManifestType(desc.MediaType) && !images.IsIndexType(desc.MediaType) {
		r, err := f.Fetcher.Fetch(ctx, desc)
		if seeker, ok := r.(io.Seeker); ok && f.source.Check != nil {
			return checkedReader{r, seeker, f.source.Check}, err
		}
		return r, err
	}
	r, err := f.Fetcher.Fetch(ctx, desc)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	text, err := io.ReadAll(io.LimitReader(r, docker.MaxManifestSize+1))
	if err != nil {
		return nil, err
	}
	// containerd reads the configuration into memory as well.
	var manifest struct{ Config ocispec.Descriptor }
	if json.Unmarshal(text, &manifest) == nil && manifest.Config.Size > docker.MaxManifestSize {
		return nil, fmt.Errorf("the image's configuration has %d bytes, at most %d are allowed", manifest.Config.Size, docker.MaxManifestSize)
	}
	return readSeekNopCloser{bytes.NewReader(text)}, nil
}

// checkedReader reads as long as check returns no error.
type checkedReader struct {
	io.ReadCloser
	io.Seeker
	check func() error
}

// Read implements io.Reader.
func (r checkedReader) Read(p []byte) (int, error) {
	if err := r.check(); err != nil {
		return 0, err
	}
	return r.ReadCloser.Read(p)
}

// readSeekNopCloser can be read again, which containerd does after some errors.
type readSeekNopCloser struct{ io.ReadSeeker }

// Close implements io.Closer.
func (readSeekNopCloser) Close() error { return nil }
