package resourcequota_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"skiff/internal/kube/apiclient"
	at "skiff/server/admission/admissiontest"
	"skiff/server/admission/resourcequota"
)

func newQuota(spec string) string {
	return "create resourcequotas {metadata: {name: q}, spec: {" + spec + "}}"
}

func pod(name, resources, spec string) string {
	return fmt.Sprintf("create pods {metadata: {name: %s}, spec: {containers: [{name: c, image: i, resources: {%s}}], %s}}", name, resources, spec)
}

func service(name, spec string) string {
	return fmt.Sprintf("create services {metadata: {name: %s}, spec: {ports: [{name: a, port: 1}, {name: b, port: 2}], %s}}", name, spec)
}

func claim(name, size, spec string) string {
	return fmt.Sprintf("create persistentvolumeclaims {metadata: {name: %s}, spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: %s}}, %s}}", name, size, spec)
}

func devices(metadata, requests string) string {
	return fmt.Sprintf("create resourceclaims {metadata: {%s}, spec: {devices: {requests: [%s]}}}", metadata, requests)
}

func configMap(name string) string { return "create configmaps {metadata: {name: " + name + "}}" }

// step is a write, the end of its error, and the usage afterwards.
type step struct{ command, err, used string }

// TestWrites checks the usage that admission writes, and that the controller arrives at the same. In a
// usage "a, b", a is before the controller has released something.
func TestWrites(t *testing.T) {
	for name, c := range map[string]struct {
		quota string
		steps []step
	}{
		"compute": {"hard: {cpu: 1, limits.memory: 1Gi, pods: 5, count/pods: 5}", []step{
			{pod("a", "", ""), "failed quota: q: must specify cpu for: c; limits.memory for: c", "count/pods=0 cpu=0 limits.memory=0 pods=0"},
			{pod("a", "limits: {cpu: 600m, memory: 512Mi}", ""), "", "count/pods=1 cpu=600m limits.memory=512Mi pods=1"},
			{pod("b", "limits: {cpu: 600m, memory: 1Gi}", ""),
				`pods "b" is forbidden: exceeded quota: q, requested: cpu=600m,limits.memory=1Gi, used: cpu=600m,limits.memory=512Mi, limited: cpu=1,limits.memory=1Gi`, ""},
			{"patch pods/a/resize {spec: {containers: [{name: c, resources: {requests: {cpu: 2}, limits: {cpu: 2}}}]}}", "requested: cpu=1400m, used: cpu=600m, limited: cpu=1", ""},
			{"patch pods/a/resize {spec: {containers: [{name: c, resources: {requests: {cpu: 1}, limits: {cpu: 1}}}]}}", "", "count/pods=1 cpu=1 limits.memory=512Mi pods=1"},
			{"patch pods/a/status {status: {phase: Succeeded}}", "", "count/pods=1 cpu=1 limits.memory=512Mi pods=1, count/pods=1 cpu=0 limits.memory=0 pods=0"},
		}},
		"pod-level resources and overhead": {"hard: {requests.cpu: 2}", []step{
			{pod("a", "", "resources: {requests: {cpu: 1}}"), "", "requests.cpu=1"},
			{pod("b", "requests: {cpu: 100m}", "runtimeClassName: r, overhead: {cpu: 50m}"), "", "requests.cpu=1150m"},
		}},
		"pod-level resources during a resize": {"hard: {limits.memory: 300Mi}", []step{
			{pod("a", "", "resources: {limits: {memory: 200Mi}}"), "", "limits.memory=200Mi"},
			{"patch pods/a/status {status: {resources: {limits: {memory: 200Mi}}}}", "", ""},
			{"patch pods/a/resize {spec: {resources: {requests: {memory: 1Mi}, limits: {memory: 1Mi}}}}", "", "limits.memory=200Mi"},
		}},
		"a resize after an infeasible one": {"hard: {limits.memory: 300Mi}", []step{
			{pod("a", "limits: {memory: 64Mi}", ""), "", "limits.memory=64Mi"},
			{"patch pods/a/status {status: {containerStatuses: [{name: c, resources: {limits: {memory: 64Mi}}}], conditions: [{type: PodResizePending, status: 'True', reason: Infeasible, observedGeneration: 1}]}}", "", ""},
			{"patch pods/a/resize {spec: {containers: [{name: c, resources: {limits: {memory: 4Gi}}}]}}", "limited: limits.memory=300Mi", ""},
		}},
		"extended resources": {"hard: {requests.example.com/gpu: 2, limits.example.com/gpu: 1, hugepages-2Mi: 4Mi}", []step{
			{pod("a", "limits: {example.com/gpu: 2, hugepages-2Mi: 2Mi, memory: 1Mi}", ""), "", "hugepages-2Mi=2Mi requests.example.com/gpu=2"},
			{pod("b", "limits: {example.com/gpu: 1}", ""), "limited: requests.example.com/gpu=2", ""},
		}},
		"a deadline": {"hard: {pods: 1}, scopes: [Terminating]", []step{
			{pod("a", "", ""), "", "pods=0"},
			{pod("b", "", ""), "", "pods=0"},
			{"patch pods/a {spec: {activeDeadlineSeconds: 5}}", "", "pods=1"},
			{"patch pods/b {spec: {activeDeadlineSeconds: 5}}", "limited: pods=1", ""},
		}},
		"best effort": {"hard: {pods: 1}, scopes: [BestEffort]", []step{
			{pod("a", "requests: {cpu: 1}", ""), "", "pods=0"},
			{pod("b", "", ""), "", "pods=1"},
		}},
		"priority classes": {"hard: {pods: 5}, scopeSelector: {matchExpressions: [{scopeName: PriorityClass, operator: NotIn, values: [low]}]}", []step{
			{pod("a", "", "priorityClassName: low"), "", "pods=0"},
			{pod("b", "", "priorityClassName: high"), "", "pods=1"},
			{pod("c", "", ""), "", "pods=2"},
		}},
		"affinity": {"hard: {pods: 0}, scopes: [CrossNamespacePodAffinity]", []step{
			{pod("a", "", "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: k}]}}"), "", "pods=0"},
			{pod("b", "", "affinity: {podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: k, namespaces: [x]}]}}"), "limited: pods=0", ""},
		}},
		"services": {"hard: {services: 3, services.nodeports: 3, services.loadbalancers: 1}", []step{
			{service("a", "type: NodePort"), "", "services.loadbalancers=0 services.nodeports=2 services=1"},
			{service("b", "type: LoadBalancer"), "limited: services.nodeports=3", ""},
			{service("b", "type: LoadBalancer, allocateLoadBalancerNodePorts: false"), "", "services.loadbalancers=1 services.nodeports=2 services=2"},
			{"patch services/a {spec: {type: LoadBalancer}}", "limited: services.loadbalancers=1", ""},
			{"patch services/a {spec: {type: ClusterIP}}", "", "services.loadbalancers=1 services.nodeports=2 services=2, services.loadbalancers=1 services.nodeports=0 services=2"},
		}},
		"storage classes": {"hard: {requests.storage: 10Gi, gold.storageclass.storage.k8s.io/persistentvolumeclaims: 1}", []step{
			{claim("a", "1Gi", ""), "", "gold.storageclass.storage.k8s.io/persistentvolumeclaims=0 requests.storage=1Gi"},
			{claim("b", "2Gi", "storageClassName: gold"), "", "gold.storageclass.storage.k8s.io/persistentvolumeclaims=1 requests.storage=3Gi"},
			{claim("c", "1Gi", "storageClassName: gold"), "limited: gold.storageclass.storage.k8s.io/persistentvolumeclaims=1", ""},
			{"patch persistentvolumeclaims/a/status {status: {allocatedResources: {storage: 9Gi}}}", "", "gold.storageclass.storage.k8s.io/persistentvolumeclaims=1 requests.storage=11Gi"},
		}},
		"attributes classes": {"hard: {persistentvolumeclaims: 5}, scopeSelector: {matchExpressions: [{scopeName: VolumeAttributesClass, operator: In, values: [fast]}]}", []step{
			{claim("a", "1Gi", ""), "", "persistentvolumeclaims=0"},
			{claim("b", "1Gi", "volumeAttributesClassName: fast"), "", "persistentvolumeclaims=1"},
			{"patch persistentvolumeclaims/a/status {status: {currentVolumeAttributesClassName: fast}}", "", "persistentvolumeclaims=2"},
		}},
		"devices": {"hard: {gpu.deviceclass.resource.k8s.io/devices: 9, requests.example.com/gpu: 9}", []step{
			{"create deviceclasses {metadata: {name: gpu}, spec: {extendedResourceName: example.com/gpu}}", "", "gpu.deviceclass.resource.k8s.io/devices=0 requests.example.com/gpu=0"},
			{devices("name: a", "{name: a, exactly: {deviceClassName: gpu}}, {name: b, firstAvailable: [{name: a, deviceClassName: gpu, count: 2}, {name: b, deviceClassName: gpu, count: 3}]}"),
				"", "gpu.deviceclass.resource.k8s.io/devices=4 requests.example.com/gpu=4"},
			{devices("name: b", "{name: a, exactly: {deviceClassName: gpu, allocationMode: All}}"), "limited: gpu.deviceclass.resource.k8s.io/devices=9,requests.example.com/gpu=9", ""},
			{"delete deviceclasses/gpu", "", "gpu.deviceclass.resource.k8s.io/devices=4 requests.example.com/gpu=4, gpu.deviceclass.resource.k8s.io/devices=4 requests.example.com/gpu=0"},
		}},
		"counts": {"hard: {configmaps: 2, resourcequotas: 1, count/roles.rbac.authorization.k8s.io: 0, count/events: 0, count/nodes: 0, count/widgets.example.com: 0}", []step{
			{configMap("a"), "", "configmaps=1 count/roles.rbac.authorization.k8s.io=0 resourcequotas=1"},
			{configMap("a"), "already exists", ""},
			{"try configmaps {metadata: {name: b}}", "", ""},
			{"try roles {metadata: {name: b}}", "limited: count/roles.rbac.authorization.k8s.io=0", ""},
			{"create resourcequotas {metadata: {name: other}}", "limited: resourcequotas=1", ""},
			{"create events {metadata: {name: e}, involvedObject: {namespace: default}}", "", ""},
			{"delete configmaps/a", "", "configmaps=1 count/roles.rbac.authorization.k8s.io=0 resourcequotas=1, configmaps=0 count/roles.rbac.authorization.k8s.io=0 resourcequotas=1"},
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newLeader(t)
				s.must(newQuota(c.quota))
				s.play(c.steps)
			})
		})
	}
}

