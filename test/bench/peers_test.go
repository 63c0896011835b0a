package bench

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/test/bench/peers"
)

// BenchmarkPeers starts the upstream components, a pod, and a service for it, to check that the
// components that Skiff is compared with work correctly. Stopping them checks that nothing is left.
func BenchmarkPeers(b *testing.B) {
	if err := peers.Usable(); err != nil {
		b.Skip(err)
	}
	h := newHost(b)
	var ready, pods, services sample
	for b.Loop() {
		parts := peers.Start(b, h)
		ready = append(ready, parts.ReadyAfter)
		c := connect(b, h, parts.Import)
		pods = append(pods, c.startPod(pod("web", web)))
		services = append(services, c.startService("web"))
		parts.Stop()
	}
	ready.report(b, "")
	pods.report(b, "pod-")
	services.report(b, "service-")
}

const answer = "a pod"

// web responds to every request for / with answer.
var web = []string{"sh", "-c", "echo -n '" + answer + "' >/index.html && exec busybox httpd -f -p 80 -h /"}

// startService creates a service for all pods of function pod, and returns the time until the host
// gets the response from it.
func (c *cluster) startService(name string) time.Duration {
	c.b.Helper()
	begin := time.Now()
	service, err := c.client.CoreV1().Services(namespace).Create(c.b.Context(), &corev1.Service{
		Name: name,
		Spec: corev1.ServiceSpec{Selector: pod("", nil).Labels, Ports: []corev1.ServicePort{{Port: 80}}},
	}, metav1.CreateOptions{})
	if err != nil {
		c.b.Fatal(err)
	}
	client := &http.Client{Transport: &http.Transport{DialContext: c.host.Dial, DisableKeepAlives: true}, Timeout: time.Second}
	for {
		err := expect(client, "http://"+service.Spec.ClusterIP, answer)
		switch {
		case err == nil:
			return time.Since(begin)
		case time.Since(begin) > patience:
			c.b.Fatalf("service %s after %s: %v", name, patience, err)
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func expect(client *http.Client, url, want string) error {
	r, err := client.Get(url)
	if err != nil {
		return err
	}
	defer r.Body.Close()
	got, err := io.ReadAll(r.Body)
	if err == nil && string(got) != want {
		err = fmt.Errorf("%s: %q, want %q", r.Status, got, want)
	}
	return err
}
