package csi

import (
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	csipb "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/agent/kubelet/volume"
	"skiff/internal/kube/nodeutil"
)

const podsOf = "/var/lib/kubelet/pods/"

func target(pod string) string { return podsOf + pod + "/volumes/kubernetes.io~csi/pv/mount" }

// TestSharedVolume uses one volume in two pods, and restarts the node in between.
func TestSharedVolume(t *testing.T) {
	n := newNode(t, csiDriver())
	a, b := n.source("a", persistentVolume(), nil), n.source("b", persistentVolume(), nil)
	if v := n.setUp(a); v.Path != a.Dir+"/mount" || v.ReadOnly {
		t.Errorf("volume is %+v", v)
	}
	n.expect("first pod", "stage v1", "publish v1 "+target("a"))
	n.setUp(b)
	n.expect("second pod", "publish v1 "+target("b"))
	n.restart()
	delete(n.drivers, driverName) // it registers later
	n.setUp(a)
	n.expect("after a restart")
	n.addDriver()
	n.tearDown(a)
	n.expect("end of the first pod", "unpublish v1 "+target("a"))
	n.tearDown(b)
	n.expect("end of the second pod", "unpublish v1 "+target("b"), "unstage v1")
	n.tearDown(b)
	n.expect("a second time")
	n.expectNothingLeft()
}

// TestInterruptedCalls checks that a volume whose state is unknown is released.
func TestInterruptedCalls(t *testing.T) {
	for method, want := range map[string]string{"stage": "stage v1", "publish": "stage v1, publish v1 " + target("a")} {
		t.Run(method, func(t *testing.T) {
			n := newNode(t, csiDriver())
			s := n.source("a", persistentVolume(), nil)
			n.driver.fail[method] = codes.Unavailable
			if _, err := n.SetUp(t.Context(), s); err == nil {
				t.Fatal("no error")
			}
			n.expect("set up", strings.Split(want, ", ")...)
			n.restart()
			delete(n.drivers, driverName)
			if err := n.TearDown(t.Context(), s.Dir); err == nil || !strings.Contains(err.Error(), "driver name example.csi.org not found in the list of registered CSI drivers") {
				t.Errorf("tear down without the driver: %v", err)
			}
			n.addDriver()
			n.tearDown(s)
			n.expect("tear down", "unpublish v1 "+target("a"), "unstage v1")
			n.expectNothingLeft()
		})
	}
}

// TestRefusedUnstaging ends pods whose volume the driver does not unstage. The volume stays in use, and the next pod has
// it staged again.
func TestRefusedUnstaging(t *testing.T) {
	const name = "kubernetes.io/csi/example.csi.org^v1"
	block := corev1.PersistentVolumeBlock
	for kind, mode := range map[string]*corev1.PersistentVolumeMode{"file system": nil, "block device": &block} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, attachment(storagev1.VolumeAttachmentStatus{Attached: true}))
				n.node.Status.VolumesAttached = []corev1.AttachedVolume{{Name: name}}
				pv := persistentVolume(func(s *corev1.PersistentVolumeSpec) { s.VolumeMode = mode })
				a, b := n.source("a", pv, nil), n.source("b", pv, nil)
				n.setUp(a)
				n.driver.fail["unstage"] = codes.Internal
				n.tearDown(a)
				if got := n.VolumesInUse(); len(got) != 1 {
					t.Errorf("in use after the first pod: %v", got)
				}
				n.driver.calls = nil
				n.setUp(b)
				if got := n.driver.calls[0]; got != "stage v1" {
					t.Errorf("the second pod's first call is %q", got)
				}
				if !n.unstageUnused(t.Context()) || slices.Contains(n.driver.calls, "unstage v1") {
					t.Errorf("the second pod's volume was unstaged: %q", n.driver.calls)
				}
				n.driver.fail["unstage"] = codes.Internal
				n.tearDown(b)
				n.restart()
				if got := n.VolumesInUse(); len(got) != 1 {
					t.Errorf("in use after a restart: %v", got)
				}
				n.driver.calls = nil
				n.driver.fail["unstage"] = codes.Internal
				ctx, cancel := context.WithCancel(t.Context())
				go n.Plugin.Run(ctx)
				time.Sleep(time.Minute)
				cancel()
				synctest.Wait()
				n.expect("after a while", "unstage v1", "unstage v1")
				if got := n.VolumesInUse(); len(got) != 0 {
					t.Errorf("in use after the end: %v", got)
				}
				n.expectNothingLeft()
			})
		})
	}
}

