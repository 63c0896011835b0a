package trustbundle

import (
	"encoding/pem"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	k8stesting "k8s.io/client-go/testing"
)

func bundle(name, signer, color string, anchors ...string) *certificatesv1.ClusterTrustBundle {
	b := &certificatesv1.ClusterTrustBundle{Name: name, Labels: map[string]string{"color": color}}
	b.Spec.SignerName = signer
	for _, a := range anchors {
		b.Spec.TrustBundle += "a comment\n" + string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte(a)}))
	}
	return b
}

func show(text []byte, err error) string {
	if err != nil {
		return err.Error()
	}
	var anchors []string
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		anchors = append(anchors, string(block.Bytes))
	}
	slices.Sort(anchors)
	return strings.Join(anchors, " ")
}

func TestSelection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := New(fake.NewSimpleClientset(bundle("one", "a.b/c", "red", "1", "2"), bundle("two", "a.b/c", "blue", "2", "3"), bundle("other", "a.b/d", "red", "4")), func(types.UID) {})
		defer m.Close()
		type projection = corev1.ClusterTrustBundleProjection
		red := &metav1.LabelSelector{MatchLabels: map[string]string{"color": "red"}}
		for name, tc := range map[string]struct {
			p    projection
			want string
		}{
			"name":             {projection{Name: new("two")}, "2 3"},
			"missing":          {projection{Name: new("x")}, `while getting ClusterTrustBundle: clustertrustbundle.certificates.k8s.io "x" not found`},
			"optional":         {projection{Name: new("x"), Optional: new(true)}, ""},
			"all of a signer":  {projection{SignerName: new("a.b/c"), LabelSelector: &metav1.LabelSelector{}}, "1 2 3"},
			"labels":           {projection{SignerName: new("a.b/c"), LabelSelector: red}, "1 2"},
			"no selector":      {projection{SignerName: new("a.b/c")}, "combination of signerName and labelSelector matched zero ClusterTrustBundles"},
			"optional, signer": {projection{SignerName: new("a.b/x"), LabelSelector: red, Optional: new(true)}, ""},
		} {
			if got := show(m.TrustAnchors(t.Context(), "pod", &tc.p)); got != tc.want {
				t.Errorf("%s: got %q, want %q", name, got, tc.want)
			}
		}
	})
}

func TestWatchesOnlyForPods(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := fake.NewSimpleClientset(bundle("one", "", "", "1"))
		var changes atomic.Int32
		m := New(client, func(types.UID) { changes.Add(1) })
		defer m.Close()
		if synctest.Wait(); len(client.Actions()) > 0 {
			t.Errorf("requests without a pod: %v", client.Actions())
		}
		read := func() string {
			return show(m.TrustAnchors(t.Context(), "pod", &corev1.ClusterTrustBundleProjection{Name: new("one")}))
		}
		read()
		synctest.Wait()
		changes.Store(0)
		if _, err := client.CertificatesV1().ClusterTrustBundles().Update(t.Context(), bundle("one", "", "", "2"), metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
		if synctest.Wait(); changes.Load() != 1 || read() != "2" {
			t.Errorf("%d notifications, content %q", changes.Load(), read())
		}
		m.Forget("pod")
		m.wg.Wait() // a deadlock if the watch goes on
	})
}

func TestServerAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, back := fake.NewSimpleClientset(), make(chan struct{})
		client.PrependReactor("list", "*", func(k8stesting.Action) (bool, runtime.Object, error) { <-back; return false, nil, nil })
		m := New(client, func(types.UID) {})
		defer m.Close()
		defer close(back)
		// Not even an optional bundle may be taken for missing.
		if _, err := m.TrustAnchors(t.Context(), "pod", &corev1.ClusterTrustBundleProjection{Name: new("x"), Optional: new(true)}); !errors.Is(err, ErrNotSynced) {
			t.Errorf("got %v", err)
		}
	})
}
