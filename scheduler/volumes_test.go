package scheduler_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/component-helpers/storage/volume"
	"k8s.io/utils/ptr"
)

func class(name, provisioner string, mode storagev1.VolumeBindingMode) *storagev1.StorageClass {
	return &storagev1.StorageClass{Name: name, Provisioner: provisioner, VolumeBindingMode: &mode}
}

func claim(name, class string, change ...func(*corev1.PersistentVolumeClaim)) *corev1.PersistentVolumeClaim {
	c := &corev1.PersistentVolumeClaim{
		Name: name, Namespace: "default", UID: types.UID("claim-" + name), ResourceVersion: "1",
		Spec: corev1.PersistentVolumeClaimSpec{
			StorageClassName: &class, AccessModes: []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce},
			Resources: corev1.VolumeResourceRequirements{Requests: corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}},
		},
	}
	for _, f := range change {
		f(c)
	}
	return c
}

func boundTo(volumeName string) func(*corev1.PersistentVolumeClaim) {
	return func(c *corev1.PersistentVolumeClaim) {
		c.Spec.VolumeName, c.Status.Phase = volumeName, corev1.ClaimBound
		metav1.SetMetaDataAnnotation(&c.ObjectMeta, volume.AnnBindCompleted, "yes")
	}
}

func copyOf(name string) func(*corev1.PersistentVolumeClaim) {
	return func(c *corev1.PersistentVolumeClaim) {
		c.Spec.DataSourceRef = &corev1.TypedObjectReference{Kind: "PersistentVolumeClaim", Name: name}
	}
}

func onePod(c *corev1.PersistentVolumeClaim) {
	c.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOncePod}
}

// onNode returns an available volume that only one node can use.
func onNode(name, class, node string) *corev1.PersistentVolume {
	v := &corev1.PersistentVolume{Name: name, ResourceVersion: "1", Status: corev1.PersistentVolumeStatus{Phase: corev1.VolumeAvailable}}
	v.Spec.StorageClassName, v.Spec.AccessModes = class, []corev1.PersistentVolumeAccessMode{corev1.ReadWriteOnce}
	v.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	v.Spec.NodeAffinity = &corev1.VolumeNodeAffinity{Required: &corev1.NodeSelector{NodeSelectorTerms: []corev1.NodeSelectorTerm{{
		MatchExpressions: []corev1.NodeSelectorRequirement{{Key: corev1.LabelHostname, Operator: corev1.NodeSelectorOpIn, Values: []string{node}}},
	}}}}
	return v
}

func using(claims ...string) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		for _, name := range claims {
			p.Spec.Volumes = append(p.Spec.Volumes, corev1.Volume{Name: name,
				PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: name}})
		}
	}
}

// startVersioned is like start, with an API that gives objects resource versions. It returns when the
// scheduler runs.
func startVersioned(t *testing.T, objects ...runtime.Object) *cluster {
	t.Helper()
	c := start(t, objects...)
	var last atomic.Int64
	c.prependReactor("*", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
		resource, ns := action.GetResource(), action.GetNamespace()
		if action.GetSubresource() != "" {
			return false, nil, nil
		}
		var obj runtime.Object
		switch a := action.(type) {
		case clienttesting.UpdateActionImpl:
			obj = a.GetObject()
		case clienttesting.PatchActionImpl:
			old, err := c.client.Tracker().Get(resource, ns, a.GetName())
			if err != nil {
				return true, nil, err
			}
			obj = old.DeepCopyObject()
			if err := json.Unmarshal(a.GetPatch(), obj); err != nil { // adds annotations like a merge patch
				return true, nil, err
			}
		default:
			return false, nil, nil
		}
		obj.(metav1.Object).SetResourceVersion(fmt.Sprint(last.Add(1) + 1))
		return true, obj, c.client.Tracker().Update(resource, obj, ns)
	})
	time.Sleep(time.Second)
	return c
}

