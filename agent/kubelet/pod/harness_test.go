package pod

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
	"k8s.io/client-go/tools/cache"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
	"sigs.k8s.io/yaml"

	"skiff/agent/kubelet/cgroup"
	"skiff/agent/kubelet/container"
	"skiff/agent/kubelet/image"
	"skiff/agent/kubelet/objects"
	"skiff/agent/kubelet/volume"
	"skiff/agent/kubelet/volume/volumetest"
	"skiff/internal/kube/informers"
	fakert "skiff/runtime/cri/fake"
)

// world is a node with a fake runtime and a fake API server.
type world struct {
	t       *testing.T
	client  *fake.Clientset
	rt      *fakert.Runtime
	mounter *volumetest.Mounter
	dir     string
	events  *eventLog
	devices *fakeDevices
	claims  *fakeClaims
	uids    int
	// stopDelay is how long it takes to stop a sandbox, startDelay to start a container.
	stopDelay, startDelay time.Duration
	// pressure is why only critical pods are admitted, "" if all are.
	pressure string
	// refuseStatus makes the API server refuse statuses.
	refuseStatus bool
	// cgroups, if not nil, are files in dir. static turns on the static policies for CPUs and memory.
	cgroups *cgroup.Manager
	static  bool
	swap    container.SwapBehavior
	// reservedCPUs turns on the static policy for CPUs.
	reservedCPUs string
	unsaved      sync.Map

	m      *Manager
	cancel context.CancelFunc
	done   chan struct{}
}

// delayed takes some time to start a container and to stop a sandbox.
type delayed struct {
	*fakert.Runtime
	start, stop *time.Duration
	// unsaved has the IDs of the containers whose exits a power cut has taken.
	unsaved *sync.Map
}

func (r delayed) ContainerStatus(ctx context.Context, req *runtimeapi.ContainerStatusRequest) (*runtimeapi.ContainerStatusResponse, error) {
	resp, err := r.Runtime.ContainerStatus(ctx, req)
	if _, ok := r.unsaved.Load(req.ContainerId); ok && err == nil {
		resp.Status.ExitCode, resp.Status.Reason = 255, "Unknown"
	}
	return resp, err
}

func (r delayed) StartContainer(ctx context.Context, req *runtimeapi.StartContainerRequest) (*runtimeapi.StartContainerResponse, error) {
	time.Sleep(*r.start)
	return r.Runtime.StartContainer(ctx, req)
}

func (r delayed) StopPodSandbox(ctx context.Context, req *runtimeapi.StopPodSandboxRequest) (*runtimeapi.StopPodSandboxResponse, error) {
	time.Sleep(*r.stop)
	return r.Runtime.StopPodSandbox(ctx, req)
}

// eventLog records events as lines.
type eventLog struct {
	mu    sync.Mutex
	lines []string
}

func (e *eventLog) Event(obj runtime.Object, kind, reason, message string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	where := ""
	if ref, ok := obj.(*corev1.ObjectReference); ok {
		where = ref.Name
		if _, name, ok := strings.Cut(ref.FieldPath, "{"); ok {
			where += "/" + strings.TrimSuffix(name, "}")
		}
	}
	e.lines = append(e.lines, fmt.Sprintf("%s %s %s %s", kind, where, reason, message))
}

func (e *eventLog) Eventf(obj runtime.Object, kind, reason, format string, args ...any) {
	e.Event(obj, kind, reason, fmt.Sprintf(format, args...))
}

func (e *eventLog) AnnotatedEventf(obj runtime.Object, _ map[string]string, kind, reason, format string, args ...any) {
	e.Event(obj, kind, reason, fmt.Sprintf(format, args...))
}

func (e *eventLog) take() []string {
	e.mu.Lock()
	defer e.mu.Unlock()
	lines := e.lines
	e.lines = nil
	return lines
}

// fullDriver is the driver for NFS volumes. The node cannot have any.
type fullDriver struct{}