// TestRefusedVolume deletes a pod whose volume the driver has refused, after the driver was removed.
func TestRefusedVolume(t *testing.T) {
	n := newNode(t, csiDriver())
	s := n.source("a", persistentVolume(), nil)
	n.driver.fail["stage"] = codes.InvalidArgument
	if _, err := n.SetUp(t.Context(), s); err == nil || !strings.Contains(err.Error(), "as told") {
		t.Errorf("set up: %v", err)
	}
	delete(n.drivers, driverName)
	n.tearDown(s)
	n.expectNothingLeft()
}

func TestAttachedVolume(t *testing.T) {
	n := newNode(t) // without a CSIDriver, volumes must be attached
	s := n.source("a", persistentVolume(), nil)
	if _, err := n.SetUp(t.Context(), s); err == nil || !strings.Contains(err.Error(), "volume v1 is not attached yet") {
		t.Errorf("set up: %v", err)
	}
	const name = "kubernetes.io/csi/example.csi.org^v1"
	if got := n.VolumesInUse(); len(got) != 1 || got[0] != name {
		t.Errorf("in use: %v", got)
	}
	n.expect("a volume that is not attached")
	a := attachment(storagev1.VolumeAttachmentStatus{AttachError: &storagev1.VolumeError{Message: "the disk is on fire"}})
	a, err := n.client.StorageV1().VolumeAttachments().Create(t.Context(), a, metav1.CreateOptions{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.SetUp(t.Context(), s); err == nil || !strings.Contains(err.Error(), "the disk is on fire") {
		t.Errorf("set up: %v", err)
	}
	a.Status = storagev1.VolumeAttachmentStatus{Attached: true, AttachmentMetadata: map[string]string{"device": "sdb"}}
	if _, err := n.client.StorageV1().VolumeAttachments().Update(t.Context(), a, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	n.node.Status.VolumesAttached = []corev1.AttachedVolume{{Name: name}}
	n.setUp(s)
	if got := n.driver.published.PublishContext["device"]; got != "sdb" {
		t.Errorf("device %q", got)
	}
	n.restart()
	if got := n.VolumesInUse(); len(got) != 1 {
		t.Errorf("in use after a restart: %v", got)
	}
	n.tearDown(s)
	if got := n.VolumesInUse(); len(got) != 0 {
		t.Errorf("in use after the end: %v", got)
	}
}

// TestAttachmentLimit checks when a volume that the driver's controller does not attach means that the node is full.
func TestAttachmentLimit(t *testing.T) {
	seconds, exhausted, internal := int64(60), int32(codes.ResourceExhausted), int32(codes.Internal)
	for name, tc := range map[string]struct {
		period *int64
		code   *int32
		want   bool
	}{
		"too many volumes":           {&seconds, &exhausted, true},
		"a constant limit":           {nil, &exhausted, false},
		"another error":              {&seconds, &internal, false},
		"a controller without codes": {&seconds, nil, false},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, attachment(storagev1.VolumeAttachmentStatus{AttachError: &storagev1.VolumeError{Message: "no", ErrorCode: tc.code}}),
				csiDriver(func(d *storagev1.CSIDriverSpec) {
					d.AttachRequired, d.NodeAllocatableUpdatePeriodSeconds = nil, tc.period
				}))
			n.driver.info = &csipb.NodeGetInfoResponse{NodeId: "id", MaxVolumesPerNode: 5}
			_, err := n.SetUp(t.Context(), n.source("a", persistentVolume(), nil))
			if errors.Is(err, volume.ErrAtLimit) != tc.want {
				t.Errorf("error %v", err)
			}
			n.drivers[driverName].updates.stop()
		})
	}
}

