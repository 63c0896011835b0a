package csrapproving

import (
	"context"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/utils/clock"

	"skiff/internal/pki"
	"skiff/server/controllers/reconcile"
)

const (
	// Namespace contains the key records, one ConfigMap per node.
	Namespace    = metav1.NamespaceSystem
	recordPrefix = "skiff-node-key."
	// recordLabel marks all key records.
	recordLabel = "skiff/node-key"
	// maxNodeName leaves room for recordPrefix in the name of the ConfigMap.
	maxNodeName = 253 - len(recordPrefix)

	keyNode = "node"
	keyKey  = "public-key"
	// keyUID is the UID of the Node that was registered with the recorded key.
	keyUID = "node-uid"
	// keyBox is the key that the record was created for, which is kept after a revocation.
	// keyRevoked contains the fingerprints of keys that were revoked earlier.
	keyBox, keyRevoked = "box", "revoked"
	// keyLeft contains the fingerprints of the last keys whose machines have left the cluster. It is
	// also the value of keyKey while the last machine with the name has left.
	keyLeft = "left"
	// keyReleased is when a name became available whose record is kept, in RFC 3339.
	keyReleased = "released"

	// joinTimeout is the time for which a name is reserved for a machine that has not registered
	// its Node.
	joinTimeout = 5 * time.Minute

	annotation  = "kubernetes.io/description"
	description = "The public key of the box that joined with this node name. Delete the Node to remove the key and release the name."
)

// records accesses the key records. It reads them from the API server instead of a cache, because
// two machines may join at the same time.
type records struct {
	client kubernetes.Interface
	clock  clock.PassiveClock
}

// RecordName returns the name of the ConfigMap with the node's key.
func RecordName(node string) string { return recordPrefix + node }

// claim returns the zero decision if the name belongs to the key. If the name is free, claim
// records the key for it. Otherwise, the decision contains the reason and a remedy. A renewal
// proves that the node owns the name, even if its record was removed with a deleted Node.
func (r records) claim(ctx context.Context, node string, key any, renewal bool) (decision, error) {
	text, err := encode(key)
	if err != nil {
		return decision{}, err
	}
	maps := r.client.CoreV1().ConfigMaps(Namespace)
	have, err := maps.Get(ctx, RecordName(node), metav1.GetOptions{})
	found := err == nil
	switch {
	case apierrors.IsNotFound(err):
	case err != nil:
		return decision{}, err
	case have.Data[keyKey] == text:
		return decision{}, nil
	case slices.Contains(revokedBoxes(have), fingerprint(text)):
		return denied(ReasonRevoked, "%s", revokedText(node)), nil
	case slices.Contains(strings.Fields(have.Data[keyLeft]), fingerprint(text)):
		return denied(ReasonRevoked, "%s", leftText(node)), nil
	case have.Data[keyUID] == "" && keyOf(have) != "" && r.clock.Since(have.CreationTimestamp.Time) < joinTimeout:
		return denied(ReasonNameTaken, "another box is joining as node %q: choose another --node-name, or try again in %s if it was this one", node, joinTimeout), nil
	case have.Data[keyUID] != "" || keyOf(have) == "" && renewal && !hasLeft(have):
		return nameTaken(node), nil
	}
	if !renewal {
		if _, err := r.client.CoreV1().Nodes().Get(ctx, node, metav1.GetOptions{}); err == nil {
			return nameTaken(node), nil // a server's node, or one that was created manually
		} else if !apierrors.IsNotFound(err) {
			return decision{}, err
		}
	}
	fresh := record(node, text)
	if found {
		fresh = successor(have, node, text)
		if err := r.remove(ctx, have); err != nil {
			return decision{}, err
		}
	}
	_, err = maps.Create(ctx, fresh, metav1.CreateOptions{})
	return decision{}, err
}

// successor returns the record that replaces have for another key. The keys that were locked out stay so.
func successor(have *corev1.ConfigMap, node, key string) *corev1.ConfigMap {
	fresh := record(node, key)
	if boxes := revokedBoxes(have); len(boxes) > 0 {
		fresh.Data[keyRevoked] = strings.Join(boxes, " ")
	}
	if left := have.Data[keyLeft]; left != "" {
		fresh.Data[keyLeft] = left
	}
	return fresh
}

func nameTaken(node string) decision {
	return denied(ReasonNameTaken, "another box has joined as node %q: choose another --node-name, or, if that box no longer exists or lost its data, run: kubectl delete node %s", node, node)
}

func record(node, key string) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		Namespace: Namespace, Name: RecordName(node),
		Labels: map[string]string{recordLabel: ""}, Annotations: map[string]string{annotation: description},
		Data: map[string]string{keyNode: node, keyKey: key, keyBox: key},
	}
}

// setNodeUID records the UID of the registered Node.
func (r records) setNodeUID(ctx context.Context, have *corev1.ConfigMap, uid types.UID) error {
	update := have.DeepCopy()
	update.Data[keyUID] = string(uid)
	_, err := r.client.CoreV1().ConfigMaps(Namespace).Update(ctx, update, metav1.UpdateOptions{})
	return err
}

