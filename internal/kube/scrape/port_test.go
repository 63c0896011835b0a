package scrape

import (
	"net"
	"net/http"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"
)

func TestSync(t *testing.T) {
	other, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	part := *DNS
	part.Port = int32(other.Addr().(*net.TCPAddr).Port)
	services := cache.NewIndexer(cache.MetaNamespaceKeyFunc, cache.Indexers{cache.NamespaceIndex: cache.MetaNamespaceIndexFunc})
	port := &Port{Part: &part, Services: corelisters.NewServiceLister(services), Host: "127.0.0.1", Allow: func(http.ResponseWriter, *http.Request) bool { return true }}
	check := func(when string, problems int, open bool) {
		t.Helper()
		if got := port.Sync(t.Context()); len(got) != problems || port.isOpen() != open {
			t.Fatalf("%s: open is %t, the problems are %v", when, port.isOpen(), got)
		}
	}
	svc := &corev1.Service{Namespace: "kube-system", Name: "coredns", Spec: corev1.ServiceSpec{
		ClusterIP: "None", Selector: map[string]string{"k8s-app": "kube-dns"}, Ports: []corev1.ServicePort{{Protocol: "TCP", TargetPort: intstr.FromInt32(9153)}},
	}}

	check("without a Service", 0, false)
	services.Add(svc)
	check("while another program has the port", 1, false)
	other.Close()
	check("after that", 0, true)
	resp, err := http.Get("http://" + other.Addr().String() + "/metrics")
	if err != nil || resp.Body.Close() != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp, err)
	}
	services.Delete(svc)
	check("after the Service has gone", 0, false)
}