// TestVolumes checks the decisions for pods that do not have to wait for their claims.
func TestVolumes(t *testing.T) {
	const hopeless = " preemption: 0/2 nodes are available: 2 Preemption is not helpful for scheduling."
	delayed, immediate := storagev1.VolumeBindingWaitForFirstConsumer, storagev1.VolumeBindingImmediate
	for name, tc := range map[string]struct {
		objects []runtime.Object
		pod     *corev1.Pod
		want    string
	}{
		"no claim": {
			pod:  pod("p", using("data")),
			want: `FailedScheduling: 0/2 nodes are available: persistentvolumeclaim "data" not found.` + hopeless,
		},
		"claim that should be bound already": {
			objects: []runtime.Object{class("now", "example.com/disk", immediate), claim("data", "now")},
			pod:     pod("p", using("data")),
			want:    "FailedScheduling: 0/2 nodes are available: pod has unbound immediate PersistentVolumeClaims." + hopeless,
		},
		"volume on a node": {
			objects: []runtime.Object{claim("data", "", boundTo("v")), onNode("v", "", "b")},
			pod:     pod("p", using("data")),
			want:    "Scheduled: Successfully assigned default/p to b",
		},
		"volume on a node that was removed": {
			objects: []runtime.Object{claim("data", "", boundTo("v")), onNode("v", "", "c")},
			pod:     pod("p", using("data")),
			want: `FailedScheduling: 0/2 nodes are available: 2 node(s) didn't match PersistentVolume's node affinity ` +
				`(PVC "data" is on node "c", which is not in the cluster).` + hopeless,
		},
		"volume that was deleted": {
			objects: []runtime.Object{claim("data", "", boundTo("v"))},
			pod:     pod("p", using("data")),
			want:    "FailedScheduling: 0/2 nodes are available: 2 node(s) unavailable due to one or more pvc(s) bound to non-existent pv(s)." + hopeless,
		},
		"no volume to choose": {
			objects: []runtime.Object{class("manual", volume.NotSupportedProvisioner, delayed), claim("data", "manual"), onNode("v", "other", "a")},
			pod:     pod("p", using("data")),
			want:    "FailedScheduling: 0/2 nodes are available: 2 node(s) didn't find available persistent volumes to bind." + hopeless,
		},
		"claim for one pod": {
			objects: []runtime.Object{claim("data", "", onePod, boundTo("v")), onNode("v", "", "b"), pod("first", using("data"), on("b"))},
			pod:     pod("p", using("data")),
			want: "FailedScheduling: 0/2 nodes are available: 2 node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod access mode already in-use by another pod. " +
				"preemption: 0/2 nodes are available: 2 No preemption victims found for incoming pod.",
		},
		"claim for one pod, which is less important": {
			objects: []runtime.Object{claim("data", "", onePod, boundTo("v")), onNode("v", "", "b"), pod("first", using("data"), on("b"))},
			pod:     pod("p", using("data"), func(p *corev1.Pod) { p.Spec.Priority = ptr.To[int32](1000) }),
			want:    "Preempted: Preempted by pod p on node b",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := start(t, append(tc.objects, node("a"), node("b"))...)
				c.create(tc.pod)
				if got := c.next(); got != tc.want {
					t.Errorf("got  %s\nwant %s", got, tc.want)
				}
			})
		})
	}
}

// bindClaim plays the persistent volume controller and the provisioners: it binds the claim to a volume on
// the node that the scheduler has selected, or to the volume that it has reserved.
func (c *cluster) bindClaim(name string) string {
	c.t.Helper()
	synctest.Wait()
	claims, volumes := c.client.CoreV1().PersistentVolumeClaims("default"), c.client.CoreV1().PersistentVolumes()
	claim, err := claims.Get(c.t.Context(), name, metav1.GetOptions{})
	if err != nil {
		c.t.Fatal(err)
	}
	list, err := volumes.List(c.t.Context(), metav1.ListOptions{})
	if err != nil {
		c.t.Fatal(err)
	}
	chosen := ""
	for _, v := range list.Items {
		if v.Spec.ClaimRef != nil && v.Spec.ClaimRef.UID == claim.UID {
			chosen = v.Name
		}
	}
	if chosen == "" {
		node := claim.Annotations[volume.AnnSelectedNode]
		if node == "" || claim.Annotations[volume.AnnStorageProvisioner] == "" {
			c.t.Fatalf("claim %s has neither a volume nor a node: %v", name, claim.Annotations)
		}
		v := onNode("new-"+name, *claim.Spec.StorageClassName, node)
		v.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "default", Name: name, UID: claim.UID}
		if _, err := volumes.Create(c.t.Context(), v, metav1.CreateOptions{}); err != nil {
			c.t.Fatal(err)
		}
		chosen = v.Name
	}
	boundTo(chosen)(claim)
	if _, err := claims.Update(c.t.Context(), claim, metav1.UpdateOptions{}); err != nil {
		c.t.Fatal(err)
	}
	return chosen
}