func (fullDriver) Name() string                           { return "full" }
func (fullDriver) Supports(s *volume.Source) bool         { return s.Inline != nil && s.Inline.NFS != nil }
func (fullDriver) ManagesGroup(*volume.Source) bool       { return false }
func (fullDriver) TearDown(context.Context, string) error { return nil }
func (fullDriver) SetUp(context.Context, *volume.Source) (container.Volume, error) {
	return container.Volume{}, fmt.Errorf("attach: %w", volume.ErrAtLimit)
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, client: fake.NewClientset(), rt: fakert.New(fakert.Options{Images: []string{"busybox"}, Registry: []string{"slow", "registry.local/app:v1"}, PullDelay: 3 * time.Second}),
		mounter: &volumetest.Mounter{}, dir: t.TempDir(), events: &eventLog{}, devices: &fakeDevices{used: map[types.UID]bool{}},
		claims: &fakeClaims{pods: map[types.UID]string{}}}
	w.client.PrependReactor("create", "serviceaccounts", func(action clienttesting.Action) (bool, runtime.Object, error) {
		create, ok := action.(clienttesting.CreateActionImpl)
		if !ok || create.GetSubresource() != "token" {
			return false, nil, nil
		}
		req := create.GetObject().(*authenticationv1.TokenRequest).DeepCopy()
		w.uids++
		req.Status.Token = fmt.Sprintf("token-%d", w.uids)
		return true, req, nil
	})
	w.client.PrependReactor("patch", "pods", func(clienttesting.Action) (bool, runtime.Object, error) {
		return w.refuseStatus, nil, apierrors.NewGenericServerResponse(http.StatusInsufficientStorage, "", corev1.Resource("pods"), "", "no space left", 0, true)
	})
	if err := os.WriteFile(filepath.Join(w.dir, "resolv.conf"), []byte("nameserver 192.0.2.1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(w.dir, "links"), 0o755); err != nil {
		t.Fatal(err)
	}
	w.start()
	return w
}

// start starts a kubelet. After halt, it continues with the existing containers.
func (w *world) start() {
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel, w.done = cancel, make(chan struct{})
	log := slog.New(slog.NewTextHandler(testWriter{w.t}, nil))
	source := objects.NewWatched(w.client, nil, log)
	node := &corev1.Node{Name: "n1", UID: "node-uid", Labels: map[string]string{"zone": "a"}, Status: corev1.NodeStatus{Allocatable: corev1.ResourceList{
		corev1.ResourceCPU: resource.MustParse("2"), corev1.ResourceMemory: resource.MustParse("1Gi"), corev1.ResourcePods: resource.MustParse("3"),
	}}}
	cnode := &container.Node{
		Name: "n1", IPs: func() []netip.Addr { return []netip.Addr{netip.MustParseAddr("192.0.2.7")} }, ClusterDNS: []netip.Addr{netip.MustParseAddr("10.43.0.10")}, ClusterDomain: "cluster.local",
		ResolvConf: filepath.Join(w.dir, "resolv.conf"), HostsFile: "/etc/hosts", LogDir: filepath.Join(w.dir, "logs"), LogLinkDir: filepath.Join(w.dir, "links"), PodsDir: filepath.Join(w.dir, "pods"),
		MemoryCapacity: 1 << 30, Allocatable: func() corev1.ResourceList { return node.Status.Allocatable }, EnforceCPULimits: true, Objects: source,
		Services: func(string) ([]*corev1.Service, error) { return nil, nil }, Warn: func(*corev1.Pod, string, string) {}, Log: log,
	}
	cnode.Cgroups, cnode.SwapBehavior, cnode.SwapCapacity = w.cgroups, w.swap, 1<<30
	w.m = NewManager(w.withPolicy(Config{
		Client: w.client, Runtime: delayed{w.rt, &w.startDelay, &w.stopDelay, &w.unsaved}, RuntimeName: "fake", Images: image.New(w.rt, w.events, image.Config{}), Node: cnode,
		Volumes:        volume.New(volume.Config{PodsDir: cnode.PodsDir, Objects: source, Tokens: volume.ClientTokens(w.client), Claims: volume.ClientClaims(w.client), Mounter: w.mounter, Drivers: []volume.Driver{fullDriver{}}, Node: cnode, Log: log}),
		RuntimeClasses: ClientRuntimeClasses(w.client), Objects: source, Devices: w.devices, Claims: w.claims, Events: w.events, GetNode: func() (*corev1.Node, error) { return node, nil }, Log: log,
		Pressure: func(pod *corev1.Pod) string {
			if container.IsCritical(pod) {
				return ""
			}
			return w.pressure
		},
		Cgroups: w.cgroups, StaticCPUPolicy: w.static, StaticMemoryPolicy: w.static,
		ReservedPorts: []corev1.ContainerPort{{HostPort: 10250, Protocol: corev1.ProtocolTCP}},
	}))
	factory := informers.New(w.client, informers.Options{})
	pods := factory.Pods().Informer()
	pods.AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(o any) { w.m.Update(o.(*corev1.Pod)) },
		UpdateFunc: func(_, o any) { w.m.Update(o.(*corev1.Pod)) },
		DeleteFunc: func(o any) {
			if tomb, ok := o.(cache.DeletedFinalStateUnknown); ok {
				o = tomb.Obj
			}
			w.m.Remove(o.(*corev1.Pod))
		},
	})
	factory.Start(ctx)
	factory.WaitForCacheSync(ctx)
	m := w.m
	go func() {
		defer close(w.done)
		m.Run(ctx)
		source.Close()
		factory.Shutdown()
	}()
	synctest.Wait()
	m.SourcesReady()
	synctest.Wait()
}

