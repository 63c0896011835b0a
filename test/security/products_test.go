package security

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"
	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/internal/protocol/ingressconfig"
	"skiff/test/e2e/host"
)

// TestProductsOfLists attacks a small server with objects that become much more than they are.
func TestProductsOfLists(t *testing.T) {
	t.Parallel()
	s := startSmall(t)
	s.ImportBox()
	connection, err := rest.HTTPClientFor(s.mallory)
	if err != nil {
		t.Fatal(err)
	}
	m := &multiplier{s, kubernetes.NewForConfigOrDie(s.mallory), connection}
	s.during("addresses and ports in DNS", m.headlessService)
	s.during("ports and addresses of a load balancer", m.loadBalancer)
	s.during("ports and endpoints", m.portsAndEndpoints)
	s.during("addresses and ports in a table", m.endpointsTable)
	s.during("empty items", m.emptyItems)
	s.during("limit ranges and containers", m.limitRange)
	s.during("volumes and keys", m.volumes)
	s.during("templates and replicas", m.templates)
	s.during("many objects", m.manyObjects)
	s.during("Ingresses and names of a certificate", m.certifiedNames)
}

type multiplier struct {
	*small
	client     kubernetes.Interface
	connection *http.Client
}

// succeeds returns a function that ends the test if a call has failed.
func succeeds(t *testing.T) func(any, error) {
	return func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
}

// service creates a Service with a number of ports for the duration of a test.
func (m *multiplier) service(t *testing.T, name string, ports int, spec corev1.ServiceSpec) {
	t.Helper()
	for i := range ports {
		spec.Ports = append(spec.Ports, corev1.ServicePort{Name: fmt.Sprint("p", i), Port: int32(20000 + i)})
	}
	services := m.client.CoreV1().Services("mallory")
	succeeds(t)(services.Create(t.Context(), &corev1.Service{Name: name, Spec: spec}, metav1.CreateOptions{}))
	t.Cleanup(func() { _ = services.Delete(context.Background(), name, metav1.DeleteOptions{}) })
}

// slice gives a Service 1,000 endpoints.
func (m *multiplier) slice(t *testing.T, service string, ports int) {
	t.Helper()
	slice := &discoveryv1.EndpointSlice{
		Name: service, Labels: map[string]string{discoveryv1.LabelServiceName: service}, AddressType: discoveryv1.AddressTypeIPv4,
	}
	for i := range 1000 {
		slice.Endpoints = append(slice.Endpoints, discoveryv1.Endpoint{Addresses: []string{fmt.Sprintf("198.18.%d.%d", 100+i/250, 1+i%250)}})
	}
	for i := range ports {
		slice.Ports = append(slice.Ports, discoveryv1.EndpointPort{Name: new(fmt.Sprint("p", i)), Port: new(int32(1 + i))})
	}
	succeeds(t)(m.client.DiscoveryV1().EndpointSlices("mallory").Create(t.Context(), slice, metav1.CreateOptions{}))
}

// awaitEvent waits for an event about one of the tenant's objects.
func (m *multiplier) awaitEvent(t *testing.T, name, text string) {
	t.Helper()
	eventually(t, "an event says "+text, func() error {
		events, err := m.client.CoreV1().Events("mallory").List(t.Context(), metav1.ListOptions{FieldSelector: "involvedObject.name=" + name})
		if err != nil {
			return err
		}
		for _, e := range events.Items {
			if strings.Contains(e.Message, text) {
				return nil
			}
		}
		return fmt.Errorf("none of %d does", len(events.Items))
	})
}

