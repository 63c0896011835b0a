package offline

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"net/url"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"skiff/internal/protocol/clusterinfo"
)

var (
	podResource       = corev1.SchemeGroupVersion.WithResource("pods")
	configMapResource = corev1.SchemeGroupVersion.WithResource("configmaps")
)

func TestStartsFromDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBox(t)
		s := newServer(newPod("a"), newPod("b"), newService("web"), newDNSConfig("192.168.1.5 nas.home"))
		b.start(s)
		b.expectPods("ns/a ns/b")
		b.expectDNS("192.168.1.5 nas.home")
		b.stop()

		s.fail(errRefused)
		b.start(s)
		b.expectPods("ns/a ns/b")
		services, err := b.factory.Services().Lister().List(labels.Everything())
		if err != nil || len(services) != 1 || services[0].Spec.ClusterIP != "10.43.0.7" {
			t.Errorf("services %v, %v", services, err)
		}
		b.expectDNS("192.168.1.5 nas.home")
		if !b.store.ServerDown() {
			t.Error("ServerDown returned false")
		}

		// Meanwhile one pod is deleted, one is added, and a DNS name changes.
		if err := s.Tracker().Delete(podResource, "ns", "a"); err != nil {
			t.Fatal(err)
		}
		s.add(t, newPod("c"))
		if err := s.Tracker().Update(configMapResource, newDNSConfig("192.168.1.6 nas.home"), clusterinfo.Namespace); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Hour)
		b.expectPods("ns/a ns/b")
		s.fail(nil)
		time.Sleep(2 * longestPing)
		b.expectPods("ns/b ns/c")
		select {
		case <-b.store.ServerRecovered():
		default:
			t.Error("ServerRecovered received nothing")
		}

		b.expectDNS("192.168.1.6 nas.home")

		// Watches must work as well.
		s.add(t, newPod("d"))
		if err := s.Tracker().Delete(configMapResource, clusterinfo.Namespace, clusterinfo.DNSName); err != nil {
			t.Fatal(err)
		}
		b.expectPods("ns/b ns/c ns/d")
		b.expectDNS("")
		b.stop()
		s.fail(errRefused)
		b.start(s)
		b.expectPods("ns/b ns/c ns/d")
		b.expectDNS("")
	})
}

func TestDeletedWhileTheNodeWasOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBox(t)
		s := newServer(newPod("a"), newPod("b"))
		b.start(s)
		b.stop()
		if err := s.Tracker().Delete(podResource, "ns", "a"); err != nil {
			t.Fatal(err)
		}
		b.start(s)
		b.expectPods("ns/b")
		b.stop()
		s.fail(errRefused)
		b.start(s)
		b.expectPods("ns/b")
	})
}

func TestNothingKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBox(t)
		s := newServer(newPod("a"))
		s.fail(errRefused)
		b.start(s)
		time.Sleep(time.Hour)
		b.expectPods("unknown")
		if b.store.Complete() {
			t.Error("the store is complete without any objects")
		}
		s.fail(nil)
		time.Sleep(2 * longestPing)
		b.expectPods("ns/a")
		synctest.Sleep(2 * lazily)
		if !b.store.Complete() {
			t.Error("the store is incomplete")
		}
	})
}

// TestNoPodsIsKnown checks that a node without pods starts without a server, too.
func TestNoPodsIsKnown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBox(t)
		s := newServer()
		b.start(s)
		b.stop()
		s.fail(errRefused)
		b.start(s)
		b.expectPods("")
	})
}

// TestSlowServer checks that the first list does not wait for network timeouts if packets are
// dropped.
func TestSlowServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBox(t)
		s := newServer(newPod("a"))
		b.start(s)
		b.stop()

		b.open()
		k := kinds[0]
		lw := k.source(s, "n1")
		lw.ListWithContextFunc = hang(lw.ListWithContextFunc)
		w := newListWatch(b.store, k, lw, s)
		w.synced = func() bool { return false }
		b.store.client = s
		s.fail(errRefused)
		began := time.Now()
		list, err := w.ListWithContext(t.Context(), metav1.ListOptions{})
		if err != nil || len(list.(*corev1.PodList).Items) != 1 || time.Since(began) != savedTimeout {
			t.Errorf("%v, %v after %s", list, err, time.Since(began))
		}
		if err := b.store.Close(); err != nil {
			t.Error(err)
		}
	})
}