func (s *server) play(steps []step) {
	for _, step := range steps {
		if step.used == "" {
			step.used = s.used()
		}
		at.Check(s.t, step.command, s.do(s.t.Context(), step.command), step.err)
		want, later, releases := strings.Cut(step.used, ", ")
		if got := s.used(); got != want {
			s.t.Fatalf("%s: charged %s, want %s", step.command, got, want)
		}
		if releases {
			want = later
		}
		settle()
		if got := s.used(); got != want {
			s.t.Fatalf("%s: counted %s, want %s", step.command, got, want)
		}
	}
}

// TestClaimOfPod checks that a pod's extended resources are not charged again for its claim, and that
// a second claim cannot pretend to be that one.
func TestClaimOfPod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLeader(t)
		s.must(newQuota("hard: {requests.example.com/gpu: 9}"), pod("p", "limits: {example.com/gpu: 2}", ""),
			"create deviceclasses {metadata: {name: gpu}, spec: {extendedResourceName: example.com/gpu}}")
		p, err := s.client.CoreV1().Pods("default").Get(t.Context(), "p", metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		owned := fmt.Sprintf(`, annotations: {resource.kubernetes.io/extended-resource-claim: "true"}, ownerReferences: [{apiVersion: v1, kind: Pod, name: p, uid: %s, controller: true}]`, p.UID)
		const two = "{name: a, exactly: {deviceClassName: gpu, count: 2}}"
		// In the same second, so that the later claim sorts first.
		for _, name := range []string{"e", "d", "c", "b"} {
			if err := s.do(t.Context(), devices("name: "+name+owned, two)); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.do(t.Context(), devices("name: a"+owned, two)); !apierrors.IsForbidden(err) {
			t.Errorf("the tenth device: %v", err)
		}
		settle()
		if got := s.used(); got != "requests.example.com/gpu=8" {
			t.Errorf("counted %s", got)
		}
	})
}

