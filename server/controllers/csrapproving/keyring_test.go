package csrapproving_test

import (
	"context"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"slices"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"

	"skiff/server/controllers/csrapproving"
)

// certificateOf returns a certificate with a fake key.
func certificateOf(user, group, key string) *x509.Certificate {
	return &x509.Certificate{Subject: pkix.Name{CommonName: user, Organization: []string{group}}, RawSubjectPublicKeyInfo: []byte(key)}
}

func recordOf(node, key string) *corev1.ConfigMap {
	text := "none"
	if key != "" {
		text = string(pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: []byte(key)}))
	}
	return &corev1.ConfigMap{
		Namespace: csrapproving.Namespace, Name: csrapproving.RecordName(node), Labels: map[string]string{"skiff/node-key": ""},
		Data: map[string]string{"node": node, "public-key": text},
	}
}

// keyring is a Keyring that counts reads of single records.
type keyring struct {
	*csrapproving.Keyring
	client  *fake.Clientset
	reads   int
	broken  bool
	changed []string
}

func newKeyring(t *testing.T, records ...runtime.Object) *keyring {
	t.Helper()
	k := &keyring{client: fake.NewClientset(records...)}
	k.client.PrependReactor("get", "configmaps", func(clienttesting.Action) (bool, runtime.Object, error) {
		k.reads++
		return k.broken, nil, apierrors.NewTimeoutError("no quorum", 1)
	})
	var err error
	k.Keyring, err = csrapproving.NewKeyring(k.client, func(user string) { k.changed = append(k.changed, user) })
	must(t, err)
	return k
}

// follow runs the keyring's informer until the end of the test.
func (k *keyring) follow(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		k.Informer.RunWithContext(ctx)
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	synctest.Wait()
}

// TestKeyring checks that valid certificates need no request if the record is cached. Before it
// rejects a certificate, the Keyring must read the record from the API, because the machine may
// have just joined.
func TestKeyring(t *testing.T) {
	const users, nodes = "users", "system:nodes"
	for name, tc := range map[string]struct {
		user, group, key string
		unheard, broken  bool
		reads            int
		want             metav1.StatusReason
	}{
		"its own key":             {user: "system:node:a", group: nodes, key: "A"},
		"another key":             {user: "system:node:a", group: nodes, key: "B", reads: 1, want: metav1.StatusReasonUnauthorized},
		"revoked":                 {user: "system:node:r", group: nodes, key: "R", reads: 1, want: metav1.StatusReasonUnauthorized},
		"no record":               {user: "system:node:b", group: nodes, key: "B"},
		"no node":                 {user: "alice", group: users, key: "B"},
		"a node's name alone":     {user: "system:node:a", group: users, key: "B"},
		"its own key, at start":   {user: "system:node:a", group: nodes, key: "A", unheard: true, reads: 1},
		"another key, at start":   {user: "system:node:a", group: nodes, key: "B", unheard: true, reads: 1, want: metav1.StatusReasonUnauthorized},
		"no record, at start":     {user: "system:node:b", group: nodes, key: "B", unheard: true, reads: 1},
		"no quorum":               {user: "system:node:a", group: nodes, key: "A", broken: true},
		"another key, no quorum":  {user: "system:node:a", group: nodes, key: "B", broken: true, reads: 1, want: metav1.StatusReasonServiceUnavailable},
		"no quorum, at the start": {user: "system:node:a", group: nodes, key: "A", unheard: true, broken: true, reads: 1, want: metav1.StatusReasonServiceUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				k := newKeyring(t, recordOf("a", "A"), recordOf("r", ""))
				if !tc.unheard {
					k.follow(t)
				}
				k.broken = tc.broken
				err := k.Revoked(t.Context(), certificateOf(tc.user, tc.group, tc.key))
				if got := apierrors.ReasonForError(err); got != tc.want || (err == nil) != (tc.want == "") {
					t.Errorf("got %v, want %q", err, tc.want)
				}
				if k.reads != tc.reads {
					t.Errorf("%d reads, want %d", k.reads, tc.reads)
				}
			})
		})
	}
}

// TestKeyringFollows checks that changes of keys, and only these, are reported.
func TestKeyringFollows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := newKeyring(t, recordOf("a", "A"))
		maps := k.client.CoreV1().ConfigMaps(csrapproving.Namespace)
		k.follow(t)
		noted := recordOf("a", "A")
		noted.Data["node-uid"] = "1"
		_, err := maps.Update(t.Context(), noted, metav1.UpdateOptions{})
		must(t, err)
		_, err = maps.Create(t.Context(), recordOf("b", "B"), metav1.CreateOptions{})
		must(t, err)
		synctest.Wait()
		_, err = maps.Update(t.Context(), recordOf("a", ""), metav1.UpdateOptions{})
		must(t, err)
		synctest.Wait()
		must(t, maps.Delete(t.Context(), csrapproving.RecordName("b"), metav1.DeleteOptions{}))
		synctest.Wait()
		if want := []string{"system:node:a", "system:node:b", "system:node:a"}; !slices.Equal(k.changed, want) {
			t.Errorf("changed: %v, want %v", k.changed, want)
		}
		if err := k.Revoked(t.Context(), certificateOf("system:node:b", "system:nodes", "C")); err != nil {
			t.Errorf("after the record was deleted: %v", err)
		}
	})
}