// maxLeft limits the number of fingerprints in keyLeft. Each further one takes a token, and whoever has
// one does not need an earlier key.
const maxLeft = 50

// leave records that the machine with the certificate has left the cluster, and so marks its Node for
// deletion.
func (r records) leave(ctx context.Context, node string, c *x509.Certificate) error {
	text, err := encode(c.PublicKey)
	if err != nil {
		return err
	}
	registered, err := r.client.CoreV1().Nodes().Get(ctx, node, metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	maps := r.client.CoreV1().ConfigMaps(Namespace)
	have, err := maps.Get(ctx, RecordName(node), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		if registered.UID == "" {
			return nil // the Node was deleted already
		}
		have, err = maps.Create(ctx, record(node, text), metav1.CreateOptions{})
	}
	if err != nil {
		return err
	}
	if err := checkKey(have, node, c); err != nil {
		return err // the record has changed since the request was authenticated
	}
	left := append(strings.Fields(have.Data[keyLeft]), fingerprint(text))
	update := have.DeepCopy()
	update.Data[keyLeft] = strings.Join(left[max(0, len(left)-maxLeft):], " ")
	update.Data[keyKey], update.Data[keyBox], update.Data[keyUID] = keyLeft, "", string(registered.UID)
	delete(update.Data, keyReleased)
	_, err = maps.Update(ctx, update, metav1.UpdateOptions{})
	return err
}

// hasLeft reports whether the last machine with the name has left the cluster.
func hasLeft(record *corev1.ConfigMap) bool { return record.Data[keyKey] == keyLeft }

// release makes the name available again. If keys were revoked, or their machines have left, it keeps a
// record without a key, so that these machines cannot join again.
func (r records) release(ctx context.Context, have *corev1.ConfigMap) error {
	revoked, left := len(revokedBoxes(have)) > 0, have.Data[keyLeft] != ""
	if !revoked && !left && keyOf(have) != "" {
		return r.remove(ctx, have)
	}
	if keyOf(have) == "" && have.Data[keyUID] == "" && have.Data[keyReleased] != "" {
		return nil
	}
	update := have.DeepCopy()
	update.Data[keyUID], update.Data[keyReleased] = "", r.clock.Now().UTC().Format(time.RFC3339)
	switch { // this machine may join again
	case keyOf(have) != "" && revoked:
		update.Data[keyKey], update.Data[keyBox] = "none", ""
	case keyOf(have) != "":
		update.Data[keyKey], update.Data[keyBox] = keyLeft, ""
	}
	_, err := r.client.CoreV1().ConfigMaps(Namespace).Update(ctx, update, metav1.UpdateOptions{})
	return err
}

// expire deletes the record of a name that machines have left, when their certificates have expired. It
// returns how long that takes. Revoked machines must not join again, so their records stay.
func (r records) expire(ctx context.Context, have *corev1.ConfigMap) (time.Duration, error) {
	released, err := time.Parse(time.RFC3339, have.Data[keyReleased])
	if err != nil || !hasLeft(have) || len(revokedBoxes(have)) > 0 {
		return 0, nil // it was only just released, or it stays
	}
	if valid := pki.DefaultLifetime - r.clock.Since(released); valid > 0 {
		return valid, nil
	}
	return 0, r.remove(ctx, have)
}

// remove deletes a record unless it was changed in the meantime.
func (r records) remove(ctx context.Context, have *corev1.ConfigMap) error {
	err := r.client.CoreV1().ConfigMaps(Namespace).Delete(ctx, have.Name, metav1.DeleteOptions{
		Preconditions: &metav1.Preconditions{UID: &have.UID, ResourceVersion: &have.ResourceVersion},
	})
	return reconcile.IgnoreNotFound(err)
}

// keyOf returns a record's key in DER form, or "" if it has none. Administrators remove the key to
// revoke a node's certificates.
func keyOf(record *corev1.ConfigMap) string {
	block, _ := pem.Decode([]byte(record.Data[keyKey]))
	if block == nil {
		return ""
	}
	return string(block.Bytes)
}

// revokedBoxes returns the fingerprints of all keys that an administrator has revoked for this
// name.
func revokedBoxes(record *corev1.ConfigMap) []string {
	boxes := strings.Fields(record.Data[keyRevoked])
	if box := record.Data[keyBox]; box != "" && keyOf(record) == "" {
		boxes = append(boxes, fingerprint(box))
	}
	return boxes
}

func revokedText(node string) string {
	return fmt.Sprintf("the certificates of node %q were revoked; to make them valid again, run: kubectl delete configmap -n %s %s", node, Namespace, RecordName(node))
}

func leftText(node string) string {
	return fmt.Sprintf("this box has left the cluster as node %q: to come back with its volumes, rename the file agent/node.key in its data directory, and run skiff rejoin agent", node)
}

func fingerprint(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

func encode(key any) (string, error) {
	der, err := x509.MarshalPKIXPublicKey(key)
	if err != nil {
		return "", fmt.Errorf("encode the node's key: %w", err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})), nil
}