// TestNoLongerAttached changes a driver while a pod waits until its volume is attached.
func TestNoLongerAttached(t *testing.T) {
	n := newNode(t)
	s := n.source("a", persistentVolume(), nil)
	if _, err := n.SetUp(t.Context(), s); err == nil {
		t.Fatal("the volume is not attached, but there is no error")
	}
	if _, err := n.client.StorageV1().CSIDrivers().Create(t.Context(), csiDriver(), metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	n.setUp(s)
	if got := n.VolumesInUse(); len(got) != 0 {
		t.Errorf("the server cannot detach %v", got)
	}
	n.tearDown(s)
}

func TestInlineVolume(t *testing.T) {
	yes := true
	n := newNode(t, csiDriver(func(d *storagev1.CSIDriverSpec) {
		d.VolumeLifecycleModes = []storagev1.VolumeLifecycleMode{storagev1.VolumeLifecycleEphemeral}
		d.PodInfoOnMount, d.RequiresRepublish = &yes, &yes
		d.TokenRequests = []storagev1.TokenRequest{{Audience: "vault"}}
	}), &corev1.Secret{Namespace: "shop", Name: "login", Data: map[string][]byte{"password": []byte("x")}})
	s := n.source("a", nil, &corev1.CSIVolumeSource{
		Driver: driverName, ReadOnly: &yes, VolumeAttributes: map[string]string{"size": "1"}, NodePublishSecretRef: &corev1.LocalObjectReference{Name: "login"},
	})
	if v := n.setUp(s); !v.ReadOnly {
		t.Error("the volume is writable")
	}
	r := n.driver.published
	want := map[string]string{
		"size": "1", "csi.storage.k8s.io/pod.name": "a", "csi.storage.k8s.io/pod.namespace": "shop", "csi.storage.k8s.io/pod.uid": "a",
		"csi.storage.k8s.io/serviceAccount.name": "default", "csi.storage.k8s.io/ephemeral": "true",
		"csi.storage.k8s.io/serviceAccount.tokens": `{"vault":{"token":"shop/default for vault","expirationTimestamp":null}}`,
	}
	if !maps.Equal(r.VolumeContext, want) || r.Secrets["password"] != "x" || r.StagingTargetPath != "" || !r.Readonly {
		t.Errorf("request is %v", r)
	}
	if n.RefreshPeriod(s) != refreshPeriod {
		t.Error("the volume is not published again")
	}
	n.driver.calls = nil
	if err := n.Refresh(t.Context(), s); err != nil || len(n.driver.calls) != 1 {
		t.Errorf("refresh: calls %q, %v", n.driver.calls, err)
	}
	if _, err := n.SetUp(t.Context(), n.source("b", persistentVolume(), nil)); err == nil || !strings.Contains(err.Error(), `volume mode "Persistent" not supported`) {
		t.Errorf("persistent volume: %v", err)
	}
	n.tearDown(s)
}

func TestBlockDevice(t *testing.T) {
	n := newNode(t, csiDriver())
	block := corev1.PersistentVolumeBlock
	s := n.source("a", persistentVolume(func(spec *corev1.PersistentVolumeSpec) { spec.VolumeMode = &block }), nil)
	v := n.setUp(s)
	const path = "/plugins/kubernetes.io/csi/volumeDevices/publish/pv/a"
	if v.Device != n.root+path || n.driver.published.VolumeCapability.GetBlock() == nil {
		t.Errorf("device %q, request %v", v.Device, n.driver.published)
	}
	n.tearDown(s)
	n.expect("calls", "stage v1", "publish v1 /var/lib/kubelet"+path, "unpublish v1 /var/lib/kubelet"+path, "unstage v1")
	if left, _ := os.ReadDir(n.root + "/plugins/kubernetes.io/csi/volumeDevices/publish"); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
	n.expectNothingLeft()
}

func TestAccessModes(t *testing.T) {
	const precise = csipb.NodeServiceCapability_RPC_SINGLE_NODE_MULTI_WRITER
	for _, tc := range []struct {
		mode         corev1.PersistentVolumeAccessMode
		want, wanted csipb.VolumeCapability_AccessMode_Mode // without and with the capability
	}{
		{corev1.ReadWriteOnce, csipb.VolumeCapability_AccessMode_SINGLE_NODE_WRITER, csipb.VolumeCapability_AccessMode_SINGLE_NODE_MULTI_WRITER},
		{corev1.ReadWriteOncePod, csipb.VolumeCapability_AccessMode_SINGLE_NODE_WRITER, csipb.VolumeCapability_AccessMode_SINGLE_NODE_SINGLE_WRITER},
		{corev1.ReadOnlyMany, csipb.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY, csipb.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY},
		{corev1.ReadWriteMany, csipb.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER, csipb.VolumeCapability_AccessMode_MULTI_NODE_MULTI_WRITER},
	} {
		pv := persistentVolume(func(s *corev1.PersistentVolumeSpec) { s.AccessModes = []corev1.PersistentVolumeAccessMode{tc.mode} })
		for _, can := range []bool{false, true} {
			q := &request{Source: &volume.Source{Volume: pv}, driver: &driver{capabilities: map[csipb.NodeServiceCapability_RPC_Type]bool{precise: can}}}
			want := tc.want
			if can {
				want = tc.wanted
			}
			if got, err := q.accessMode(t.Context()); got != want || err != nil {
				t.Errorf("%s, capability %v: %v, %v, want %v", tc.mode, can, got, err, want)
			}
		}
	}
}

// TestGroup checks who changes the files' group.
func TestGroup(t *testing.T) {
	const can = csipb.NodeServiceCapability_RPC_VOLUME_MOUNT_GROUP
	group := int64(os.Getgid())
	for name, tc := range map[string]struct {
		policy storagev1.FSGroupPolicy
		fsType string
		driver bool
		change bool
	}{
		"file":                  {policy: storagev1.FileFSGroupPolicy, change: true},
		"none":                  {policy: storagev1.NoneFSGroupPolicy},
		"with a file system":    {policy: storagev1.ReadWriteOnceWithFSTypeFSGroupPolicy, fsType: "ext4", change: true},
		"without a file system": {policy: storagev1.ReadWriteOnceWithFSTypeFSGroupPolicy},
		"the driver changes it": {policy: storagev1.FileFSGroupPolicy, driver: true},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, csiDriver(func(d *storagev1.CSIDriverSpec) { d.FSGroupPolicy = &tc.policy }))
			if tc.driver {
				n.driver.can = append(n.driver.can, can)
			}
			s := n.source("a", persistentVolume(func(s *corev1.PersistentVolumeSpec) { s.CSI.FSType = tc.fsType }), nil)
			s.Pod.Spec.SecurityContext = &corev1.PodSecurityContext{FSGroup: &group}
			n.setUp(s)
			if changed := n.ManagesGroup(s); changed != tc.change {
				t.Errorf("changed by the kubelet: %v, want %v", changed, tc.change)
			}
			if got := n.driver.published.VolumeCapability.GetMount().VolumeMountGroup; (got != "") != tc.driver {
				t.Errorf("the driver got group %q", got)
			}
		})
	}
}

