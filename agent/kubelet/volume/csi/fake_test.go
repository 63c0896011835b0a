package csi

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	csipb "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/volume"
	"skiff/agent/kubelet/volume/volumetest"
	"skiff/internal/kube/volumes"
)

// fakeDriver is a CSI driver that records its calls, and creates files instead of mounts.
type fakeDriver struct {
	csipb.NodeClient
	root  string // the real directory for /var/lib/kubelet
	can   []csipb.NodeServiceCapability_RPC_Type
	info  *csipb.NodeGetInfoResponse
	calls []string
	// fail has the errors of the next calls, by method.
	fail map[string]codes.Code
	// published is the last request to publish a volume.
	published *csipb.NodePublishVolumeRequest
	expanded  *csipb.NodeExpandVolumeRequest
}

func (f *fakeDriver) call(name, id string, paths ...string) error {
	f.calls = append(f.calls, strings.Join(append([]string{name, id}, paths...), " "))
	if code, ok := f.fail[name]; ok {
		delete(f.fail, name)
		return status.Error(code, "as told")
	}
	return nil
}

func (f *fakeDriver) NodeGetInfo(context.Context, *csipb.NodeGetInfoRequest, ...grpc.CallOption) (*csipb.NodeGetInfoResponse, error) {
	return f.info, nil
}

func (f *fakeDriver) NodeGetCapabilities(context.Context, *csipb.NodeGetCapabilitiesRequest, ...grpc.CallOption) (*csipb.NodeGetCapabilitiesResponse, error) {
	resp := &csipb.NodeGetCapabilitiesResponse{}
	for _, c := range f.can {
		resp.Capabilities = append(resp.Capabilities, &csipb.NodeServiceCapability{Type: &csipb.NodeServiceCapability_Rpc{Rpc: &csipb.NodeServiceCapability_RPC{Type: c}}})
	}
	return resp, nil
}

func (f *fakeDriver) NodeStageVolume(_ context.Context, r *csipb.NodeStageVolumeRequest, _ ...grpc.CallOption) (*csipb.NodeStageVolumeResponse, error) {
	return nil, f.call("stage", r.VolumeId)
}

func (f *fakeDriver) NodeUnstageVolume(_ context.Context, r *csipb.NodeUnstageVolumeRequest, _ ...grpc.CallOption) (*csipb.NodeUnstageVolumeResponse, error) {
	return nil, f.call("unstage", r.VolumeId)
}

func (f *fakeDriver) NodePublishVolume(_ context.Context, r *csipb.NodePublishVolumeRequest, _ ...grpc.CallOption) (*csipb.NodePublishVolumeResponse, error) {
	f.published = r
	if err := f.call("publish", r.VolumeId, r.TargetPath); err != nil {
		return nil, err
	}
	return nil, os.MkdirAll(f.real(r.TargetPath), 0o755)
}

func (f *fakeDriver) NodeUnpublishVolume(_ context.Context, r *csipb.NodeUnpublishVolumeRequest, _ ...grpc.CallOption) (*csipb.NodeUnpublishVolumeResponse, error) {
	if err := f.call("unpublish", r.VolumeId, r.TargetPath); err != nil {
		return nil, err
	}
	return nil, os.RemoveAll(f.real(r.TargetPath))
}

func (f *fakeDriver) NodeExpandVolume(_ context.Context, r *csipb.NodeExpandVolumeRequest, _ ...grpc.CallOption) (*csipb.NodeExpandVolumeResponse, error) {
	f.expanded = r
	return &csipb.NodeExpandVolumeResponse{}, f.call("expand", r.VolumeId, fmt.Sprint(r.CapacityRange.RequiredBytes))
}

func (f *fakeDriver) real(path string) string {
	return strings.Replace(path, "/var/lib/kubelet", f.root, 1)
}

// testPaths implements Paths for a root directory that contains the pods' directory.
type testPaths string

func (p testPaths) Plugins() string { return filepath.Join(string(p), "plugins") }
func (p testPaths) External(path string) string {
	return strings.Replace(path, string(p), "/var/lib/kubelet", 1)
}
func (p testPaths) Real(path string) string {
	return strings.Replace(path, "/var/lib/kubelet", string(p), 1)
}

type fakeTokens struct{}

func (fakeTokens) CreateToken(_ context.Context, namespace, account string, r *authenticationv1.TokenRequest) (*authenticationv1.TokenRequest, error) {
	r.Status.Token = namespace + "/" + account + " for " + strings.Join(r.Spec.Audiences, ",")
	return r, nil
}

type discard struct{}

func (discard) Event(runtime.Object, string, string, string) {}

// node is a node with one CSI driver.
type node struct {
	*testing.T
	*Plugin
	driver *fakeDriver
	client *fake.Clientset
	node   *corev1.Node
	root   string
}

const driverName = "example.csi.org"