func (m *multiplier) headlessService(t *testing.T) {
	m.service(t, "headless", 0, corev1.ServiceSpec{ClusterIP: corev1.ClusterIPNone})
	m.slice(t, "headless", 2000)
	for qtype, want := range map[uint16]int{dns.TypeA: 1000, dns.TypeSRV: 500} {
		eventually(t, "DNS answers", func() error {
			conn, err := m.Dial(t.Context(), "tcp", dnsAddress+":53")
			if err != nil {
				return err
			}
			defer conn.Close()
			query := new(dns.Msg).SetQuestion("headless.mallory.svc.cluster.local.", qtype)
			answer, _, err := (&dns.Client{Timeout: time.Minute}).ExchangeWithConn(query, &dns.Conn{Conn: conn})
			if err == nil && len(answer.Answer) < want {
				err = fmt.Errorf("%d records, want at least %d", len(answer.Answer), want)
			}
			return err
		})
	}
}

// loadBalancer has the administrator write the status, as the controller of a load balancer would. Tenants cannot.
func (m *multiplier) loadBalancer(t *testing.T) {
	m.service(t, "balancer", 1000, corev1.ServiceSpec{
		Type: corev1.ServiceTypeLoadBalancer, LoadBalancerClass: new("example.com/other"), AllocateLoadBalancerNodePorts: new(false),
	})
	status := `{"status":{"loadBalancer":{"ingress":[` + numbered(`{"ip":"198.51.100.%d"}`, 100) + `]}}}`
	succeeds(t)(kubernetes.NewForConfigOrDie(m.RESTConfig()).CoreV1().Services("mallory").Patch(t.Context(), "balancer", types.MergePatchType, []byte(status), metav1.PatchOptions{}, "status"))
	m.awaitEvent(t, "balancer", "of 1000 ports have no effect")
	m.awaitRules(t, "after-balancer")
}

func (m *multiplier) portsAndEndpoints(t *testing.T) {
	for _, name := range []string{"one", "two"} {
		m.service(t, name, 1000, corev1.ServiceSpec{})
		m.slice(t, name, 1000)
		m.awaitEvent(t, name, "of 1000 ports have no effect")
	}
	m.awaitRules(t, "after-endpoints")
}

// awaitRules waits until a new Service of the bystander works, which leads to the API server.
func (m *multiplier) awaitRules(t *testing.T, name string) {
	t.Helper()
	create(t, m.Host, fmt.Sprintf(`{"apiVersion":"v1","kind":"List","items":[
		{"apiVersion":"v1","kind":"Service","metadata":{"name":%[1]q},"spec":{"ports":[{"port":80}]}},
		{"apiVersion":"discovery.k8s.io/v1","kind":"EndpointSlice","metadata":{"name":%[1]q,"labels":{"kubernetes.io/service-name":%[1]q}},
			"addressType":"IPv4","ports":[{"port":6443}],"endpoints":[{"addresses":["%[2]s"]}]}]}`, name, m.Addr), "-n", "bystander")
	address := m.Kubectl("-n", "bystander", "get", "service", name, "-o", "jsonpath={.spec.clusterIP}")
	eventually(t, "the bystander's Service works", func() error {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		conn, err := m.Dial(ctx, "tcp", address+":80")
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

func (m *multiplier) endpointsTable(t *testing.T) {
	addresses := many(4000, func(i int) string { return fmt.Sprintf(`{"ip":"198.18.%d.%d"}`, 100+i/250, 1+i%250) })
	succeeds(t)(nil, m.post(t, "endpoints", `{"metadata":{"name":"table"},"subsets":[{"addresses":[`+addresses+`],"ports":[`+numbered(`{"name":"p%d","port":80}`, 4000)+`]}]}`))
	if table := m.Kubectl("-n", "mallory", "get", "endpoints", "table"); !strings.Contains(table, "+ 15999997 more") {
		t.Errorf("the table is %s", table)
	}
	m.Kubectl("-n", "mallory", "delete", "endpoints", "table")
}

// certifiedNames has Ingresses without hosts, each of which claims all names of its certificate.
func (m *multiplier) certifiedNames(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	succeeds(t)(nil, err)
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), DNSNames: strings.Split(strings.Repeat("a,", 3000)+numbered("%d", 2000), ",")}
	secret := &corev1.Secret{Data: map[string][]byte{
		corev1.TLSCertKey:       pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: orPanic(x509.CreateCertificate(rand.Reader, template, template, public, private))}),
		corev1.TLSPrivateKeyKey: pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: orPanic(x509.MarshalPKCS8PrivateKey(private))}),
	}}
	ingresses := m.client.NetworkingV1().Ingresses("mallory")
	for i := range 400 {
		succeeds(t)(ingresses.Create(t.Context(), &networkingv1.Ingress{Name: fmt.Sprint("i", i), Spec: networkingv1.IngressSpec{
			TLS:            []networkingv1.IngressTLS{{SecretName: "first"}, {SecretName: "second"}},
			DefaultBackend: &networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: "web", Port: networkingv1.ServiceBackendPort{Number: 80}}},
		}}, metav1.CreateOptions{}))
	}
	admin := kubernetes.NewForConfigOrDie(m.RESTConfig())
	// The first may arrive in the middle of a translation. The one that publishes the second has had it from the start.
	for _, secret.Name = range []string{"first", "second"} {
		succeeds(t)(m.client.CoreV1().Secrets("mallory").Create(t.Context(), secret, metav1.CreateOptions{}))
		eventually(t, "the certificate is published", func() error {
			_, err := admin.CoreV1().Secrets(ingressconfig.Namespace).Get(t.Context(), ingressconfig.SecretName("tls", "mallory/"+secret.Name), metav1.GetOptions{})
			return err
		})
	}
	succeeds(t)(nil, ingresses.DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{}))
}