// TestDelayedBinding checks that a pod is bound when its claims are: one to an existing volume, which
// determines the node, and one to a new volume on the same node.
func TestDelayedBinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startVersioned(t, node("a"), node("b"), node("c"),
			class("manual", volume.NotSupportedProvisioner, storagev1.VolumeBindingWaitForFirstConsumer),
			class("local", "skiff.io/local", storagev1.VolumeBindingWaitForFirstConsumer),
			claim("old", "manual"), claim("new", "local"), onNode("v", "manual", "b"), onNode("w", "manual", "c"))
		c.create(pod("p", using("old", "new")))
		// The other pod gets the other volume, although the API does not show the first choice yet.
		if _, err := c.client.CoreV1().PersistentVolumeClaims("default").Create(t.Context(), claim("other", "manual"), metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		c.create(pod("q", using("other")))
		first, second := c.bindClaim("old"), c.bindClaim("other")
		if first == second {
			t.Errorf("both claims have the volume %s", first)
		}
		nodes := map[string]string{"v": "b", "w": "c"}
		if got, want := c.next(), "Scheduled: Successfully assigned default/q to "+nodes[second]; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		c.bindClaim("new")
		if got, want := c.next(), "Scheduled: Successfully assigned default/p to "+nodes[first]; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

// TestCopies checks that a copy of a local volume is made on the node of the original, also if that does not
// exist yet.
func TestCopies(t *testing.T) {
	delayed := storagev1.VolumeBindingWaitForFirstConsumer
	synctest.Test(t, func(t *testing.T) {
		c := startVersioned(t, node("a"), node("b"), node("c"), class("local", "skiff.io/local", delayed), class("csi", "csi.example.com", delayed),
			claim("data", "local", boundTo("v")), onNode("v", "local", "b"), claim("copy", "local", copyOf("data")),
			claim("later", "local"), claim("copy-of-later", "local", copyOf("later")),
			claim("one", "local"), claim("copy-of-one", "local", copyOf("one")))
		scheduled := func(want string) {
			t.Helper()
			if got := c.next(); got != "Scheduled: Successfully assigned default/"+want {
				t.Errorf("got %s, want %s", got, want)
			}
		}
		c.create(pod("p", using("copy")))
		c.bindClaim("copy")
		scheduled("p to b")

		c.create(pod("q", using("copy-of-later")))
		want := `FailedScheduling: 0/3 nodes are available: 3 node(s) didn't have the volume of the source PVC "later".`
		if got := c.next(); !strings.HasPrefix(got, want) {
			t.Errorf("got  %s\nwant %s", got, want)
		}
		c.create(pod("first", using("later"), func(p *corev1.Pod) { p.Spec.NodeSelector = map[string]string{corev1.LabelHostname: "c"} }))
		c.bindClaim("later")
		scheduled("first to c")
		time.Sleep(time.Minute) // the backoff
		c.bindClaim("copy-of-later")
		scheduled("q to c")

		c.create(pod("both", using("one", "copy-of-one")))
		c.bindClaim("one")
		c.bindClaim("copy-of-one")
		if got := c.next(); !strings.HasPrefix(got, "Scheduled: Successfully assigned default/both") {
			t.Errorf("got %s", got)
		}
	})
}

// TestProvisioningFails checks that a pod is scheduled again if the provisioner rejects the node.
func TestProvisioningFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startVersioned(t, node("a"), class("local", "skiff.io/local", storagev1.VolumeBindingWaitForFirstConsumer), claim("data", "local"))
		c.create(pod("p", using("data")))
		synctest.Wait()
		claims := c.client.CoreV1().PersistentVolumeClaims("default")
		data, err := claims.Get(t.Context(), "data", metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		delete(data.Annotations, volume.AnnSelectedNode)
		if _, err := claims.Update(t.Context(), data, metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
		if got := c.next(); !strings.Contains(got, `provisioning failed for PVC "data"`) {
			t.Errorf("got %s", got)
		}
		for { // after the backoff
			synctest.Wait()
			if data, _ = claims.Get(t.Context(), "data", metav1.GetOptions{}); data.Annotations[volume.AnnSelectedNode] == "a" {
				break
			}
			time.Sleep(time.Second)
		}
		c.bindClaim("data")
		if got := c.next(); got != "Scheduled: Successfully assigned default/p to a" {
			t.Errorf("got %s", got)
		}
	})
}