// newNode returns a node on which the driver has all capabilities and is registered.
func newNode(t *testing.T, objects ...runtime.Object) *node {
	root := t.TempDir()
	n := &node{T: t, root: root, node: &corev1.Node{Name: "box", UID: "node-uid"}, driver: &fakeDriver{root: root, fail: map[string]codes.Code{}}}
	n.client = fake.NewClientset(append(objects, n.node)...)
	n.driver.can = []csipb.NodeServiceCapability_RPC_Type{csipb.NodeServiceCapability_RPC_STAGE_UNSTAGE_VOLUME, csipb.NodeServiceCapability_RPC_EXPAND_VOLUME}
	if err := os.MkdirAll(filepath.Join(root, "pods"), 0o755); err != nil {
		t.Fatal(err)
	}
	n.restart()
	return n
}

// restart starts the node's process again, with the driver still running.
func (n *node) restart() {
	n.Plugin = New(Config{
		NodeName: "box", PodsDir: filepath.Join(n.root, "pods"), Paths: testPaths(n.root), Reader: ClientReader(n.client), Client: n.client, ServerDown: func() bool { return false },
		Tokens: fakeTokens{}, Mounter: &volumetest.Mounter{}, GetNode: func() (*corev1.Node, error) { return n.node, nil },
		WaitForNode: func(_ context.Context, ok func(*corev1.Node) bool) error {
			if !ok(n.node) {
				return context.DeadlineExceeded
			}
			return nil
		},
		DriversChanged: func() {}, InUseChanged: func() { n.node.Status.VolumesInUse = n.VolumesInUse() }, Events: discard{}, Log: slog.New(slog.NewTextHandler(io.Discard, nil)),
	})
	n.addDriver()
}

func (n *node) addDriver() {
	n.drivers[driverName] = &driver{name: driverName, node: n.driver}
}

// source returns a volume as the volume manager passes it to drivers.
func (n *node) source(pod string, pv *corev1.PersistentVolume, inline *corev1.CSIVolumeSource) *volume.Source {
	s := &volume.Source{Pod: &corev1.Pod{Namespace: "shop", Name: pod, UID: types.UID(pod)}, Name: "data", Volume: pv}
	kind, name := "volumes", "data"
	if pv != nil {
		name = pv.Name
		s.Claim = &corev1.PersistentVolumeClaim{Namespace: "shop", Name: "claim"}
		s.Claim.Status.Capacity = pv.Spec.Capacity
	}
	if inline != nil {
		s.Inline = &corev1.VolumeSource{CSI: inline}
	}
	if s.IsBlock() {
		kind = "volumeDevices"
	}
	s.Dir = filepath.Join(n.root, "pods", pod, kind, "kubernetes.io~csi", name)
	return s
}

func (n *node) setUp(s *volume.Source) container.Volume {
	n.Helper()
	v, err := n.SetUp(n.Context(), s)
	if err != nil {
		n.Fatalf("set up for pod %s: %v", s.Pod.Name, err)
	}
	return v
}

func (n *node) tearDown(s *volume.Source) {
	n.Helper()
	if err := n.TearDown(n.Context(), s.Dir); err != nil {
		n.Fatalf("tear down for pod %s: %v", s.Pod.Name, err)
	}
}

// expect checks the calls to the driver since the last time.
func (n *node) expect(what string, want ...string) {
	n.Helper()
	if !slices.Equal(n.driver.calls, want) {
		n.Errorf("%s: the driver was called with\n  %s\nwant\n  %s", what, strings.Join(n.driver.calls, "\n  "), strings.Join(want, "\n  "))
	}
	n.driver.calls = nil
}

// expectNothingLeft checks that no files of volumes are left outside of the pods' directories.
func (n *node) expectNothingLeft() {
	n.Helper()
	_ = filepath.WalkDir(filepath.Join(n.root, "plugins"), func(path string, d os.DirEntry, _ error) error {
		if d != nil && !d.IsDir() {
			n.Errorf("%s is left", path)
		}
		return nil
	})
}

func persistentVolume(change ...func(*corev1.PersistentVolumeSpec)) *corev1.PersistentVolume {
	pv := &corev1.PersistentVolume{Name: "pv", Spec: corev1.PersistentVolumeSpec{
		AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}, Capacity: corev1.ResourceList{"storage": resource.MustParse("1Gi")},
		PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: driverName, VolumeHandle: "v1"}},
	}}
	for _, f := range change {
		f(&pv.Spec)
	}
	return pv
}

// attachment returns the VolumeAttachment of persistentVolume.
func attachment(s storagev1.VolumeAttachmentStatus) *storagev1.VolumeAttachment {
	return &storagev1.VolumeAttachment{Name: volumes.AttachmentName(driverName, "v1", "box"), Status: s}
}

// csiDriver returns a CSIDriver whose volumes need not be attached.
func csiDriver(change ...func(*storagev1.CSIDriverSpec)) *storagev1.CSIDriver {
	no, policy := false, storagev1.FileFSGroupPolicy
	d := &storagev1.CSIDriver{Name: driverName, Spec: storagev1.CSIDriverSpec{
		AttachRequired: &no, FSGroupPolicy: &policy, VolumeLifecycleModes: []storagev1.VolumeLifecycleMode{storagev1.VolumeLifecyclePersistent},
	}}
	for _, f := range change {
		f(&d.Spec)
	}
	return d
}