// numbered returns n items for a list, each with its number.
func numbered(format string, n int) string {
	return many(n, func(i int) string { return fmt.Sprintf(format, i+1) })
}

// emptyItems sends bodies that are too heavy, and many at once that are just light enough.
func (m *multiplier) emptyItems(t *testing.T) {
	const pods = "/api/v1/namespaces/mallory/pods"
	pod := func(list string, n int) string {
		return `{"apiVersion":"v1","kind":"Pod","metadata":{"name":"a"},"spec":{"` + list + `":[{}` + strings.Repeat(",{}", n) + `]}}`
	}
	// An envelope with a pod whose spec has a million containers.
	protobuf := "k8s\x00\x12\x85\x80\x80\x01\x12\x80\x80\x80\x01" + strings.Repeat("\x12\x00", 1<<20)
	mallory := tenant{t, m.connection, m.URL()}
	for _, r := range []hostile{
		{name: "JSON", method: http.MethodPost, path: pods, typ: "application/json", body: pod("containers", 1e6)},
		{name: "YAML", method: http.MethodPost, path: pods, typ: "application/yaml", body: pod("containers", 1e6)},
		{name: "protobuf", method: http.MethodPost, path: pods, typ: "application/vnd.kubernetes.protobuf", body: protobuf},
		{name: "apply", method: http.MethodPatch, path: pods + "/a?fieldManager=a", typ: "application/apply-patch+yaml", body: pod("containers", 1e6)},
	} {
		if code := mallory.send(r); code != http.StatusRequestEntityTooLarge {
			t.Errorf("%s: %d", r.name, code)
		}
	}
	var senders sync.WaitGroup
	for range 20 {
		senders.Go(func() {
			resp, err := m.connection.Post(m.URL()+pods, "application/json", strings.NewReader(pod("hostAliases", 40_000)))
			if err != nil {
				t.Error(err)
				return
			}
			if resp.Body.Close(); resp.StatusCode != http.StatusUnprocessableEntity && resp.StatusCode != http.StatusTooManyRequests {
				t.Errorf("40,000 host aliases: %s", resp.Status)
			}
		})
	}
	senders.Wait()
}

func (m *multiplier) post(t *testing.T, resource, body string) error {
	return m.client.CoreV1().RESTClient().Post().Namespace("mallory").Resource(resource).
		SetHeader("Content-Type", "application/json").Body([]byte(body)).Do(t.Context()).Error()
}

