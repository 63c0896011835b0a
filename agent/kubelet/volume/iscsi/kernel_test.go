package iscsi

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/volume"
	"skiff/agent/kubelet/volume/iscsi/initiator"
)

// node is a node with pods that use a target.
type node struct {
	t *testing.T
	*Driver
	initiator *initiator.Initiator
	podsDir   string
	portals   []string
}

// start starts the node's process, again if it ran before.
func (n *node) start() {
	if n.initiator != nil {
		n.initiator.Close()
	}
	log := slog.New(slog.NewTextHandler(n.t.Output(), nil))
	n.initiator = initiator.New(SessionPrefix(n.podsDir, nodeName), log)
	if err := n.initiator.Resume(); err != nil {
		n.t.Fatal(err)
	}
	n.Driver = New(Config{
		NodeName: nodeName, PodsDir: n.podsDir, Secrets: secrets{}, Mounter: volume.HostMounter{}, Sessions: n.initiator, Log: log,
		WaitForNode: func(context.Context, func(*corev1.Node) bool) error { return nil }, InUseChanged: func() {},
	})
}

type secrets struct{}

func (secrets) Secret(_ context.Context, _, name string) (*corev1.Secret, error) {
	data := map[string][]byte{
		"node.session.auth.username": []byte(chapUser), "node.session.auth.password": []byte(chapPassword),
		"node.session.auth.username_in": []byte("nas"), "node.session.auth.password_in": []byte("its password"),
	}
	switch name {
	case "wrong":
		data["node.session.auth.password"] = []byte("something else")
	case "impostor":
		data["node.session.auth.password_in"] = []byte("something else")
	}
	return &corev1.Secret{Data: data}, nil
}

// volume returns a volume of a pod. change may change it.
func (n *node) volume(pod string, change func(*corev1.PersistentVolume)) *volume.Source {
	pv := &corev1.PersistentVolume{Name: "data"}
	pv.Spec.ISCSI = &corev1.ISCSIPersistentVolumeSource{
		TargetPortal: n.portals[0], Portals: n.portals[1:], IQN: targetIQN, SessionCHAPAuth: true, SecretRef: &corev1.SecretReference{Name: "chap"},
	}
	kind := "volumes"
	if change != nil {
		change(pv)
	}
	if pv.Spec.VolumeMode != nil {
		kind = "volumeDevices"
	}
	return &volume.Source{
		Pod: &corev1.Pod{UID: types.UID(pod), Namespace: "default"}, Name: "data", Volume: pv,
		Dir: filepath.Join(n.podsDir, pod, kind, "kubernetes.io~iscsi/data"),
	}
}

func (n *node) setUp(s *volume.Source) container.Volume {
	n.t.Helper()
	v, err := n.SetUp(n.t.Context(), s)
	if err != nil {
		n.t.Fatal(err)
	}
	return v
}

func (n *node) tearDown(list ...*volume.Source) {
	n.t.Helper()
	for _, s := range list {
		if err := n.TearDown(n.t.Context(), s.Dir); err != nil {
			n.t.Fatal(err)
		}
	}
}

// write writes a file through to the disk.
func (n *node) write(dir, text string) {
	n.t.Helper()
	f, err := os.Create(filepath.Join(dir, "file"))
	if err != nil {
		n.t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteString(text); err != nil {
		n.t.Fatal(err)
	}
	if err := f.Sync(); err != nil {
		n.t.Fatal(err)
	}
}

func (n *node) expect(dir, text string) {
	n.t.Helper()
	if got, err := os.ReadFile(filepath.Join(dir, "file")); err != nil || string(got) != text {
		n.t.Fatalf("the volume contains %q, want %q: %v", got, text, err)
	}
}

func readOnly(pv *corev1.PersistentVolume) { pv.Spec.ISCSI.ReadOnly = true }

func block(pv *corev1.PersistentVolume) {
	pv.Spec.ISCSI.Lun, pv.Spec.VolumeMode = 1, ptr.To(corev1.PersistentVolumeBlock)
}

func secret(name string) func(*corev1.PersistentVolume) {
	return func(pv *corev1.PersistentVolume) { pv.Spec.ISCSI.SecretRef.Name = name }
}

// TestKernel uses the kernel's initiator and target.
func TestKernel(t *testing.T) {
	portal := startTarget(t)
	network := newNetwork(t, portal)
	n := &node{t: t, podsDir: t.TempDir(), portals: []string{"127.0.0.1:1", network.Addr().String()}} // nobody listens at the first one
	n.start()
	defer func() { n.initiator.Close() }()

	for name, want := range map[string]string{"wrong": "refused the user name or password", "impostor": "node.session.auth.password_in"} {
		s := n.volume("a", secret(name))
		if _, err := n.SetUp(t.Context(), s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("secret %s: got error %v, want %s", name, err, want)
		}
		n.tearDown(s)
	}
	if s := n.volume("a", func(pv *corev1.PersistentVolume) { pv.Spec.ISCSI.Lun = 7 }); sessions(t) == 0 {
		if _, err := n.SetUp(t.Context(), s); err == nil || !strings.Contains(err.Error(), "LUN 7") {
			t.Errorf("missing disk: %v", err)
		}
		n.tearDown(s)
	} else {
		t.Error("failed logins leave sessions")
	}

	a, b, raw := n.volume("a", nil), n.volume("b", readOnly), n.volume("c", block)
	dir := n.setUp(a).Path
	n.write(dir, "one")
	shared := n.setUp(b)
	n.expect(shared.Path, "one")
	if device := n.setUp(raw).Device; !shared.ReadOnly || sessions(t) != 1 {
		t.Errorf("want a read-only volume, a device and one session, got %+v, %s, %d", shared, device, sessions(t))
	} else if info, err := os.Stat(device); err != nil || info.Mode()&os.ModeDevice == 0 {
		t.Errorf("no device: %v", err)
	}

	network.cut()
	n.write(dir, "two") // waits for the next login

	n.start()
	if got := n.setUp(a); got.Path != dir {
		t.Errorf("after a restart, the volume is at %s, not %s", got.Path, dir)
	}
	network.cut()
	n.write(dir, "three")

	n.initiator.Close()
	network.cut()
	n.initiator = nil
	n.start() // the connection was lost meanwhile
	n.write(dir, "four")

	n.tearDown(a, raw)
	n.expect(shared.Path, "four")
	n.tearDown(b)
	if sessions(t) != 0 || mounts(t) != "" {
		t.Fatalf("%d sessions are left, and these mounts: %s", sessions(t), mounts(t))
	}
	n.expect(n.setUp(a).Path, "four")

	// A target that no longer answers delays the deletion of pods, but does not prevent it.
	n.patience = time.Second
	if err := os.WriteFile(filepath.Join(dir, "lost"), make([]byte, 1<<20), 0o600); err != nil {
		t.Fatal(err)
	}
	close(network.silent)
	n.tearDown(a)
	if sessions(t) != 0 || mounts(t) != "" {
		t.Fatalf("%d sessions are left, and these mounts: %s", sessions(t), mounts(t))
	}
}
