package registry

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/url"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/remotes"
	remoteerrors "github.com/containerd/containerd/v2/core/remotes/errors"
	"github.com/containerd/platforms"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"skiff/internal/protocol/imageshare"
)

// Share makes the source get what it can from other nodes. store is the node's content. peers can be nil.
func (s *Source) Share(peers *imageshare.Pull, store content.InfoProvider) {
	s.peers, s.present = peers, store
}

// Retry reports whether other nodes may have caused the failure of a pull, so that another attempt is worthwhile.
// damaged is the content that had another digest, if that was the error.
func (s *Source) Retry(damaged digest.Digest) bool {
	s.fetched.Clear() // the next attempt may have another source
	s.manifests.Clear()
	return s.peers != nil && s.peers.Retry(damaged)
}

// resolveShared returns what the image's name means. An import in the cluster comes first, as one on this node would.
// Then the registry is asked, and only if that fails, the other nodes.
func (s *Source) resolveShared(ctx context.Context) (string, ocispec.Descriptor, error) {
	platform := platforms.DefaultString()
	root, found := s.peers.Find(ctx, platform, imageshare.NotAsked)
	if !found {
		name, desc, err := s.resolver.Resolve(ctx, s.ref)
		if err == nil {
			_, missing := s.present.Info(ctx, desc.Digest)
			s.peers.Resolved(ctx, platform, desc.Digest, missing != nil)
			return name, desc, nil
		}
		if root, found = s.peers.Find(ctx, platform, stateAfter(err)); !found {
			return name, desc, err
		}
	}
	return s.ref, ocispec.Descriptor{MediaType: root.MediaType, Digest: root.Digest, Size: root.Size}, nil
}

// stateAfter returns the state of a registry that could not resolve a name.
func stateAfter(err error) imageshare.Registry {
	if status, ok := errors.AsType[remoteerrors.ErrUnexpectedStatus](err); ok {
		if status.StatusCode == http.StatusTooManyRequests || status.StatusCode >= http.StatusInternalServerError {
			return imageshare.Unavailable
		}
	} else if _, ok := errors.AsType[*url.Error](err); ok {
		return imageshare.Unavailable
	}
	return imageshare.Refused
}

// withoutRegistry reports whether other nodes have resolved the name. The registry then has no part in the pull.
func (s *Source) withoutRegistry() bool {
	if s.peers == nil {
		return false
	}
	_, found := s.peers.Found()
	return found
}

// peerFetcher gets content from other nodes, and the rest from the registry, unless that is nil.
type peerFetcher struct {
	source   *Source
	registry remotes.Fetcher
}

// Fetch implements remotes.Fetcher.
func (f peerFetcher) Fetch(ctx context.Context, desc ocispec.Descriptor) (io.ReadCloser, error) {
	part := imageshare.Part{Digest: desc.Digest, Size: desc.Size}
	if proof, ok := f.source.proofs.Load(desc.Digest); ok {
		part.Proof = proof.(string)
	}
	if f.registry == nil {
		return f.source.peers.Open(ctx, part, nil), nil
	}
	return f.source.peers.Open(ctx, part, func() (io.ReadCloser, error) { return f.registry.Fetch(ctx, desc) }), nil
}

// origin returns the fetcher for whoever has resolved the name.
func (s *Source) origin(ctx context.Context, ref string) (remotes.Fetcher, error) {
	if s.withoutRegistry() {
		return peerFetcher{source: s}, nil
	}
	return s.resolver.Fetcher(ctx, ref)
}

// recordProofs records the proof with which other nodes send what a manifest lists.
func (s *Source) recordProofs(ctx context.Context, store content.Provider, manifest ocispec.Descriptor, children []ocispec.Descriptor) error {
	if s.peers == nil {
		return nil
	}
	text, err := content.ReadBlob(ctx, store, manifest)
	if err != nil {
		return err
	}
	proof := s.peers.Prove(text)
	for _, child := range children {
		s.proofs.Store(child.Digest, proof)
	}
	return nil
}