// TestWaitingForVolumes checks that pods that wait for volumes do not delay others, and that a deleted
// one no longer needs its node.
func TestWaitingForVolumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := []runtime.Object{node("a"), class("local", "skiff.io/local", storagev1.VolumeBindingWaitForFirstConsumer)}
		for i := range 20 {
			objects = append(objects, claim(fmt.Sprint("data-", i), "local"))
		}
		c := startVersioned(t, append(objects, node("b"), node("c"))...)
		for i := range 20 {
			c.create(pod(fmt.Sprint("p-", i), using(fmt.Sprint("data-", i)), cpu("250m")))
		}
		synctest.Wait()
		c.create(pod("fits", cpu("500m")))
		if got := c.next(); !strings.HasPrefix(got, "Scheduled: Successfully assigned default/fits") {
			t.Fatalf("got %s", got)
		}
		c.create(pod("waits", cpu("500m")))
		if got := c.next(); !strings.HasPrefix(got, "FailedScheduling: 0/3 nodes are available: 3 Insufficient cpu.") {
			t.Fatalf("got %s", got)
		}
		for i := range 20 {
			c.delete(fmt.Sprint("p-", i))
		}
		for got := c.next(); !strings.HasPrefix(got, "Scheduled: Successfully assigned default/waits"); got = c.next() {
			if !strings.HasPrefix(got, "FailedScheduling: 0/3 nodes are available: 3 Insufficient cpu.") {
				t.Fatalf("got %s", got)
			}
		}
	})
}

// TestCSI checks the restrictions of CSI drivers: the number of volumes on a node, and the capacity for
// new ones.
func TestCSI(t *testing.T) {
	const driver = "csi.example.com"
	onlyTwo := func(node string) *storagev1.CSINode {
		return &storagev1.CSINode{Name: node, Spec: storagev1.CSINodeSpec{Drivers: []storagev1.CSINodeDriver{{
			Name: driver, NodeID: node, Allocatable: &storagev1.VolumeNodeResources{Count: ptr.To[int32](2)},
		}}}}
	}
	attached := func(name string) *corev1.PersistentVolume {
		return &corev1.PersistentVolume{Name: name, ResourceVersion: "1", Spec: corev1.PersistentVolumeSpec{
			PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: driver, VolumeHandle: name}},
		}}
	}
	synctest.Test(t, func(t *testing.T) {
		c := startVersioned(t, node("a"), node("b"), onlyTwo("a"), onlyTwo("b"),
			class("csi", driver, storagev1.VolumeBindingWaitForFirstConsumer),
			&storagev1.CSIDriver{Name: driver, Spec: storagev1.CSIDriverSpec{StorageCapacity: new(true)}},
			claim("one", "csi", boundTo("v1")), attached("v1"), claim("two", "csi", boundTo("v2")), attached("v2"),
			pod("full", on("a"), using("one", "two")), claim("new", "csi"))
		c.create(pod("p", using("new")))
		want := "FailedScheduling: 0/2 nodes are available: 1 node(s) did not have enough free storage, 1 node(s) exceed max volume count."
		if got := c.next(); !strings.HasPrefix(got, want) {
			t.Fatalf("got  %s\nwant %s", got, want)
		}
		_, err := c.client.StorageV1().CSIStorageCapacities("default").Create(t.Context(), &storagev1.CSIStorageCapacity{
			Name: "b", StorageClassName: "csi", Capacity: new(resource.MustParse("5Gi")),
			NodeTopology: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelHostname: "b"}},
		}, metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		c.bindClaim("new")
		got := c.next()
		for strings.HasPrefix(got, want) { // the first events about the driver cause a retry
			got = c.next()
		}
		if got != "Scheduled: Successfully assigned default/p to b" {
			t.Errorf("got %s", got)
		}
	})
}