func TestExpansion(t *testing.T) {
	claim := &corev1.PersistentVolumeClaim{Namespace: "shop", Name: "claim", Status: corev1.PersistentVolumeClaimStatus{
		Capacity:                  corev1.ResourceList{"storage": resource.MustParse("1Gi")},
		AllocatedResources:        corev1.ResourceList{"storage": resource.MustParse("2Gi")},
		AllocatedResourceStatuses: map[corev1.ResourceName]corev1.ClaimResourceStatus{"storage": corev1.PersistentVolumeClaimNodeResizePending},
		Conditions:                []corev1.PersistentVolumeClaimCondition{{Type: corev1.PersistentVolumeClaimFileSystemResizePending, Status: corev1.ConditionTrue}},
	}}
	const inProgress, infeasible = corev1.PersistentVolumeClaimNodeResizeInProgress, corev1.PersistentVolumeClaimNodeResizeInfeasible
	for name, tc := range map[string]struct {
		change func(*corev1.PersistentVolumeClaim)
		fail   codes.Code
		want   func(*corev1.PersistentVolumeClaimStatus) bool
	}{
		"done": {want: func(s *corev1.PersistentVolumeClaimStatus) bool {
			return s.Capacity.Storage().String() == "2Gi" && len(s.AllocatedResourceStatuses) == 0 && len(s.Conditions) == 0
		}},
		"not possible": {fail: codes.OutOfRange, want: func(s *corev1.PersistentVolumeClaimStatus) bool {
			return s.Capacity.Storage().String() == "1Gi" && s.AllocatedResourceStatuses["storage"] == infeasible && len(s.Conditions) == 2
		}},
		"forbidden": {fail: codes.PermissionDenied, want: func(s *corev1.PersistentVolumeClaimStatus) bool {
			return s.AllocatedResourceStatuses["storage"] == inProgress && len(s.Conditions) == 2
		}},
		"forbidden, and no longer requested": {fail: codes.PermissionDenied, change: func(c *corev1.PersistentVolumeClaim) {
			c.Spec.Resources.Requests = corev1.ResourceList{"storage": resource.MustParse("1500Mi")}
			c.Status.Conditions = append(c.Status.Conditions, corev1.PersistentVolumeClaimCondition{Type: corev1.PersistentVolumeClaimNodeResizeError, Status: corev1.ConditionTrue})
		}, want: func(s *corev1.PersistentVolumeClaimStatus) bool {
			return s.AllocatedResourceStatuses["storage"] == infeasible && len(s.Conditions) == 2
		}},
		"a volume that has grown for an earlier claim": {change: func(c *corev1.PersistentVolumeClaim) {
			c.Status = corev1.PersistentVolumeClaimStatus{Capacity: c.Status.Capacity}
		}, want: func(s *corev1.PersistentVolumeClaimStatus) bool { return s.Capacity.Storage().String() == "2Gi" }},
	} {
		t.Run(name, func(t *testing.T) {
			claim := claim.DeepCopy()
			if tc.change != nil {
				tc.change(claim)
			}
			n := newNode(t, csiDriver(), claim.DeepCopy())
			s := n.source("a", persistentVolume(), nil)
			n.setUp(s)
			n.driver.calls = nil
			if n.RefreshPeriod(s) != refreshPeriod {
				t.Error("nobody looks whether the volume has to grow")
			}
			if err := n.Refresh(t.Context(), s); err != nil {
				t.Error(err)
			}
			n.expect("before the expansion")
			s.Claim = claim.DeepCopy()
			s.Volume = persistentVolume(func(v *corev1.PersistentVolumeSpec) {
				v.Capacity = corev1.ResourceList{"storage": resource.MustParse("2Gi")}
			})
			if tc.fail != codes.OK {
				n.driver.fail["expand"] = tc.fail
			}
			if err := n.Refresh(t.Context(), s); (err != nil) != (tc.fail != codes.OK) {
				t.Error(err)
			}
			n.expect("expansion", "expand v1 2147483648")
			got, err := n.client.CoreV1().PersistentVolumeClaims("shop").Get(t.Context(), "claim", metav1.GetOptions{})
			if err != nil || !tc.want(&got.Status) {
				t.Errorf("status is %+v, %v", got.Status, err)
			}
		})
	}
}

