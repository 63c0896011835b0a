package csrapproving

import (
	"context"
	"crypto/x509"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"

	"skiff/internal/protocol/handover"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/csr"
)

// HasOther reports whether a key is recorded for the node, and is not key, a public key in DER form.
func (k *Keyring) HasOther(ctx context.Context, node string, key []byte) (bool, error) {
	have, err := k.client.CoreV1().ConfigMaps(Namespace).Get(ctx, RecordName(node), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	return err == nil && keyOf(have) != "" && keyOf(have) != string(key), err
}

// Record makes the node's name belong to a public key in DER form, so that a server can continue as an
// agent with its Node. Keys that were revoked stay so.
func (k *Keyring) Record(ctx context.Context, node string, key []byte) error {
	public, err := x509.ParsePKIXPublicKey(key)
	if err != nil {
		return apierrors.NewBadRequest("the node's key: " + err.Error())
	}
	return records{client: k.client}.assign(ctx, node, public)
}

// assign makes the node's name belong to a key, whether or not it has belonged to another.
func (r records) assign(ctx context.Context, node string, public any) error {
	text, err := encode(public)
	if err != nil {
		return err
	}
	maps := r.client.CoreV1().ConfigMaps(Namespace)
	// The controller may update the record at the same time.
	return retry.RetryOnConflict(retry.DefaultRetry, func() error {
		have, err := maps.Get(ctx, RecordName(node), metav1.GetOptions{})
		if apierrors.IsNotFound(err) {
			_, err = maps.Create(ctx, record(node, text), metav1.CreateOptions{})
			return err
		}
		if err != nil || have.Data[keyKey] == text {
			return err
		}
		if slices.Contains(revokedBoxes(have), fingerprint(text)) {
			return apierrors.NewBadRequest(revokedText(node))
		}
		have.Data = successor(have, node, text).Data
		_, err = maps.Update(ctx, have, metav1.UpdateOptions{})
		return err
	})
}

// handOver gives a Node that has come from k3s to the box that joins with the token for it.
func (r *reconciler) handOver(ctx context.Context, node string, req *x509.CertificateRequest) (decision, error) {
	if req.Subject.CommonName != csr.NodeUserPrefix+node {
		return denied(ReasonNameTaken, "the token is only for the node %q", node), nil
	}
	n, err := r.client.CoreV1().Nodes().Get(ctx, node, metav1.GetOptions{})
	if apierrors.IsNotFound(err) || err == nil && handover.PhaseOf(n) != handover.Joining {
		return denied(ReasonNameTaken, "the token was for the move of node %q from k3s, which is over", node), nil
	}
	if err == nil {
		err = r.keys.assign(ctx, node, req.PublicKey)
	}
	if apierrors.IsBadRequest(err) {
		return denied(ReasonRevoked, "%s", revokedText(node)), nil
	}
	return decision{}, err
}

// Revoke locks out the key that is recorded for a node, if there is one.
func Revoke(ctx context.Context, client kubernetes.Interface, node string) error {
	maps := client.CoreV1().ConfigMaps(Namespace)
	have, err := maps.Get(ctx, RecordName(node), metav1.GetOptions{})
	if err != nil || keyOf(have) == "" {
		return reconcile.IgnoreNotFound(err)
	}
	have.Data[keyKey] = "none"
	_, err = maps.Update(ctx, have, metav1.UpdateOptions{})
	return err
}
