package dra

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	resourcev1 "k8s.io/api/resource/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	drapb "k8s.io/kubelet/pkg/apis/dra/v1"

	"skiff/agent/kubelet/pluginwatcher"
)

type results = map[string]*drapb.NodePrepareResourceResponse

func TestSharedClaim(t *testing.T) {
	n, ctx := newNode(t, allocated("x", "gpu"), allocated("y", "gpu", "nic")), t.Context()
	gpu, nic := n.plugin("gpu", "gpu", false), n.plugin("nic", "nic", true)
	n.want(n.Prepare(ctx, podWith("one", "x", "y")), "")
	n.want(n.Prepare(ctx, podWith("two", "y")), "")
	gpu.called(t, "prepare x y")
	nic.called(t, "prepare y")
	if got := n.inUse(); !maps.Equal(got, map[string]int{anyDriver: 2, "gpu": 2, "nic": 1}) {
		t.Errorf("claims in use: %v", got)
	}
	n.want(n.Unprepare(ctx, "one"), "")
	gpu.called(t, "unprepare x")
	nic.called(t)
	n.want(n.Unprepare(ctx, "two"), "")
	gpu.called(t, "unprepare y")
	nic.called(t, "unprepare y")
	if n.restart("first"); len(n.Pods())+len(n.claims) > 0 {
		t.Errorf("left: %v, %v", n.Pods(), n.claims)
	}
}

func TestDevicesOfContainers(t *testing.T) {
	pod, generated := podWith("one", "x"), allocated("generated", "gpu")
	generated.OwnerReferences = []metav1.OwnerReference{{UID: "one", Controller: new(true)}}
	template := new("template")
	pod.Spec.ResourceClaims = append(pod.Spec.ResourceClaims, corev1.PodResourceClaim{Name: "own", ResourceClaimTemplateName: template},
		corev1.PodResourceClaim{Name: "unneeded", ResourceClaimTemplateName: template})
	pod.Status.ResourceClaimStatuses = []corev1.PodResourceClaimStatus{{Name: "own", ResourceClaimName: &generated.Name}, {Name: "unneeded"}}
	pod.Spec.InitContainers = []corev1.Container{
		{Name: "init", Resources: corev1.ResourceRequirements{Claims: []corev1.ResourceClaim{{Name: "own", Request: "b"}, {Name: "unneeded"}}}},
	}
	pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{Name: "none"},
		corev1.Container{Name: "extended", Resources: corev1.ResourceRequirements{Requests: corev1.ResourceList{"example.com/gpu": resource.MustParse("1")}}})
	pod.Status.ExtendedResourceClaimStatus = &corev1.PodExtendedResourceClaimStatus{
		ResourceClaimName: "e", RequestMappings: []corev1.ContainerExtendedResourceRequest{{ContainerName: "extended", ResourceName: "example.com/gpu", RequestName: "a"}},
	}
	n := newNode(t, allocated("x", "gpu"), generated, allocated("e", "gpu"))
	n.plugin("gpu", "gpu", false)
	n.want(n.Prepare(t.Context(), pod), "")
	for name, want := range map[string][]string{"main": {"gpu=x-a", "gpu=x-b"}, "init": {"gpu=generated-b"}, "none": nil, "extended": {"gpu=e-a"}} {
		if got := n.CDIDevices("one", name); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
	got := n.Container("one", "init")
	if len(got) != 1 || got[0].ClaimName != "generated" || len(got[0].ClaimResources) != 2 || got[0].ClaimResources[1].CdiDevices[0].Name != "gpu=generated-b" {
		t.Errorf("pod resources: %v", got)
	}
}

func TestClaimsThatCannotBeUsed(t *testing.T) {
	pending, foreign := allocated("pending"), podWith("one")
	pending.Status.Allocation = nil
	foreign.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "x", ResourceClaimTemplateName: new("template")}}
	foreign.Status.ResourceClaimStatuses = []corev1.PodResourceClaimStatus{{Name: "x", ResourceClaimName: new("x")}}
	n := newNode(t, allocated("x", "gpu"), allocated("y", "nic"), pending)
	gpu := n.plugin("gpu", "gpu", false)
	for want, pod := range map[string]*corev1.Pod{
		"pod three (three) is not allowed to use ResourceClaim x (uid-x)": podWith("three", "x"),
		"fetch ResourceClaim missing":                                     podWith("one", "x", "missing"),
		"ResourceClaim pending: not allocated":                            podWith("one", "pending"),
		"DRA driver nic is not registered":                                podWith("one", "x", "y"),
		"Pod is not owner":                                                foreign,
	} {
		if n.want(n.Prepare(t.Context(), pod), want); n.Has(pod.UID) {
			t.Errorf("%s: the pod cannot be deleted without a driver", want)
		}
	}
	gpu.called(t)
}