// TestParallelWrites fills a quota through two servers, while the controller counts after deletions.
func TestParallelWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		leader := newLeader(t)
		servers := []*server{leader, newServer(t, leader.store)} // the second one's cache is empty
		leader.must(newQuota("hard: {configmaps: 40}"))
		var stored atomic.Int32
		var writers sync.WaitGroup
		for i := range 100 {
			writers.Go(func() {
				if err := servers[i%2].do(t.Context(), configMap(fmt.Sprint("c", i))); err == nil {
					stored.Add(1)
				} else if !apierrors.IsForbidden(err) {
					t.Error(err)
				}
				// A change of the spec makes the controller count at once.
				if err := leader.do(t.Context(), fmt.Sprintf("patch resourcequotas/q {spec: {hard: {secrets: %d}}}", i)); err != nil {
					t.Error(err)
				}
			})
		}
		writers.Wait()
		if used := leader.used(); stored.Load() != 40 || !strings.HasPrefix(used, "configmaps=40") {
			t.Errorf("%d objects are stored, the status has %s", stored.Load(), used)
		}
	})
}

func TestStarterIsExempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLeader(t)
		s.must(newQuota("hard: {configmaps: 0}"))
		exempt := *s
		exempt.client = kubernetes.NewForConfigOrDie(apiclient.InProcess(s.handler, starter))
		exempt.must(configMap("a"))
		settle()
		if got := s.used(); got != "configmaps=1" {
			t.Errorf("counted %s", got)
		}
	})
}

