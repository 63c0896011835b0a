package volume_test

import (
	"context"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/podcertificate"
	"skiff/agent/kubelet/trustbundle"
	"skiff/agent/kubelet/volume"
	"skiff/agent/kubelet/volume/volumetest"
)

// signer provides trust bundles and certificates, unless it is away.
type signer struct{ away bool }

func (s *signer) TrustAnchors(context.Context, types.UID, *corev1.ClusterTrustBundleProjection) ([]byte, error) {
	if s.away {
		return nil, trustbundle.ErrNotSynced
	}
	return []byte("anchors"), nil
}

func (s *signer) Credentials(context.Context, *corev1.Pod, string, int) (podcertificate.Credentials, error) {
	if s.away {
		return podcertificate.Credentials{}, podcertificate.ErrNotIssued
	}
	return podcertificate.Credentials{Key: []byte("key."), Chain: []byte("chain.")}, nil
}

func (*signer) Forget(types.UID) {}

func TestCertificates(t *testing.T) {
	s, dir := &signer{}, t.TempDir()
	m := volume.New(volume.Config{PodsDir: dir, Mounter: &volumetest.Mounter{}, TrustBundles: s, PodCertificates: s, Log: slog.New(slog.DiscardHandler)})
	pod := podOf(t, `
containers: [{name: c}]
volumes:
- name: v
  projected:
    sources:
    - clusterTrustBundle: {name: b, path: ca/all}
    - podCertificate: {signerName: a.b/c, credentialBundlePath: both, keyPath: key}`)
	s.away = true
	if _, err := m.SetUp(t.Context(), pod, nil); err == nil {
		t.Error("the volume was set up without its files")
	}
	want := []string{"both -rw-r--r-- key.chain.", "ca/all -rw-r--r-- anchors", "key -rw-r--r-- key."}
	for _, s.away = range []bool{false, true} {
		validFor, err := m.SetUp(t.Context(), pod, nil)
		if err != nil || (validFor > 0) != s.away {
			t.Fatalf("away %v: valid for %v, %v", s.away, validFor, err)
		}
		if got := tree(t, filepath.Join(dir, "u1/volumes/kubernetes.io~projected/v")); !slices.Equal(got, want) {
			t.Errorf("away %v: got %q", s.away, got)
		}
	}
}
