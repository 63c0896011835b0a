package cloud

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	cloudprovider "k8s.io/cloud-provider"
	"k8s.io/cloud-provider/controllers/node"
	"k8s.io/cloud-provider/controllers/nodelifecycle"
	controllermetrics "k8s.io/component-base/metrics/prometheus/controllers"

	"skiff/test/e2e/host"
)

// provider is a cloud that only has machines.
type provider struct {
	cloudprovider.Interface
	// machines are their addresses by name.
	machines sync.Map
}

func (p *provider) ProviderName() string                           { return "test" }
func (p *provider) Instances() (cloudprovider.Instances, bool)     { return nil, false }
func (p *provider) InstancesV2() (cloudprovider.InstancesV2, bool) { return p, true }

func (p *provider) InstanceShutdown(context.Context, *corev1.Node) (bool, error) { return false, nil }

func (p *provider) InstanceExists(_ context.Context, n *corev1.Node) (bool, error) {
	_, ok := p.machines.Load(n.Name)
	return ok, nil
}

func (p *provider) InstanceMetadata(_ context.Context, n *corev1.Node) (*cloudprovider.InstanceMetadata, error) {
	addresses, ok := p.machines.Load(n.Name)
	if !ok {
		return nil, cloudprovider.InstanceNotFound
	}
	return &cloudprovider.InstanceMetadata{
		ProviderID: "test://" + n.Name, InstanceType: "small", Region: "north", Zone: "north-1", NodeAddresses: addresses.([]corev1.NodeAddress),
	}, nil
}

// runControllers runs upstream's controllers for nodes until the test ends, as the service account
// that they use in a cloud controller manager.
func runControllers(t *testing.T, server *host.Host, cloud *provider) {
	cfg := rest.AnonymousClientConfig(server.RESTConfig())
	cfg.BearerToken = strings.TrimSpace(server.Kubectl("-n", "kube-system", "create", "token", "node-controller"))
	client := kubernetes.NewForConfigOrDie(cfg)
	factory := informers.NewSharedInformerFactory(client, 0)
	initializer, err := node.NewCloudNodeController(factory.Core().V1().Nodes(), client, cloud, time.Hour, 1, 1)
	if err != nil {
		t.Fatal(err)
	}
	lifecycle, err := nodelifecycle.NewCloudNodeLifecycleController(factory.Core().V1().Nodes(), client, cloud, 100*time.Millisecond, 1)
	if err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	metrics := controllermetrics.NewControllerManagerMetrics("test")
	factory.Start(t.Context().Done())
	running.Go(func() { initializer.RunWithContext(t.Context(), metrics) })
	running.Go(func() { lifecycle.Run(t.Context(), metrics) })
	t.Cleanup(func() {
		running.Wait()
		factory.Shutdown()
	})
}

// TestCloudControllerManager follows two nodes from their registration until the machine of one is
// deleted. The cloud has several addresses for the first, and only an external one for the second.
func TestCloudControllerManager(t *testing.T) {
	network := host.NewNetwork(t)
	server, agent := host.New(t, host.Config{Network: network, NodeName: "one"}), host.New(t, host.Config{Network: network, NodeName: "two"})
	serverFlags := []string{"--cloud-provider", "external", "--node-ip", server.Addr.String(), "--node-monitor-grace-period", "20s"}
	server.Start(serverFlags...)
	agent.StartAgent(server, "--cloud-provider", "external")
	client := kubernetes.NewForConfigOrDie(server.RESTConfig())
	expect := func(name, want string) {
		t.Helper()
		var got string
		if wait.PollUntilContextTimeout(t.Context(), 100*time.Millisecond, 2*time.Minute, true, func(context.Context) (bool, error) {
			got = describe(client.CoreV1().Nodes().Get(t.Context(), name, metav1.GetOptions{}))
			return got == want, nil
		}) != nil {
			t.Fatalf("node %s:\ngot  %s\nwant %s", name, got, want)
		}
	}
	const uninitialized = `"" "" [{InternalIP %s} {Hostname %s}] [node.cloudprovider.kubernetes.io/uninitialized=true:NoSchedule]`
	expect("one", fmt.Sprintf(uninitialized, server.Addr, "one"))
	expect("two", fmt.Sprintf(uninitialized, agent.Addr, "two"))
	for name, h := range map[string]*host.Host{"one": server, "two": agent} {
		h.ImportBox()
		server.Kubectl("run", name, "--image="+host.BoxImage, `--overrides={"spec":{"nodeSelector":{"kubernetes.io/hostname":"`+name+`"}}}`, "--command", "--", "probe", "serve")
		server.Kubectl("wait", "pod/"+name, "--for=condition=PodScheduled=false", "--timeout=2m")
	}

	cloud := &provider{}
	cloud.machines.Store("one", []corev1.NodeAddress{
		{Type: corev1.NodeInternalIP, Address: "198.51.100.1"}, {Type: corev1.NodeInternalIP, Address: server.Addr.String()}, {Type: corev1.NodeExternalIP, Address: "203.0.113.1"},
	})
	cloud.machines.Store("two", []corev1.NodeAddress{{Type: corev1.NodeExternalIP, Address: agent.Addr.String()}})
	runControllers(t, server, cloud)
	one := fmt.Sprintf(`"test://one" "north-1" [{InternalIP %s} {ExternalIP 203.0.113.1} {Hostname one}] []`, server.Addr)
	expect("one", one)
	expect("two", fmt.Sprintf(`"test://two" "north-1" [{ExternalIP %s} {Hostname two}] []`, agent.Addr))
	server.Kubectl("wait", "pod/one", "pod/two", "--for=condition=Ready", "--timeout=2m")
	server.Kubectl("exec", "two", "--", "probe", "ask", "http", server.Kubectl("get", "pod/one", "-o=jsonpath={.status.podIP}")+":8080")

	// A kubelet writes its status when it starts.
	server.Stop()
	server.Start(serverFlags...)
	expect("one", one)

	agent.Stop()
	cloud.machines.Delete("two")
	expect("two", `nodes "two" not found`)
}

// describe returns what a cloud controller manager changes about a node.
func describe(n *corev1.Node, err error) string {
	if err != nil {
		return err.Error()
	}
	taints := []string{}
	for _, taint := range n.Spec.Taints {
		taints = append(taints, taint.ToString())
	}
	return fmt.Sprintf("%q %q %v %v", n.Spec.ProviderID, n.Labels[corev1.LabelTopologyZone], n.Status.Addresses, taints)
}