func TestUnknownStatus(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newLeader(t)
		s.must(newQuota("hard: {configmaps: 1}"), "patch resourcequotas/q/status {status: {used: null}}")
		at.Check(t, "before the count", s.do(t.Context(), configMap("a")), "status unknown for quota: q, resources: configmaps")
		settle()
		s.must(configMap("a"))
	})
}

func TestLimitedResources(t *testing.T) {
	limited, err := resourcequota.Parse([]byte(`{"apiVersion": "apiserver.config.k8s.io/v1", "kind": "ResourceQuotaConfiguration", "limitedResources": [
		{"resource": "persistentvolumeclaims", "matchContains": [".storageclass.storage.k8s.io/requests.storage"]},
		{"resource": "pods", "matchScopes": [{"scopeName": "PriorityClass", "operator": "In", "values": ["high"]}]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		s := newLeader(t, limited...)
		gold, high := claim("gold", "1Gi", "storageClassName: gold"), pod("high", "", "priorityClassName: high")
		s.must(claim("a", "1Gi", ""), pod("a", "", ""))
		at.Check(t, "claim", s.do(t.Context(), gold), "insufficient quota to consume: gold.storageclass.storage.k8s.io/requests.storage")
		at.Check(t, "pod", s.do(t.Context(), high), "insufficient quota to match these scopes: [{PriorityClass In [high]}]")
		s.must(newQuota("hard: {gold.storageclass.storage.k8s.io/requests.storage: 1Gi}"), gold,
			"create resourcequotas {metadata: {name: high}, spec: {hard: {pods: 1}, scopes: [PriorityClass]}}", high)
	})
}

func TestParseMistakes(t *testing.T) {
	for text, want := range map[string]string{
		`{"apiVersion": "v1", "kind": "Pod"}`: "got v1 Pod",
		`{"apiVersion": "resourcequota.admission.k8s.io/v1beta1", "kind": "Configuration", "limitedResources": [{}]}`: "limitedResources[0].resource: must not be empty",
	} {
		_, err := resourcequota.Parse([]byte(text))
		at.Check(t, text, err, want)
	}
}
