package offline

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/record"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	"k8s.io/utils/ptr"

	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/image"
	"skiff/agent/kubelet/objects"
	"skiff/agent/kubelet/pod"
	"skiff/agent/kubelet/volume"
	"skiff/agent/kubelet/volume/volumetest"
	fakert "skiff/runtime/cri/fake"
)

// node runs pods on a box.
type node struct {
	*box
	s      *server
	rt     *fakert.Runtime
	m      *pod.Manager
	events *record.FakeRecorder
	halt   func()
}

// boot starts the node's process.
func (n *node) boot() {
	t := n.t
	n.open()
	n.factory = n.store.Factory(n.s, "n1")
	log := slog.New(slog.NewTextHandler(&n.log, nil))
	source := objects.NewWatched(n.s, n.store, log)
	resolv := filepath.Join(n.dir, "resolv.conf")
	if err := os.WriteFile(resolv, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	self := &corev1.Node{Name: "n1", Status: corev1.NodeStatus{Allocatable: corev1.ResourceList{corev1.ResourcePods: resource.MustParse("9")}}}
	cnode := &container.Node{
		Name: "n1", IPs: func() []netip.Addr { return []netip.Addr{netip.MustParseAddr("192.0.2.7")} }, ClusterDomain: "cluster.local", ResolvConf: resolv, HostsFile: "/etc/hosts",
		LogDir: filepath.Join(n.dir, "logs"), PodsDir: filepath.Join(n.dir, "pods"), MemoryCapacity: 1 << 30,
		Allocatable: func() corev1.ResourceList { return self.Status.Allocatable }, Objects: source,
		Services: func(string) ([]*corev1.Service, error) { return nil, nil }, Warn: func(*corev1.Pod, string, string) {}, Log: log,
	}
	n.m = pod.NewManager(pod.Config{
		Client: n.s, Runtime: n.rt, RuntimeName: "fake", Images: image.New(n.rt, n.events, image.Config{}), Node: cnode, Objects: source,
		Volumes: volume.New(volume.Config{
			PodsDir: cnode.PodsDir, Objects: source, Tokens: n.store.Tokens(volume.ClientTokens(n.s)), Claims: n.store.Claims(volume.ClientClaims(n.s)),
			Mounter: &volumetest.Mounter{}, Node: cnode, Log: log,
		}),
		RuntimeClasses: n.store.RuntimeClasses(pod.ClientRuntimeClasses(n.s)), Events: n.events,
		GetNode: func() (*corev1.Node, error) { return self, nil }, Log: log,
	})
	m := n.m
	reg, err := n.factory.Pods().Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { m.Update(o.(*corev1.Pod)) },
		UpdateFunc: func(_, o any) { m.Update(o.(*corev1.Pod)) },
		DeleteFunc: func(o any) { m.Remove(o.(*corev1.Pod)) },
	})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.factory.Start(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		m.Run(ctx)
	}()
	synctest.Wait()
	if reg.HasSynced() {
		m.SourcesReady()
	}
	n.halt = func() {
		cancel()
		<-done
		source.Close()
		n.factory.Shutdown()
		if err := n.store.Close(); err != nil {
			t.Error(err)
		}
	}
	synctest.Wait()
}

// running returns the number of running containers by pod.
func (n *node) running() map[string]int {
	n.t.Helper()
	list, err := n.rt.ListContainers(n.t.Context(), &runtimeapi.ListContainersRequest{})
	if err != nil {
		n.t.Fatal(err)
	}
	out := map[string]int{}
	for _, c := range list.Containers {
		if c.State == runtimeapi.ContainerState_CONTAINER_RUNNING {
			out[c.Labels[container.LabelPodName]]++
		}
	}
	return out
}

func (n *node) status(name string) corev1.PodStatus {
	n.t.Helper()
	p, err := n.s.CoreV1().Pods("ns").Get(n.t.Context(), name, metav1.GetOptions{})
	if err != nil {
		n.t.Fatal(err)
	}
	return p.Status
}

func workload(name string, policy corev1.RestartPolicy) *corev1.Pod {
	p := newPod(name)
	p.Status = corev1.PodStatus{}
	p.Spec.RestartPolicy, p.Spec.DNSPolicy = policy, corev1.DNSDefault
	env := func(name string) corev1.EnvFromSource {
		return corev1.EnvFromSource{ConfigMapRef: &corev1.ConfigMapEnvSource{Name: name}}
	}
	p.Spec.Containers = []corev1.Container{{Name: "main", Image: "busybox", ImagePullPolicy: corev1.PullIfNotPresent, EnvFrom: []corev1.EnvFromSource{env("cm")}}}
	return p
}

