package volume

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/agent/kubelet/podcertificate"
	"skiff/agent/kubelet/trustbundle"
)

// TrustBundles provides the content of clusterTrustBundle projections; see trustbundle.Manager.
type TrustBundles interface {
	TrustAnchors(ctx context.Context, pod types.UID, p *corev1.ClusterTrustBundleProjection) ([]byte, error)
	Forget(pod types.UID)
}

// PodCertificates provides the content of podCertificate projections; see podcertificate.Manager.
type PodCertificates interface {
	Credentials(ctx context.Context, pod *corev1.Pod, volume string, index int) (podcertificate.Credentials, error)
	Forget(pod types.UID)
}

func (c *contentBuilder) trustBundle(p *corev1.ClusterTrustBundleProjection, mode int32) error {
	anchors, err := c.m.cfg.TrustBundles.TrustAnchors(c.ctx, c.pod.UID, p)
	if errors.Is(err, trustbundle.ErrNotSynced) {
		return c.keep(err, mode, p.Path)
	}
	if err != nil {
		return err
	}
	return c.put(p.Path, c.privateFile(anchors, mode))
}

func (c *contentBuilder) podCertificate(p *corev1.PodCertificateProjection, index int, mode int32) error {
	credentials, err := c.m.cfg.PodCertificates.Credentials(c.ctx, c.pod, c.volume.Name, index)
	if errors.Is(err, podcertificate.ErrNotIssued) {
		return c.keep(err, mode, p.CredentialBundlePath, p.KeyPath, p.CertificateChainPath)
	}
	if err != nil {
		return err
	}
	for path, data := range map[string][]byte{
		p.CredentialBundlePath: slices.Concat(credentials.Key, credentials.Chain), p.KeyPath: credentials.Key, p.CertificateChainPath: credentials.Chain,
	} {
		if path == "" {
			continue
		}
		if err := c.put(path, c.privateFile(data, mode)); err != nil {
			return err
		}
	}
	return nil
}

// keep adds the files that the volume already has, or returns missing if it has none. So the pods of
// a restarted node work while the API server or the signer is away. Empty paths are ignored.
func (c *contentBuilder) keep(missing error, mode int32, paths ...string) error {
	for _, path := range paths {
		if path == "" {
			continue
		}
		f, err := os.OpenInRoot(c.m.path(c.pod.UID, c.volume), filepath.Join(dataLink, path))
		if err != nil {
			return missing
		}
		data, err := io.ReadAll(io.LimitReader(f, maxContent))
		f.Close()
		if err != nil {
			return err
		}
		if err := c.put(path, c.privateFile(data, mode)); err != nil {
			return err
		}
	}
	c.expiresIn(time.Minute)
	return nil
}

// forgetCertificates stops following the trust bundles and certificates of a pod.
func (m *Manager) forgetCertificates(pod types.UID) {
	if m.cfg.TrustBundles != nil {
		m.cfg.TrustBundles.Forget(pod)
	}
	if m.cfg.PodCertificates != nil {
		m.cfg.PodCertificates.Forget(pod)
	}
}
