package certificates

import (
	"bytes"
	"crypto/x509"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/kube/identity"
	"skiff/internal/protocol/ingressconfig"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/controllertest"
)

func startIssuer(t *testing.T) (i *Issuer, stop func()) {
	stop = controllertest.Start(t, func(e controllertest.Env) ([]reconcile.Controller, error) {
		i = New(Deps{Client: e.Client.CoreV1().Secrets(ingressconfig.Namespace), Secrets: e.Informers.Secrets().Informer(), Events: e.Events, Clock: e.Clock})
		list := i.Controllers()
		for n := range list {
			list[n].User = identity.Account("skiff-ingress-controller")
		}
		return list, nil
	})
	return i, stop
}

// TestOwnCA follows a certificate through its renewals. test/e2e has the orders from an ACME server.
func TestOwnCA(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)))
		i, stop := startIssuer(t)
		defer stop()
		verify := func() *x509.Certificate {
			t.Helper()
			synctest.Wait()
			leaf, roots := leafOf(i.cached(ingressconfig.CertificateName("*.shop.test"))), x509.NewCertPool()
			roots.AddCert(leafOf(i.cached(CASecret)))
			if _, err := leaf.Verify(x509.VerifyOptions{DNSName: "a.shop.test", Roots: roots, CurrentTime: time.Now().Add(20 * 24 * time.Hour)}); err != nil {
				t.Fatal(err)
			}
			return leaf
		}
		i.SetRequests(map[string]Request{"*.shop.test": {Object: corev1.ObjectReference{Kind: "Ingress", Namespace: "shop", Name: "shop"}}})
		last, renewals := verify(), 0
		for range 13 {
			time.Sleep(10 * 24 * time.Hour)
			if leaf := verify(); !bytes.Equal(leaf.Raw, last.Raw) {
				last, renewals = leaf, renewals+1
			}
		}
		if renewals != 2 {
			t.Errorf("%d renewals in 130 days", renewals)
		}
		if err := i.Client.Delete(t.Context(), CASecret, metav1.DeleteOptions{}); err != nil {
			t.Fatal(err)
		}
		verify() // with the new CA
		i.SetRequests(map[string]Request{})
		if synctest.Wait(); i.cached(ingressconfig.CertificateName("*.shop.test")) != nil {
			t.Error("the certificate stays although it is not needed")
		}
	})
}

// TestClockUnset checks that a server which has lost the time keeps the certificate from before.
func TestClockUnset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { // virtual time starts in 2000
		i, stop := startIssuer(t)
		defer stop()
		i.SetRequests(map[string]Request{"shop.test": {Object: corev1.ObjectReference{Kind: "Ingress", Namespace: "shop", Name: "shop"}}})
		synctest.Wait()
		ca, err := i.authority(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		secret, issued := i.cached(ingressconfig.CertificateName("shop.test")).DeepCopy(), time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
		if secret.Data, err = sign(&x509.Certificate{NotBefore: issued, NotAfter: issued.Add(lifetime)}, ca); err == nil {
			_, err = i.Client.Update(t.Context(), secret, metav1.UpdateOptions{})
		}
		synctest.Wait()
		if got := leafOf(i.cached(secret.Name)).NotBefore; err != nil || !got.Equal(issued) {
			t.Errorf("the certificate is from %v, want %v; error: %v", got, issued, err)
		}
	})
}

func TestNextOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		i, now, day := New(Deps{ACME: ACME{Server: LetsEncrypt}, Clock: controllertest.NewEnv(t).Clock}), time.Now(), 24*time.Hour
		at := func(d time.Duration) string { return now.Add(d).Format(time.RFC3339) }
		for name, tt := range map[string]struct {
			issued      time.Duration
			annotations map[string]string
			want        time.Duration
		}{
			"fresh":             {0, map[string]string{acmeAnnotation: LetsEncrypt, orderedAnnotation: at(0)}, 60 * day},
			"third failure":     {-70 * day, map[string]string{acmeAnnotation: LetsEncrypt, failuresAnnotation: "3", failedAnnotation: at(0)}, 4 * minBackoff},
			"many failures":     {0, map[string]string{failuresAnnotation: "100", failedAnnotation: at(0)}, maxBackoff},
			"the clock is fast": {-80 * day, map[string]string{acmeAnnotation: LetsEncrypt, orderedAnnotation: at(0)}, maxBackoff},
		} {
			data, err := sign(&x509.Certificate{NotBefore: now.Add(tt.issued), NotAfter: now.Add(tt.issued + 90*day)}, nil)
			if got := i.nextOrder(&corev1.Secret{Annotations: tt.annotations, Data: data}).Sub(now); err != nil || got != tt.want {
				t.Errorf("%s: the next order is in %s, want %s; error: %v", name, got, tt.want, err)
			}
		}
	})
}

func TestApplies(t *testing.T) {
	a := ACME{Email: "admin@example.com"}
	if errs := a.Validate(); errs != nil {
		t.Fatal(errs)
	}
	for host, want := range map[string]bool{"shop.example.com": true, "*.example.com": false, "nas.lan": false, "nas.home.arpa": false, "nas": false} {
		if a.applies(host, &Request{Public: true}) != want {
			t.Errorf("%s: want %t", host, want)
		}
	}
	for _, bad := range []ACME{{Email: "Ann <a@example.com>"}, {Email: "a@example.com", Server: "http://ca"}, {Email: "a@example.com", DNSWebhook: "dns"}, {DNSWebhook: "https://dns"}} {
		if errs := bad.Validate(); len(errs) != 1 {
			t.Errorf("%+v has the errors %v", bad, errs)
		}
	}
}