// halt stops the kubelet. Containers keep running.
func (w *world) halt() {
	w.cancel()
	<-w.done
}

func (w *world) create(data []byte) error {
	pod := &corev1.Pod{}
	if err := yaml.UnmarshalStrict(data, pod); err != nil {
		return err
	}
	w.uids++
	pod.UID = types.UID(fmt.Sprintf("uid-%d", w.uids))
	pod.Namespace = "default"
	pod.Generation = 1
	pod.Spec.NodeName = "n1"
	defaults(pod)
	_, err := w.client.CoreV1().Pods("default").Create(context.Background(), pod, metav1.CreateOptions{})
	return err
}

// defaults sets the API server's defaults that are relevant here.
func defaults(pod *corev1.Pod) {
	if pod.Spec.RestartPolicy == "" {
		pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	}
	if pod.Spec.TerminationGracePeriodSeconds == nil {
		grace := int64(30)
		pod.Spec.TerminationGracePeriodSeconds = &grace
	}
	pod.Spec.DNSPolicy = corev1.DNSClusterFirst
	pod.Status.Phase = corev1.PodPending
	for _, list := range [][]corev1.Container{pod.Spec.InitContainers, pod.Spec.Containers} {
		for i := range list {
			c := &list[i]
			if c.Image == "" {
				c.Image = "busybox"
			}
			if c.ImagePullPolicy == "" {
				c.ImagePullPolicy = corev1.PullIfNotPresent
			}
			c.TerminationMessagePath = "/dev/termination-log"
			if c.TerminationMessagePolicy == "" {
				c.TerminationMessagePolicy = corev1.TerminationMessageReadFile
			}
			for _, p := range []*corev1.Probe{c.LivenessProbe, c.ReadinessProbe, c.StartupProbe} {
				if p != nil {
					setDefault(&p.PeriodSeconds, 10)
					setDefault(&p.TimeoutSeconds, 1)
					setDefault(&p.SuccessThreshold, 1)
					setDefault(&p.FailureThreshold, 3)
				}
			}
		}
	}
}

func setDefault(field *int32, value int32) {
	if *field == 0 {
		*field = value
	}
}

type testWriter struct{ t *testing.T }

func (t testWriter) Write(p []byte) (int, error) {
	t.t.Log(string(bytes.TrimSpace(p)))
	return len(p), nil
}
