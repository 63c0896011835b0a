package boxes

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"skiff/test/boxes/machine"
	"skiff/test/image"
)

const (
	busyboxImage = "skiff.test/busybox:v1"
	webPods      = 10
)

// box is a machine with a server.
type box struct {
	*machine.Machine
	t      *testing.T
	client kubernetes.Interface
}

// filesFor returns what a user copies to a box: the executable, and an image.
func filesFor(t *testing.T, m machine.Model) map[string][]byte {
	dist := os.Getenv("SKIFF_DIST")
	if dist == "" {
		t.Skip("make test-boxes runs this test")
	}
	archive, err := image.Image{Name: busyboxImage, Arch: m.Arch, Files: []image.File{
		{Name: "bin/"}, {Name: "tmp/"}, {Name: "bin/busybox", Mode: 0o755, Data: read(t, m.Build(t)+"/root/bin/busybox")}, {Name: "bin/sh", Link: "busybox"},
	}}.Archive()
	check(t, err)
	return map[string][]byte{"root/bin/skiff": read(t, filepath.Join(dist, "skiff-"+m.Arch)), "root/busybox.tar": archive}
}

// newBox returns a box that runs web servers behind a Service.
func newBox(t *testing.T, of machine.Model) *box {
	m := machine.New(t, of, filesFor(t, of))
	t.Log(m.Run("time bin/skiff install"))
	return serveWeb(t, m)
}

// serveWeb runs the web servers on a machine with Skiff. Each answers with its pod's name.
func serveWeb(t *testing.T, m *machine.Machine) *box {
	m.Run("skiff images import busybox.tar")
	cfg, err := clientcmd.RESTConfigFromKubeConfig([]byte(m.Run("cat /etc/skiff/kubeconfig.yaml")))
	check(t, err)
	cfg.Host, cfg.Timeout, cfg.QPS = "https://"+m.Ports[machine.APIPort], time.Minute, -1
	b := &box{m, t, kubernetes.NewForConfigOrDie(cfg)}

	meta := metav1.ObjectMeta{Name: "web", Labels: map[string]string{"app": "web"}}
	_, err = b.client.CoreV1().Services("default").Create(t.Context(), &corev1.Service{ObjectMeta: meta, Spec: corev1.ServiceSpec{
		Type: corev1.ServiceTypeNodePort, Selector: meta.Labels, Ports: []corev1.ServicePort{{Port: 80, NodePort: machine.NodePort}},
	}}, metav1.CreateOptions{})
	check(t, err)
	_, err = b.client.AppsV1().Deployments("default").Create(t.Context(), &appsv1.Deployment{ObjectMeta: meta, Spec: appsv1.DeploymentSpec{
		Replicas: new(int32(webPods)), Selector: &metav1.LabelSelector{MatchLabels: meta.Labels},
		Template: corev1.PodTemplateSpec{ObjectMeta: meta, Spec: shellPod("trap exit TERM; httpd -f -h /etc & wait")},
	}}, metav1.CreateOptions{})
	check(t, err)
	b.awaitWeb()
	return b
}

func shellPod(script string) corev1.PodSpec {
	return corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Image: busyboxImage, Command: []string{"sh", "-c", script}}}}
}

// askWeb returns the name of the pod that answers a request to the Service.
func (b *box) askWeb() (string, error) {
	client := http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get("http://" + b.Ports[machine.NodePort] + "/hostname")
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	name, err := io.ReadAll(resp.Body)
	return strings.TrimSpace(string(name)), err
}

// awaitWeb waits until each web server is ready and has answered, and returns their pods. None may have been replaced.
func (b *box) awaitWeb() (pods []corev1.Pod) {
	b.t.Helper()
	answered := map[string]bool{}
	b.Eventually("the web servers", func() error {
		list, err := b.client.CoreV1().Pods("default").List(b.t.Context(), metav1.ListOptions{LabelSelector: "app=web"})
		if err != nil {
			return err
		}
		pods = list.Items
		if i := slices.IndexFunc(pods, func(p corev1.Pod) bool { return p.Status.Phase == corev1.PodFailed }); i >= 0 {
			b.t.Fatalf("%s has failed: %s", pods[i].Name, pods[i].Status.Message)
		}
		if i := slices.IndexFunc(pods, isNotReady); i >= 0 {
			return fmt.Errorf("%s is not ready: %v", pods[i].Name, pods[i].Status.ContainerStatuses)
		}
		for range 2 * len(pods) {
			name, err := b.askWeb()
			if err != nil {
				return err
			}
			answered[name] = true
		}
		if len(answered) != webPods {
			return fmt.Errorf("these pods have answered: %v", answered)
		}
		return nil
	})
	return pods
}

func isNotReady(p corev1.Pod) bool {
	return !slices.ContainsFunc(p.Status.Conditions, func(c corev1.PodCondition) bool { return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue })
}

// expectNoOOMKill checks that the kernel has not had to kill anything since the boot.
func (b *box) expectNoOOMKill() {
	b.t.Helper()
	if kills := b.Run("dmesg | grep 'Killed process' || true"); kills != "" {
		b.t.Errorf("the kernel ran out of memory:\n%s", kills)
	}
}

func output(t *testing.T, name string, args ...string) string {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v", cmd, err)
	}
	return string(out)
}

func read(t *testing.T, name string) []byte {
	t.Helper()
	data, err := os.ReadFile(name)
	check(t, err)
	return data
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