func hang[T any](func(context.Context, metav1.ListOptions) (T, error)) func(context.Context, metav1.ListOptions) (T, error) {
	return func(ctx context.Context, _ metav1.ListOptions) (zero T, err error) {
		<-ctx.Done()
		return zero, ctx.Err()
	}
}

func TestAnswers(t *testing.T) {
	gr := corev1.Resource("pods")
	for _, c := range []struct {
		what string
		err  error
		// known reports whether the pods are restored from disk.
		known bool
		// lines is the maximum number of log messages in half an hour.
		lines int
	}{
		{"connection refused", errRefused, true, 31},
		{"not started yet", apierrors.NewServiceUnavailable("starting"), true, 31},
		{"internal error", apierrors.NewInternalError(errRefused), true, 31},
		{"overloaded", apierrors.NewTooManyRequests("later", 1), true, 31},
		{"gateway", apierrors.NewGenericServerResponse(http.StatusBadGateway, "get", gr, "", "", 0, true), true, 31},
		{"not this node's certificate", apierrors.NewUnauthorized("no"), false, 1},
		{"not allowed", apierrors.NewForbidden(gr, "", errRefused), false, 31},
	} {
		t.Run(c.what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBox(t)
				s := newServer(newPod("a"))
				b.start(s)
				b.stop()
				s.fail(c.err)
				b.start(s)
				time.Sleep(30 * time.Minute)
				want := "unknown"
				if c.known {
					want = "ns/a"
				}
				b.expectPods(want)
				if n := len(b.log.with("level=WARN")); n == 0 || n > c.lines {
					t.Errorf("%d lines in half an hour", n)
				}
				s.fail(nil)
				time.Sleep(2 * time.Minute)
				b.expectPods("ns/a")
			})
		})
	}
}

// TestRunningNodeLosesItsServer checks that a node keeps its objects during an outage, limits its
// log messages and requests, and gets new objects soon after the server is back.
func TestRunningNodeLosesItsServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBox(t)
		s := newServer(newPod("a"), newPod("b"))
		b.start(s)
		s.fail(errRefused)
		time.Sleep(10 * time.Minute)
		b.expectPods("ns/a ns/b")
		if n := len(b.log.with("is not responding")); n < 9 || n > 11 {
			t.Errorf("%d lines in ten minutes", n)
		}
		s.mu.Lock()
		s.asked = 0
		s.mu.Unlock()
		time.Sleep(time.Minute)
		s.mu.Lock()
		if s.asked > 25 {
			t.Errorf("%d requests in a minute", s.asked)
		}
		s.mu.Unlock()
		s.fail(nil)
		time.Sleep(2 * longestPing)
		s.add(t, newPod("c"))
		b.expectPods("ns/a ns/b ns/c")
		if n := len(b.log.with("is reachable again")); n != 1 {
			t.Errorf("%d log messages that the server is back", n)
		}
	})
}

func TestAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBox(t)
		s := newServer(newPod("a"))
		b.start(s)
		b.stop()
		s.fail(errRefused)
		b.open()
		b.store.Factory(s, "n2")
		if b.store.Complete() {
			t.Error("the store has another node's pods")
		}
		if err := b.store.Close(); err != nil {
			t.Error(err)
		}
	})
}

// TestServerOfAnotherCluster checks the log message if the server was recreated with a new CA.
func TestServerOfAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBox(t)
		s := newServer(newPod("a"))
		b.start(s)
		s.fail(&url.Error{Op: "Get", Err: &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}}})
		time.Sleep(2 * time.Minute)
		if len(b.log.with("run `skiff rejoin agent` here")) == 0 {
			t.Error("the log does not say what to do")
		}
		b.expectPods("ns/a")
	})
}