// TestForcedDeletion starts a pod while the claim of an earlier one is still prepared.
func TestForcedDeletion(t *testing.T) {
	for want, change := range map[string]func(*resourcev1.ResourceClaim){
		"old ResourceClaim with same name x and different UID uid-x still exists": func(c *resourcev1.ResourceClaim) { c.UID = "new" },
		"x is still prepared for an earlier allocation":                           func(c *resourcev1.ResourceClaim) { c.Status.Allocation.Devices.Results[0].Device = "other" },
		"x is being unprepared": nil,
	} {
		claim, ctx := allocated("x", "gpu"), t.Context()
		n := newNode(t, claim)
		gpu := n.plugin("gpu", "gpu", false)
		n.want(n.Prepare(ctx, podWith("one", "x")), "")
		if change != nil {
			change(claim)
			_, err := n.client.ResourceV1().ResourceClaims("home").Update(ctx, claim, metav1.UpdateOptions{})
			n.want(err, "")
		} else {
			gpu.set(func() { gpu.refusal = "busy" })
			n.want(n.Unprepare(ctx, "one"), "NodeUnprepareResources failed for ResourceClaim x: busy")
			gpu.set(func() { gpu.refusal, gpu.calls = "", gpu.calls[:1] })
			n.restart("first")
			n.register(gpu)
		}
		n.want(n.Prepare(ctx, podWith("two", "x")), want)
		n.want(n.Unprepare(ctx, "one"), "")
		n.want(n.Prepare(ctx, podWith("two", "x")), "")
		gpu.called(t, "prepare x", "unprepare x", "prepare x")
	}
}

func TestDeviceOfAnotherClaim(t *testing.T) {
	same, admin, ctx := allocated("same", "gpu"), allocated("admin", "gpu"), t.Context()
	same.Status.Allocation.Devices.Results[0].Device = "x"
	admin.Status.Allocation.Devices.Results[0].Device, admin.Status.Allocation.Devices.Results[0].AdminAccess = "x", new(true)
	n := newNode(t, allocated("x", "gpu"), same, admin)
	gpu := n.plugin("gpu", "gpu", false)
	n.want(n.Prepare(ctx, podWith("one", "x", "admin")), "")
	n.restart("first")
	n.register(gpu)
	n.want(n.Prepare(ctx, podWith("two", "same")), "device gpu/p/x is still prepared")
	n.want(n.Unprepare(ctx, "one"), "")
	n.want(n.Prepare(ctx, podWith("two", "same")), "")
}

func TestRestartAndReboot(t *testing.T) {
	n, ctx, pod := newNode(t, allocated("x", "gpu")), t.Context(), podWith("one", "x")
	gpu := n.plugin("gpu", "gpu", false)
	n.want(n.Prepare(ctx, pod), "")
	n.client.ClearActions()
	n.restart("first")
	if n.want(n.Prepare(ctx, pod), ""); len(n.CDIDevices("one", "main")) != 2 {
		t.Error("the devices are lost")
	}
	n.restart("second")
	n.want(n.Prepare(ctx, pod), "DRA driver gpu is not registered")
	n.register(gpu)
	n.want(n.Prepare(ctx, pod), "")
	n.restart("second")
	n.want(n.Unprepare(ctx, "one"), "DRA driver gpu is not registered")
	n.register(gpu)
	n.want(n.Unprepare(ctx, "one"), "")
	gpu.called(t, "prepare x", "prepare x", "unprepare x")
	for _, a := range n.client.Actions() {
		if a.GetResource().Resource == "resourceclaims" {
			t.Errorf("the API server was needed: %v", a)
		}
	}
}

