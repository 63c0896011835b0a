package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/protocol/imageshare"
	"skiff/test/e2e/host"
)

// sharingCluster has a server, an agent, and an agent behind NAT.
type sharingCluster struct {
	server, near, far *host.Host
	registry          *imageRegistry
	client            kubernetes.Interface
}

// TestImageSharing imports or pulls images on one node, and runs them on others.
func TestImageSharing(t *testing.T) {
	t.Parallel()
	c := newSharingCluster(t)
	t.Run("import on a server", c.importOnServer)
	t.Run("import on an agent", c.importOnAgent)
	t.Run("all at once", c.pullAtOnce)
	t.Run("credentials", c.pullWithCredentials)
	t.Run("disabled", c.disableSharing)
}

func newSharingCluster(t *testing.T) *sharingCluster {
	t.Helper()
	lan := host.NewNetwork(t)
	c := &sharingCluster{
		registry: newImageRegistry(t, host.New(t, host.Config{Network: lan})),
		server:   host.New(t, host.Config{Network: lan, NodeName: "server"}),
		near:     host.New(t, host.Config{Network: lan, NodeName: "near"}),
		far:      host.New(t, host.Config{Network: host.NewNetworkBehind(t, lan), NodeName: "far"}),
	}
	c.server.Start()
	c.near.LaunchAgent(c.server)
	c.far.LaunchAgent(c.server, "--node-api-address", "127.0.0.1")
	c.near.AwaitReady()
	c.far.AwaitReady()
	config := fmt.Sprintf("mirrors: {'%s': {endpoint: ['http://%[1]s']}}", c.registry.host)
	for _, h := range []*host.Host{c.server, c.near, c.far} {
		if err := os.WriteFile(filepath.Join(h.DataDir, "registries.yaml"), []byte(config), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	var err error
	if c.client, err = kubernetes.NewForConfig(c.server.RESTConfig()); err != nil {
		t.Fatal(err)
	}
	c.server.Kubectl("wait", "--for=create", "serviceaccount/default", "--timeout=60s")
	return c
}

// run creates a pod, and returns its name.
func (c *sharingCluster) run(t *testing.T, node, image string, policy corev1.PullPolicy, secrets ...string) string {
	t.Helper()
	pod := &corev1.Pod{
		GenerateName: node + "-",
		Spec: corev1.PodSpec{
			NodeName: node, RestartPolicy: corev1.RestartPolicyNever, Containers: []corev1.Container{{Name: "main", Image: image, ImagePullPolicy: policy}},
		},
	}
	for _, name := range secrets {
		pod.Spec.ImagePullSecrets = append(pod.Spec.ImagePullSecrets, corev1.LocalObjectReference{Name: name})
	}
	pod, err := c.client.CoreV1().Pods("default").Create(t.Context(), pod, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return pod.Name
}

// prints waits until a pod has printed the mark of its image.
func (c *sharingCluster) prints(t *testing.T, pod, mark string) {
	t.Helper()
	eventually(t, pod+" prints "+mark, func() error {
		out, err := c.client.CoreV1().Pods("default").GetLogs(pod, &corev1.PodLogOptions{}).DoRaw(t.Context())
		if err == nil && string(out) != mark {
			err = fmt.Errorf("it prints %q", out)
		}
		return err
	})
}

// reports waits until an event of a pod contains a text.
func (c *sharingCluster) reports(t *testing.T, pod, text string) {
	t.Helper()
	eventually(t, pod+" reports "+text, func() error {
		list, err := c.client.CoreV1().Events("default").List(t.Context(), metav1.ListOptions{FieldSelector: "involvedObject.name=" + pod})
		if err != nil {
			return err
		}
		var messages []string
		for _, e := range list.Items {
			if messages = append(messages, e.Message); strings.Contains(e.Message, text) {
				return nil
			}
		}
		return fmt.Errorf("its events are %q", messages)
	})
}

// fails waits until a pod reports why it has no image, and deletes it, so that it does not try again.
func (c *sharingCluster) fails(t *testing.T, pod, text string) {
	t.Helper()
	c.reports(t, pod, text)
	if err := c.client.CoreV1().Pods("default").Delete(t.Context(), pod, *metav1.NewDeleteOptions(0)); err != nil {
		t.Fatal(err)
	}
}

func (c *sharingCluster) importOnServer(t *testing.T) {
	const name = "127.0.0.1:1/shop:v1" // there is no registry
	c.server.Import(writeMarkedImage(t, name, "genuine"))
	c.near.Import(writeMarkedImage(t, name, "poisoned"))
	c.fails(t, c.run(t, "far", name, corev1.PullNever), "is not present with pull policy of Never")
	c.fails(t, c.run(t, "far", name, corev1.PullAlways), "node server has the image, but the pull policy Always needs its registry")
	pod := c.run(t, "far", name, corev1.PullIfNotPresent)
	c.prints(t, pod, "genuine")
	c.reports(t, pod, "bytes from node server.")
	metrics := c.server.Kubectl("get", "--raw", "/api/v1/nodes/far/proxy/metrics")
	if !strings.Contains(metrics, `skiff_image_received_bytes_total{source="registry"} 0`) || strings.Contains(metrics, `skiff_image_received_bytes_total{source="node"} 0`) {
		t.Error("the metrics do not say that the image came from a node")
	}
}

func (c *sharingCluster) importOnAgent(t *testing.T) {
	name := c.registry.host + "/unknown:v1"
	c.far.Import(writeMarkedImage(t, name, "of far"))
	c.fails(t, c.run(t, "server", name, corev1.PullIfNotPresent), "skiff kubectl label node far "+imageshare.SourceLabel+"=true")
	c.server.Kubectl("label", "node", "far", imageshare.SourceLabel+"=true")
	c.prints(t, c.run(t, "server", name, corev1.PullIfNotPresent), "of far")
	c.prints(t, c.run(t, "near", name, corev1.PullIfNotPresent), "of far")
	c.server.Kubectl("label", "node", "far", imageshare.SourceLabel+"-")
}

func (c *sharingCluster) pullAtOnce(t *testing.T) {
	c.registry.push(t, "public")
	var pods []string
	for _, node := range []string{"far", "near", "server", "far", "near", "server"} {
		pods = append(pods, c.run(t, node, c.registry.host+"/public:v1", corev1.PullAlways))
	}
	for _, pod := range pods {
		c.prints(t, pod, "public")
	}
	if manifests, blobs := c.registry.count("public/manifests"), c.registry.count("public/blobs"); manifests != 1 || blobs != 2 {
		t.Errorf("%d manifests and %d blobs were downloaded, want one manifest, one configuration and one layer", manifests, blobs)
	}
}

func (c *sharingCluster) pullWithCredentials(t *testing.T) {
	pinned, public := c.registry.push(t, "private"), c.registry.push(t, "outage")
	for name, login := range map[string][2]string{"first": {"owner", "1"}, "copy": {"owner", "1"}, "second": {"owner", "2"}, "bad": {"thief", "1"}} {
		c.server.Kubectl("create", "secret", "docker-registry", name, "--docker-server", c.registry.host, "--docker-username", login[0], "--docker-password", login[1])
	}
	c.prints(t, c.run(t, "far", public, corev1.PullIfNotPresent), "outage")
	c.prints(t, c.run(t, "far", pinned, corev1.PullIfNotPresent, "first"), "private")
	c.fails(t, c.run(t, "near", pinned, corev1.PullIfNotPresent, "bad"), "Failed to pull image")
	// With other credentials, the manifest comes from the registry, and the rest from the node.
	c.prints(t, c.run(t, "near", pinned, corev1.PullIfNotPresent, "second"), "private")
	if manifests, blobs := c.registry.count("private/manifests"), c.registry.count("private/blobs"); manifests != 2 || blobs != 2 {
		t.Errorf("%d manifests and %d blobs were downloaded, want 2 of each", manifests, blobs)
	}

	c.registry.Close()
	c.prints(t, c.run(t, "near", public, corev1.PullIfNotPresent), "outage")
	c.fails(t, c.run(t, "server", pinned, corev1.PullIfNotPresent, "bad"), "Failed to pull image")
	c.prints(t, c.run(t, "server", pinned, corev1.PullIfNotPresent, "bad", "copy"), "private")
	c.fails(t, c.run(t, "server", pinned, corev1.PullIfNotPresent, "bad"), "Failed to pull image")
}

func (c *sharingCluster) disableSharing(t *testing.T) {
	const name = "127.0.0.1:1/shop:v2"
	c.server.Stop()
	c.server.Start("--disable", "image-sharing")
	c.server.Import(writeMarkedImage(t, name, "v2"))
	c.fails(t, c.run(t, "near", name, corev1.PullIfNotPresent), "Failed to pull image")
}
