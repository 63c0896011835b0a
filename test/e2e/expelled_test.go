package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"

	"skiff/test/e2e/host"
)

// TestExpelled checks that a box whose node was deleted is locked out when another box has joined
// with the name, and that this one is locked out when its certificates are revoked, as
// docs/operations/nodes.md describes for a stolen box. Each logs that in one line, and its containers keep
// running.
func TestExpelled(t *testing.T) {
	t.Parallel()
	lan := host.NewNetwork(t)
	server := host.New(t, host.Config{Network: lan, NodeName: "box"})
	server.Start()
	first, second := host.New(t, host.Config{Network: lan, NodeName: "two"}), host.New(t, host.Config{Network: lan, NodeName: "two"})
	first.StartAgent(server)
	server.Kubectl("delete", "node", "two")
	eventually(t, "the first box logs that its node was deleted", func() error { return logged(first, "this node was deleted") })
	ofFirst := newMember(t, first, server)
	second.StartAgent(server)
	ofFirst.out(t, "another box has joined as node")

	second.ImportBox()
	server.Kubectl("run", "guard", "--image="+host.BoxImage, `--overrides={"spec":{"nodeName":"two"}}`, "--", "sleep", "86400")
	server.Kubectl("wait", "--for=condition=Ready", "pod/guard", "--timeout=60s")
	held := second.HeldByPods()
	ofSecond := newMember(t, second, server)
	server.Kubectl("-n", "kube-system", "patch", "configmap", "skiff-node-key.two", "--type", "merge", "-p", `{"data":{"public-key":"none"}}`)
	ofSecond.out(t, "were revoked")
	eventually(t, "the server has no route to the box", func() error {
		if r := server.Run("kubectl", "get", "--raw", "/api/v1/nodes/two/proxy/healthz"); !strings.Contains(r.Stderr, `node "two" is not connected`) {
			return fmt.Errorf("%q %s", r.Stdout, r.Stderr)
		}
		return nil
	})
	ofFirst.complaint(t)
	ofSecond.complaint(t)
	if now := second.HeldByPods(); !slices.Equal(held, now) {
		t.Errorf("resources of the box's pods before:\n%s\nafter:\n%s", strings.Join(held, "\n"), strings.Join(now, "\n"))
	}

	// Readmit the box and revoke it again: it stays locked out, even with a valid token.
	server.Kubectl("-n", "kube-system", "delete", "configmap", "skiff-node-key.two")
	second.Stop()
	second.StartAgent(server)
	server.Kubectl("-n", "kube-system", "wait", "--for=create", "configmap/skiff-node-key.two", "--timeout=60s")
	server.Kubectl("-n", "kube-system", "patch", "configmap", "skiff-node-key.two", "--type", "merge", "-p", `{"data":{"public-key":"none"}}`)
	server.Kubectl("delete", "node", "two")
	second.Stop()
	r := second.Run("timeout", "20", second.Binary, "agent", "--server", server.URL(), "--token", server.Token())
	if r.Code != 1 || !strings.Contains(r.Stderr, "NodeRevoked") {
		t.Errorf("the revoked box joins: exit code %d\n%s", r.Code, r.Stderr)
	}
}

// member has the access that a node's disk provides.
type member struct {
	box    *host.Host
	client kubernetes.Interface
	// watch is closed when the node is locked out.
	watch <-chan struct{}
	// said is the length of the box's log before the node was locked out.
	said int
}

func newMember(t *testing.T, box, server *host.Host) *member {
	t.Helper()
	file := func(name string) string { return filepath.Join(box.DataDir, "agent", name) }
	client, err := kubernetes.NewForConfig(&rest.Config{
		Host: server.URL(), Dial: box.Dial,
		CertFile: file("client.crt"), KeyFile: file("node.key"), CAFile: file("authority.crt"),
	})
	if err != nil {
		t.Fatal(err)
	}
	w, err := client.CoreV1().Services("").Watch(t.Context(), metav1.ListOptions{})
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for range w.ResultChan() {
		}
	}()
	return &member{box: box, client: client, watch: ended, said: len(box.Log())}
}

// out waits until the box is locked out and has logged the reason.
func (m *member) out(t *testing.T, why string) {
	t.Helper()
	eventually(t, "the box's watch has ended", func() error {
		select {
		case <-m.watch:
			return nil
		default:
			return errors.New("it still has access")
		}
	})
	if _, err := m.client.CoreV1().Services("").List(t.Context(), metav1.ListOptions{}); !apierrors.IsUnauthorized(err) || !strings.Contains(err.Error(), why) {
		t.Errorf("the box lists services: %v", err)
	}
	eventually(t, "the box logs why it is locked out", func() error { return logged(m.box, why) })
}

// complaint checks that the box has logged nothing else.
func (m *member) complaint(t *testing.T) {
	t.Helper()
	log := m.box.Log()[m.said:]
	if strings.Count(log, "level=WARN")+strings.Count(log, "level=ERROR") != 1 {
		t.Errorf("the log of the box that is locked out:\n%s", log)
	}
}
