package podcertificate

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	k8stesting "k8s.io/client-go/testing"
)

// skew is how far the server's clock is ahead of the node's.
const skew = 100 * 24 * time.Hour

type harness struct {
	*Manager
	t      *testing.T
	client *fake.Clientset
	pod    *corev1.Pod

	mu      sync.Mutex
	created int
	events  []string
}

func run(t *testing.T, test func(h *harness)) {
	synctest.Test(t, func(t *testing.T) {
		h := &harness{t: t, client: fake.NewSimpleClientset(&corev1.ServiceAccount{Namespace: "shop", Name: "web", UID: "account"})}
		h.pod = &corev1.Pod{Namespace: "shop", Name: "p", UID: "pod", Spec: corev1.PodSpec{
			ServiceAccountName: "web",
			Volumes: []corev1.Volume{{Name: "v", Projected: &corev1.ProjectedVolumeSource{
				Sources: []corev1.VolumeProjection{{PodCertificate: &corev1.PodCertificateProjection{SignerName: "a.b/c", KeyType: "ED25519"}}},
			}}},
		}}
		h.client.PrependReactor("create", "*", func(a k8stesting.Action) (bool, runtime.Object, error) {
			h.mu.Lock()
			defer h.mu.Unlock()
			h.created++
			r := a.(k8stesting.CreateAction).GetObject().(*certificatesv1.PodCertificateRequest)
			r.Name, r.UID, r.CreationTimestamp = fmt.Sprint(h.created), types.UID(fmt.Sprint(h.created)), metav1.NewTime(time.Now().Add(skew))
			return false, nil, nil
		})
		h.Manager = New(Config{
			Client: h.client, Changed: func(types.UID) {}, Log: slog.New(slog.DiscardHandler),
			Node: func() (*corev1.Node, error) {
				return &corev1.Node{Name: "box", UID: "node"}, nil
			},
			Warn: func(_ *corev1.Pod, reason, _ string) {
				h.mu.Lock()
				defer h.mu.Unlock()
				h.events = append(h.events, reason)
			},
		})
		defer h.Close()
		if _, err := h.get(); !errors.Is(err, ErrNotIssued) {
			t.Fatalf("before the answer: %v", err)
		}
		test(h)
	})
}

func (h *harness) get() (Credentials, error) { return h.Credentials(h.t.Context(), h.pod, "v", 0) }

func (h *harness) after(d time.Duration, requests int, events ...string) {
	h.t.Helper()
	synctest.Sleep(d)
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.created != requests || !slices.Equal(h.events, events) {
		h.t.Fatalf("%d requests and events %v, want %d and %v", h.created, h.events, requests, events)
	}
}

// answer answers a request with a certificate for two hours, whose content is the request's name.
func (h *harness) answer(name, condition string) {
	h.t.Helper()
	requests := h.client.CertificatesV1().PodCertificateRequests("shop")
	r, err := requests.Get(h.t.Context(), name, metav1.GetOptions{})
	if err != nil {
		h.t.Fatal(err)
	}
	if proof, err := x509.ParseCertificateRequest(r.Spec.StubPKCS10Request); err != nil || proof.CheckSignature() != nil || r.Spec.ServiceAccountUID != "account" || r.Spec.NodeUID != "node" {
		h.t.Errorf("request %+v: %v", r.Spec, err)
	}
	r.Status = certificatesv1.PodCertificateRequestStatus{
		Conditions:       []metav1.Condition{{Type: condition, Reason: "R", Message: "m"}},
		CertificateChain: "a comment\n" + string(chain(name)),
		BeginRefreshAt:   &metav1.Time{Time: time.Now().Add(skew + time.Hour)}, NotAfter: &metav1.Time{Time: time.Now().Add(skew + 2*time.Hour)},
	}
	if _, err := requests.UpdateStatus(h.t.Context(), r, metav1.UpdateOptions{}); err != nil {
		h.t.Fatal(err)
	}
	synctest.Wait()
}

func chain(name string) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: []byte(name)})
}

func (h *harness) has(name string) Credentials {
	h.t.Helper()
	c, err := h.get()
	if err != nil || !bytes.Equal(c.Chain, chain(name)) {
		h.t.Fatalf("got %s, %v; want certificate %s", c.Chain, err, name)
	}
	return c
}

func TestRefresh(t *testing.T) {
	run(t, func(h *harness) {
		h.answer("1", "Issued")
		first := h.has("1")
		h.after(59*time.Minute, 1)
		h.after(3*time.Minute, 2)
		h.has("1")
		h.answer("2", "Issued")
		if bytes.Equal(h.has("2").Key, first.Key) {
			h.t.Error("the key was used again")
		}
		h.after(71*time.Minute, 3, "CertificateOverdueForRefresh")
		h.after(50*time.Minute, 3, "CertificateOverdueForRefresh", "CertificateExpired")
		h.has("2")
	})
}

func TestDenied(t *testing.T) {
	run(t, func(h *harness) {
		h.answer("1", "Denied")
		h.after(24*time.Hour, 1, "Denied")
		if _, err := h.get(); fmt.Sprint(err) != `PodCertificateRequest was permanently denied: reason="R" message="m"` {
			h.t.Errorf("got %v", err)
		}
	})
}

func TestRequestDeleted(t *testing.T) {
	run(t, func(h *harness) {
		if err := h.client.CertificatesV1().PodCertificateRequests("shop").Delete(h.t.Context(), "1", metav1.DeleteOptions{}); err != nil {
			h.t.Fatal(err)
		}
		h.after(time.Minute, 2)
		h.answer("2", "Issued")
		h.has("2")
		h.Forget("pod")
		h.after(24*time.Hour, 2)
	})
}