func TestDamagedRecord(t *testing.T) {
	for _, text := range []string{"{", `{"pods": {"one": {"claims": ["x"]}}}`, `{"claims": {"x": {"drivers": {"gpu": null}}}}`} {
		n := newNode(t)
		n.want(os.WriteFile(n.cfg.RecordFile, []byte(text), 0o600), "")
		if n.restart("first"); len(n.Pods())+len(n.claims) > 0 {
			t.Errorf("%s is used", text)
		}
	}
}

// TestPluginThatHangs also shows that a call is recorded before it is made.
func TestPluginThatHangs(t *testing.T) {
	n := newNode(t, allocated("x", "gpu"), allocated("y", "nic"))
	gpu, nic := n.plugin("gpu", "gpu", false), n.plugin("nic", "nic", false)
	called, ended := make(chan struct{}), make(chan error)
	gpu.set(func() {
		gpu.edit = func(ctx context.Context, r results) {
			close(called)
			<-ctx.Done()
			clear(r)
		}
	})
	ctx, cancel := context.WithCancel(t.Context())
	go func() { ended <- n.Prepare(ctx, podWith("one", "x", "y")) }()
	<-called
	if !New(n.cfg).Has("one") {
		t.Error("the next process would not unprepare the claims")
	}
	n.want(n.Prepare(t.Context(), podWith("two", "y")), "")
	cancel()
	n.want(<-ended, "NodePrepareResources")
	n.want(n.Unprepare(t.Context(), "one"), "")
	gpu.called(t, "prepare x", "unprepare x")
	nic.called(t, "prepare y")
}

func TestPluginThatLies(t *testing.T) {
	for want, edit := range map[string]func(results){
		"returned result for unknown claim UID uid-y": func(r results) { r["uid-y"] = r["uid-x"] },
		"skipped 1 ResourceClaims":                    func(r results) { clear(r) },
		"failed for ResourceClaim x: no no":           func(r results) { r["uid-x"].Error = strings.Repeat("no ", 100_000) },
		"the limit is":                                func(r results) { r["uid-x"].Devices[0].PoolName = strings.Repeat("a", maxResponse) },
	} {
		n := newNode(t, allocated("x", "gpu"))
		gpu := n.plugin("gpu", "gpu", false)
		gpu.set(func() { gpu.edit = func(_ context.Context, r results) { edit(r) } })
		err := n.Prepare(t.Context(), podWith("one", "x"))
		if n.want(err, want); len(err.Error()) > 2000 || n.CDIDevices("one", "main") != nil {
			t.Errorf("%s: an error of %d bytes, and the devices %q", want, len(err.Error()), n.CDIDevices("one", "main"))
		}
	}
}

func TestUpgrade(t *testing.T) {
	n, ctx := newNode(t, allocated("x", "gpu")), t.Context()
	old, next := n.plugin("gpu", "old", true), n.plugin("gpu", "next", false)
	n.want(n.Prepare(ctx, podWith("one", "x")), "")
	n.Deregister(ctx, next.Plugin)
	n.want(n.Unprepare(ctx, "one"), "")
	next.called(t, "prepare x")
	old.called(t, "unprepare x")
}

func TestReconnect(t *testing.T) {
	n := newNode(t, allocated("x", "gpu"))
	gpu := n.plugin("gpu", "gpu", false)
	gpu.server.Stop()
	again := n.serve("gpu", "gpu", false)
	for n.Prepare(t.Context(), podWith("one", "x")) != nil {
		<-n.changed
	}
	again.called(t, "prepare x")
}

func TestRegistrationsThatFail(t *testing.T) {
	n, ctx := newNode(t), t.Context()
	n.want(n.Register(ctx, pluginwatcher.Plugin{Name: "a,b", Versions: services}), "not a valid name")
	n.want(n.Register(ctx, pluginwatcher.Plugin{Name: "gpu", Versions: []string{"1.0.0"}}), "none of services supported by the plugin")
	if _, err := os.Stat(n.cfg.RecordFile); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a node without drivers has a record: %v", err)
	}
	for i := range maxDrivers {
		n.drivers[fmt.Sprint("driver", i)] = &driver{}
	}
	n.want(n.Register(ctx, pluginwatcher.Plugin{Name: "gpu", Versions: services}), "already has 200 DRA drivers")
}
