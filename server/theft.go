package server

import (
	"context"
	"crypto"
	"crypto/x509"
	"errors"
	"net/http"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/client-go/kubernetes"

	"skiff/agent/node"
	"skiff/internal/kube/apiclient"
	"skiff/internal/pki"
	"skiff/internal/protocol/ingressconfig"
	"skiff/server/backup"
	"skiff/server/controllers/csrapproving"
	"skiff/server/controllers/csrsigning"
	"skiff/server/controllers/ingress/certificates"
)

// This file connects the replacement of all keys after a theft (carotation.Manager.ReplaceAll) to everything that
// accepts, signs or hands out credentials. See docs/internals/adr/0061-after-a-theft.md.

// leaveKeys is called before this server gets the new keys, and again if it crashes in between.
func (cp *controlPlane) leaveKeys() error {
	if err := errors.Join(backup.KeepPassphrase(cp.cfg.DataDir), node.DiscardKeys(cp.cfg.DataDir)); err != nil {
		return err
	}
	if cp.node != nil {
		cp.node.ReloadOverlayKey()
	}
	return nil
}

// revokeStored replaces or deletes the keys and credentials in the store, once a thief can neither read nor write there.
func (cp *controlPlane) revokeStored(ctx context.Context) error {
	// A webhook of the thief could refuse the requests of other users.
	client, err := kubernetes.NewForConfig(apiclient.AsProgram("kube-apiserver", apiclient.InProcess(cp.api, cp.bootstrapUser)))
	if err != nil {
		return err
	}
	servers, err := cp.leftBehind(ctx)
	for _, server := range cp.state.store.Servers(ctx) {
		servers = append(servers, server.ID)
	}
	err = errors.Join(
		err,
		cp.endTokens(ctx, client),
		// Those that are approved would be signed by the new CAs. Nodes send theirs again.
		client.CertificatesV1().CertificateSigningRequests().DeleteCollection(ctx, metav1.DeleteOptions{}, metav1.ListOptions{}),
		certificates.Discard(ctx, client.CoreV1().Secrets(ingressconfig.Namespace)),
	)
	for _, server := range servers {
		// A server that was an agent has that key on its disk, and would use it if it became one again.
		err = errors.Join(err, csrapproving.Revoke(ctx, client, server))
	}
	if err != nil {
		return err
	}
	return cp.state.keys.Rotate(ctx, true)
}

// unlessLocked accepts no tokens during the lockdown.
func (cp *controlPlane) unlessLocked(tokens authenticator.Token) authenticator.Token {
	return authenticator.TokenFunc(func(ctx context.Context, text string) (*authenticator.Response, bool, error) {
		locked := cp.state.pki.Lockdown() == pki.Locked
		response, ok, err := tokens.AuthenticateToken(ctx, text)
		if ok && locked {
			return nil, false, errors.New("the cluster's keys are being replaced")
		}
		return response, ok, err
	})
}

// unlessReplacing serves no requests during a replacement.
func (cp *controlPlane) unlessReplacing(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if err := cp.caRotation.CheckNotReplacing(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// withheld returns v, which was made with the cluster's keys, unless they are being replaced.
func withheld[T any](cp *controlPlane, v T, err error) (none T, _ error) {
	if err = errors.Join(err, cp.caRotation.CheckNotReplacing()); err != nil {
		return none, err
	}
	return v, nil
}

// sharedIdentities returns the CAs and keys for a server that joins.
func (cp *controlPlane) sharedIdentities() (map[string][]byte, error) {
	files, err := cp.state.pki.Shared()
	return withheld(cp, files, err)
}

// signLegacyToken signs the token for a Secret.
func (cp *controlPlane) signLegacyToken(account *corev1.ServiceAccount, secret *corev1.Secret) (string, error) {
	token, err := cp.issuer.IssueLegacy(account, secret)
	return withheld(cp, token, err)
}

// signers returns the CAs for certificate signing requests.
func (cp *controlPlane) signers() csrsigning.Config {
	return csrsigning.Config{Client: signer{cp, cp.state.pki.Client}, Serving: signer{cp, cp.state.pki.Kubelet}}
}

type signer struct {
	cp *controlPlane
	ca *pki.Authority
}

// Sign implements csrsigning.Signer.
func (s signer) Sign(tmpl *x509.Certificate, pub crypto.PublicKey, now time.Time, life time.Duration) ([]byte, error) {
	der, err := s.ca.Sign(tmpl, pub, now, life)
	return withheld(s.cp, der, err)
}

// isKnownNode reports whether a node may authenticate with a certificate that no trusted CA has signed. After a
// replacement, all nodes have such a one at first, and those that were off until they return. Their keys were not on
// the stolen disk, and TLS proves that the client has the key.
func (cp *controlPlane) isKnownNode(ctx context.Context, c *x509.Certificate) bool {
	return cp.state.pki.Lockdown() != pki.NoLockdown && cp.nodeKeys.IsRecorded(ctx, c) && cp.refuseServerName(ctx, c) == nil
}
