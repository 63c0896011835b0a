package csrapproving

import (
	"context"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
	"skiff/internal/protocol/clusterinfo"
	"skiff/server/controllers/reconcile/csr"
)

// Keyring holds the recorded keys of nodes. API servers use it to reject node certificates for any
// other key.
type Keyring struct {
	// Informer watches only the key records, so that other ConfigMaps are not kept in memory. The
	// owner of the Keyring runs it.
	Informer cache.SharedIndexInformer

	client  kubernetes.Interface
	changed func(user string)
	synced  func() bool

	mu sync.RWMutex
	// keys maps node names to public keys in DER form.
	keys map[string]string
}

// NewKeyring returns a Keyring. It calls changed with a node's user name when the node's recorded
// key changes.
func NewKeyring(client kubernetes.Interface, changed func(user string)) (*Keyring, error) {
	k := &Keyring{
		Informer: informers.New(client, informers.Options{Namespace: Namespace, LabelSelector: recordLabel}).ConfigMaps().Informer(),
		client:   client, changed: changed, keys: map[string]string{},
	}
	reg, err := k.Informer.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc: k.onUpdate, UpdateFunc: func(_, obj any) { k.onUpdate(obj) }, DeleteFunc: k.onDelete,
	})
	if err != nil {
		return nil, fmt.Errorf("watch node keys: %w", err)
	}
	k.synced = reg.HasSynced
	return k, nil
}

// Revoked returns an error if c is a node's certificate and another key is recorded for the node.
// It returns nil if there is no record. Before it returns an error, and until the Keyring has
// synced, it reads the record from the API, because the machine may have just joined.
func (k *Keyring) Revoked(ctx context.Context, c *x509.Certificate) error {
	node, ok := nodeOf(c)
	if !ok {
		return nil
	}
	k.mu.RLock()
	key, recorded := k.keys[node]
	k.mu.RUnlock()
	if recorded && key == string(c.RawSubjectPublicKeyInfo) || !recorded && k.synced() {
		return nil
	}
	record, err := k.client.CoreV1().ConfigMaps(Namespace).Get(ctx, RecordName(node), metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		return nil
	case err != nil:
		return apierrors.NewServiceUnavailable(fmt.Sprintf("look up the key of node %q: %v", node, err))
	}
	return checkKey(record, node, c)
}

// IsRecorded reports whether c names a node, and has the key that is recorded for it. It does not matter who has signed c.
func (k *Keyring) IsRecorded(ctx context.Context, c *x509.Certificate) bool {
	node, ok := nodeOf(c)
	if !ok {
		return false
	}
	if !k.synced() {
		record, err := k.client.CoreV1().ConfigMaps(Namespace).Get(ctx, RecordName(node), metav1.GetOptions{})
		return err == nil && keyOf(record) == string(c.RawSubjectPublicKeyInfo)
	}
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.keys[node] == string(c.RawSubjectPublicKeyInfo)
}

// checkKey returns an error if the node's record does not allow the certificate.
func checkKey(record *corev1.ConfigMap, node string, c *x509.Certificate) error {
	switch keyOf(record) {
	case string(c.RawSubjectPublicKeyInfo):
		return nil
	case "":
		return checkWithoutKey(record, node, c)
	}
	return unauthorized("another box has joined as node %q: run skiff rejoin agent --force on this one with another --node-name, or, if that box no longer exists, run kubectl delete node %s and restart skiff here", node, node)
}

// checkWithoutKey returns an error unless the certificate is valid while no key is recorded for the name:
// the last machine with the name has left, and this one had joined before it and was not revoked.
func checkWithoutKey(record *corev1.ConfigMap, node string, c *x509.Certificate) error {
	if !hasLeft(record) {
		return unauthorized("%s", revokedText(node))
	}
	text, err := encode(c.PublicKey)
	switch {
	case err != nil || slices.Contains(revokedBoxes(record), fingerprint(text)):
		return unauthorized("%s", revokedText(node))
	case slices.Contains(strings.Fields(record.Data[keyLeft]), fingerprint(text)):
		return unauthorized("%s", leftText(node))
	}
	return nil
}

// nodeOf returns the node that c was issued to. It returns false if c is not a node's certificate.
func nodeOf(c *x509.Certificate) (string, bool) {
	node, ok := strings.CutPrefix(c.Subject.CommonName, csr.NodeUserPrefix)
	return node, ok && slices.Contains(c.Subject.Organization, csr.NodeGroup)
}

// unauthorized returns the error for a rejected node, whose agent logs it.
func unauthorized(format string, args ...any) error {
	err := apierrors.NewUnauthorized(fmt.Sprintf(format, args...))
	err.ErrStatus.Details = &metav1.StatusDetails{Causes: []metav1.StatusCause{{Type: clusterinfo.CauseNodeKey}}}
	return err
}

func (k *Keyring) onUpdate(obj any) {
	record, ok := obj.(*corev1.ConfigMap)
	if !ok {
		return
	}
	node, ok := strings.CutPrefix(record.Name, recordPrefix)
	if !ok {
		return // not a key record, despite its label
	}
	key := keyOf(record)
	k.mu.Lock()
	had, recorded := k.keys[node]
	k.keys[node] = key
	k.mu.Unlock()
	if !recorded || had != key {
		k.changed(csr.NodeUserPrefix + node)
	}
}

func (k *Keyring) onDelete(obj any) {
	name, err := cache.DeletionHandlingObjectToName(obj)
	if err != nil {
		return // not an API object
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.keys, strings.TrimPrefix(name.Name, recordPrefix))
}

// RefuseServerName returns an error if c is a node's certificate with the name of a server. A server's own node needs
// no certificate, so c is that of an agent that had the name earlier, and that would now be trusted like the server.
func RefuseServerName(c *x509.Certificate, isServer func(name string) bool) error {
	if node, ok := nodeOf(c); ok && isServer(node) {
		return unauthorized("a server has joined as %q: run skiff rejoin agent --force on this box with another --node-name", node)
	}
	return nil
}