// TestCSINode publishes and withdraws a driver.
func TestCSINode(t *testing.T) {
	n := newNode(t)
	d := n.drivers[driverName]
	n.driver.info = &csipb.NodeGetInfoResponse{NodeId: "id-1", MaxVolumesPerNode: 5, AccessibleTopology: &csipb.Topology{Segments: map[string]string{"example.org/rack": "r1"}}}
	read := func() (*storagev1.CSINode, *corev1.Node) {
		t.Helper()
		c, err := n.client.StorageV1().CSINodes().Get(t.Context(), "box", metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		box, err := n.client.CoreV1().Nodes().Get(t.Context(), "box", metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		return c, box
	}
	for _, id := range []string{"id-1", "id-2"} {
		n.driver.info.NodeId = id
		if err := n.publishDriver(t.Context(), d); err != nil {
			t.Fatal(err)
		}
		c, box := read()
		if len(c.Spec.Drivers) != 1 || c.Spec.Drivers[0].NodeID != id || c.Spec.Drivers[0].TopologyKeys[0] != "example.org/rack" || *c.Spec.Drivers[0].Allocatable.Count != 5 || c.OwnerReferences[0].UID != "node-uid" {
			t.Errorf("CSINode is %+v", c)
		}
		if box.Labels["example.org/rack"] != "r1" || box.Annotations[nodeIDAnnotation] != `{"example.csi.org":"`+id+`"}` {
			t.Errorf("labels %v, annotations %v", box.Labels, box.Annotations)
		}
	}
	n.driver.info.AccessibleTopology.Segments["example.org/rack"] = "r2"
	if err := n.publishDriver(t.Context(), d); err == nil || !strings.Contains(err.Error(), "topology value collision") {
		t.Errorf("another rack: %v", err)
	}
	if err := n.withdrawDriver(t.Context(), driverName); err != nil {
		t.Fatal(err)
	}
	if c, box := read(); len(c.Spec.Drivers) != 0 || box.Annotations[nodeIDAnnotation] != "" || box.Annotations[nodeutil.TopologyKeysAnnotation] != "example.org/rack" {
		t.Errorf("after the end: CSINode %+v, annotations %v", c.Spec, box.Annotations)
	}
}

// TestAllocatable asks a driver again and again how many volumes it supports.
func TestAllocatable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seconds := int64(60)
		n := newNode(t, csiDriver(func(d *storagev1.CSIDriverSpec) { d.NodeAllocatableUpdatePeriodSeconds = &seconds }))
		d := n.drivers[driverName]
		n.driver.info = &csipb.NodeGetInfoResponse{NodeId: "id"}
		settings, err := n.settings(t.Context(), driverName)
		if err != nil {
			t.Fatal(err)
		}
		n.updateAllocatable(d, settings)
		for _, count := range []int64{5, 6} {
			n.driver.info.MaxVolumesPerNode = count
			time.Sleep(time.Minute + time.Second)
			c, err := n.client.StorageV1().CSINodes().Get(t.Context(), "box", metav1.GetOptions{})
			if err != nil || int64(*c.Spec.Drivers[0].Allocatable.Count) != count {
				t.Errorf("CSINode is %+v, %v, want %d volumes", c, err, count)
			}
		}
		d.updates.stop()
	})
}
