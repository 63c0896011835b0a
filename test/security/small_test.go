package security

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utilnet "k8s.io/apimachinery/pkg/util/net"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/test/e2e/host"
)

// smallMemory is what a box with 256 MB leaves for Skiff, after the kernel and a few pods.
const smallMemory = 200 << 20

// small is a server on a box with 256 MB and two tenants, who may do everything in the namespaces of their names.
// They have tokens, because the administrator's certificate is exempt from some limits.
type small struct {
	*host.Host
	// network has room for the hosts of attackers.
	network            *host.Network
	mallory, bystander *rest.Config
	t                  *testing.T
}

// startSmall runs `skiff server` with additional flags.
func startSmall(t *testing.T, flags ...string) *small {
	t.Helper()
	return startSmallOn(t, host.Config{}, flags...)
}

// startSmallOn is like startSmall for a host with further settings.
func startSmallOn(t *testing.T, cfg host.Config, flags ...string) *small {
	t.Helper()
	cfg.Network, cfg.Memory = host.NewNetwork(t), smallMemory
	s := &small{Host: host.New(t, cfg), network: cfg.Network, t: t}
	s.Start(flags...)
	s.mallory, s.bystander = s.addTenant("mallory"), s.addTenant("bystander")
	return s
}

func (s *small) addTenant(name string) *rest.Config {
	s.t.Helper()
	create(s.t, s.Host, fmt.Sprintf(`{"apiVersion":"v1","kind":"List","items":[
		{"apiVersion":"v1","kind":"Namespace","metadata":{"name":%[1]q}},
		{"apiVersion":"v1","kind":"ServiceAccount","metadata":{"namespace":%[1]q,"name":%[1]q}},
		{"apiVersion":"rbac.authorization.k8s.io/v1","kind":"Role","metadata":{"namespace":%[1]q,"name":"all"},
			"rules":[{"apiGroups":["*"],"resources":["*"],"verbs":["*"]}]},
		{"apiVersion":"rbac.authorization.k8s.io/v1","kind":"RoleBinding","metadata":{"namespace":%[1]q,"name":"all"},
			"roleRef":{"kind":"Role","name":"all"},"subjects":[{"kind":"ServiceAccount","name":%[1]q}]}]}`, name))
	admin := s.RESTConfig()
	cfg := rest.AnonymousClientConfig(admin)
	cfg.Dial, cfg.QPS = admin.Dial, -1
	cfg.BearerToken = strings.TrimSpace(s.Kubectl("-n", name, "create", "token", name))
	return cfg
}

// during runs an attack as a subtest, and checks that the bystander's requests succeed before, during and after it.
// What the attack ends with t.Cleanup, such as connections, is still there for the last of them. It returns the
// most memory that the server had, in bytes.
func (s *small) during(name string, attack func(t *testing.T)) (peak int) {
	s.t.Helper()
	s.t.Run(name, func(t *testing.T) {
		forgetPeak(t, s.Host)
		over, failed := make(chan struct{}), make(chan error, 1)
		go func() { failed <- s.bystand(t.Context(), over) }()
		func() {
			defer close(over)
			attack(t)
		}()
		if err := <-failed; err != nil {
			t.Fatalf("another tenant's request: %v", err)
		}
		peak = peakMemory(t, s.Host)
		t.Logf("at most %d MiB", peak>>20)
	})
	return peak
}

// bystand sends requests until over is closed, and once more. Each round has a new connection.
func (s *small) bystand(ctx context.Context, over <-chan struct{}) error {
	for last := false; ; {
		if err := s.bystanderRound(ctx); err != nil || last {
			return err
		}
		select {
		case <-over:
			last = true
		case <-time.After(100 * time.Millisecond):
		}
	}
}

func (s *small) bystanderRound(ctx context.Context) error {
	cfg := rest.CopyConfig(s.bystander)
	cfg.Timeout = time.Minute
	connection, err := rest.HTTPClientFor(cfg)
	if err != nil {
		return err
	}
	defer utilnet.CloseIdleConnectionsFor(connection.Transport)
	client, err := kubernetes.NewForConfigAndClient(cfg, connection)
	if err != nil {
		return err
	}
	maps := client.CoreV1().ConfigMaps("bystander")
	created, err := maps.Create(ctx, &corev1.ConfigMap{GenerateName: "round-"}, metav1.CreateOptions{})
	if err != nil {
		return err
	}
	if _, err := maps.List(ctx, metav1.ListOptions{}); err != nil {
		return err
	}
	return maps.Delete(ctx, created.Name, metav1.DeleteOptions{})
}