func (m *multiplier) limitRange(t *testing.T) {
	succeeds(t)(nil, m.post(t, "limitranges", `{"metadata":{"name":"a"},"spec":{"limits":[{"type":"Container","default":{`+numbered(`"a.b/r%d":1`, 3000)+`}}]}}`))
	eventually(t, "the pod is rejected", func() error {
		err := m.post(t, "pods", `{"metadata":{"name":"limited"},"spec":{"containers":[`+numbered(`{"name":"c%d"}`, 256)+`]}}`)
		if !apierrors.IsForbidden(err) || !strings.Contains(err.Error(), "limit ranges") {
			return fmt.Errorf("got %.200v", err)
		}
		return nil
	})
	succeeds(t)(nil, m.client.CoreV1().LimitRanges("mallory").Delete(t.Context(), "a", metav1.DeleteOptions{}))
}

// volumes asks for a million files of one byte in memory, and for watches of 8,000 Secrets.
func (m *multiplier) volumes(t *testing.T) {
	succeeds(t)(nil, m.post(t, "secrets", `{"metadata":{"name":"keys"},"stringData":{`+numbered(`"k%d":"x"`, 2000)+`}}`))
	eventually(t, "the pod is created", func() error { // the limit range may still be in the cache
		return m.post(t, "pods", `{"metadata":{"name":"files"},"spec":{"imagePullSecrets":[`+numbered(`{"name":"s%d"}`, 8000)+`],
			"containers":[{"name":"c","image":"`+host.BoxImage+`","volumeMounts":[`+numbered(`{"name":"v%[1]d","mountPath":"/v%[1]d"}`, 500)+`]}],
			"volumes":[`+numbered(`{"name":"v%d","secret":{"secretName":"keys"}}`, 500)+`]}}`)
	})
	m.awaitEvent(t, "files", "the pods of namespace mallory have too many")
	succeeds(t)(nil, m.client.CoreV1().Pods("mallory").Delete(t.Context(), "files", metav1.DeleteOptions{}))
}

// templates has controllers copy heavy pods until the namespace is full.
func (m *multiplier) templates(t *testing.T) {
	sets := m.client.AppsV1().ReplicaSets("mallory")
	const name = "set"
	spec := corev1.PodSpec{SchedulerName: "none", Containers: []corev1.Container{{Name: "c", Image: "i"}}}
	for i := range 7000 {
		spec.Containers[0].Env = append(spec.Containers[0].Env, corev1.EnvVar{Name: fmt.Sprint("e", i)})
	}
	labels := map[string]string{"app": name}
	succeeds(t)(sets.Create(t.Context(), &appsv1.ReplicaSet{Name: name, Spec: appsv1.ReplicaSetSpec{
		Replicas: new(int32(500)), Selector: &metav1.LabelSelector{MatchLabels: labels},
		Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: spec},
	}}, metav1.CreateOptions{}))
	m.awaitEvent(t, name, "the objects of namespace mallory would take more than")
	succeeds(t)(nil, sets.DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{}))
}

// manyObjects creates objects that the server keeps decoded, until it refuses.
func (m *multiplier) manyObjects(t *testing.T) {
	pod := `{"metadata":{"generateName":"heavy-"},"spec":{"schedulerName":"none","containers":[{"name":"c","image":"i","args":["` + strings.Repeat("x", 1<<20) + `"]}]}}`
	var err error
	for i := 0; i < 300 && err == nil; i++ {
		err = m.post(t, "pods", pod)
	}
	if err == nil || !strings.Contains(err.Error(), "the objects of namespace mallory would take more than 16 MiB") {
		t.Fatalf("got %v, want the namespace to be full", err)
	}
	succeeds(t)(nil, m.client.CoreV1().Pods("mallory").DeleteCollection(t.Context(), metav1.DeleteOptions{}, metav1.ListOptions{}))
	eventually(t, "the namespace is counted again, which is rate-limited", func() error { return m.post(t, "pods", pod) })
}