// TestBoxRestartsWithoutItsServer restarts a box while the server is down. Running pods must start
// again, finished ones must not, and the server must get the status of both when it is back.
func TestBoxRestartsWithoutItsServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{box: newBox(t), s: newNeeds(), rt: fakert.New(fakert.Options{Images: []string{"busybox"}}), events: record.NewFakeRecorder(1000)}
		defer n.rt.Close()
		n.s.add(t, workload("web", corev1.RestartPolicyAlways), workload("job", corev1.RestartPolicyOnFailure), workload("unknown", corev1.RestartPolicyAlways))
		if err := n.s.Tracker().Delete(podResource, "ns", "a"); err != nil {
			t.Fatal(err)
		}
		n.boot()
		synctest.Sleep(time.Minute)
		if got := n.running(); len(got) != 3 || n.status("web").Phase != corev1.PodRunning {
			t.Fatalf("running: %v, web %+v", got, n.status("web"))
		}

		n.s.fail(errRefused)
		// Without the API, a finished job stays finished, and a crashed container is restarted.
		n.rt.Exit("ns", "job", "main", 0, "Completed")
		n.rt.Exit("ns", "web", "main", 1, "Error")
		synctest.Sleep(10 * time.Minute)
		if got := n.running(); got["web"] != 1 || got["job"] != 0 {
			t.Errorf("running without a server: %v", got)
		}
		if lines := n.log.with("level="); len(lines) > 30 {
			t.Errorf("%d lines in ten minutes, the last is %s", len(lines), lines[len(lines)-1])
		}

		// The box restarts, and one of the pods is not on its disk.
		n.halt()
		n.open()
		at := slot{bucketPod, "ns/unknown"}
		if err := n.store.file.write([]change{{at: at}}); err != nil {
			t.Fatal(err)
		}
		if err := n.store.Close(); err != nil {
			t.Fatal(err)
		}
		for _, name := range []string{"web", "job"} {
			n.rt.KillSandbox("ns", name)
		}
		n.boot()
		synctest.Sleep(10 * time.Minute)
		if got := n.running(); got["web"] != 1 || got["job"] != 0 || got["unknown"] != 1 {
			t.Errorf("running after the restart: %v", got)
		}

		// The server is back; one pod was deleted in the meantime.
		if err := n.s.Tracker().Delete(podResource, "ns", "unknown"); err != nil {
			t.Fatal(err)
		}
		n.s.fail(nil)
		time.Sleep(2 * longestPing)
		<-n.store.ServerRecovered()
		n.m.ServerRecovered() // called by the kubelet in production
		synctest.Sleep(time.Minute)
		if got := n.running(); got["web"] != 1 || len(got) != 1 {
			t.Errorf("running with the server back: %v", got)
		}
		if s := n.status("job"); s.Phase != corev1.PodSucceeded {
			t.Errorf("the job's pod is %+v", s)
		}
		if s := n.status("web"); s.Phase != corev1.PodRunning || s.ContainerStatuses[0].RestartCount < 2 {
			t.Errorf("the web's pod is %+v", s)
		}
		n.halt()
	})
}

// TestTokensAreRenewedWhenTheServerRecovers checks that a pod does not have to wait for the next attempt
// if its token could not be renewed during an outage.
func TestTokensAreRenewedWhenTheServerRecovers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &node{box: newBox(t), s: newNeeds(), rt: fakert.New(fakert.Options{Images: []string{"busybox"}}), events: record.NewFakeRecorder(1000)}
		defer n.rt.Close()
		issued := 0
		n.s.PrependReactor("create", "serviceaccounts", func(a clienttesting.Action) (bool, runtime.Object, error) {
			n.s.mu.Lock()
			defer n.s.mu.Unlock()
			if n.s.why != nil {
				return true, nil, n.s.why
			}
			issued++
			resp := a.(clienttesting.CreateAction).GetObject().(*authenticationv1.TokenRequest).DeepCopy()
			resp.Status.Token = fmt.Sprint("token ", issued)
			return true, resp, nil
		})
		p := workload("web", corev1.RestartPolicyAlways)
		p.Spec.Volumes = []corev1.Volume{{Name: "v", Projected: &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{
			{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Path: "token", ExpirationSeconds: ptr.To[int64](600)}},
		}}}}
		p.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "v", MountPath: "/v"}}
		n.s.add(t, p)
		n.boot()
		defer func() { n.halt() }()
		token := func() string {
			data, err := os.ReadFile(filepath.Join(n.dir, "pods", string(p.UID), "volumes", "kubernetes.io~projected", "v", "token"))
			if err != nil {
				t.Fatal(err)
			}
			return string(data)
		}
		n.s.fail(errRefused)
		time.Sleep(time.Hour)
		if got := token(); got != "token 1" {
			t.Fatalf("during the outage: %s", got)
		}
		n.s.fail(nil)
		<-n.store.ServerRecovered()
		n.m.ServerRecovered()
		synctest.Wait()
		if got := token(); got != "token 2" {
			t.Errorf("after the outage: %s", got)
		}
	})
}
