package unsupportedfeaturewarning

import (
	"context"
	"slices"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	nodev1 "k8s.io/api/node/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	corelisters "k8s.io/client-go/listers/core/v1"
	rbaclisters "k8s.io/client-go/listers/rbac/v1"

	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
	"skiff/server/auth/authz/bootstrap"
)

// installed returns the plugin in a cluster with the default roles and these objects.
func installed(t *testing.T, objects ...runtime.Object) *Plugin {
	t.Helper()
	roles, nodes, services := at.Indexer(t), at.Indexer(t), at.Indexer(t)
	add := func(obj runtime.Object) {
		index := services
		switch obj.(type) {
		case *rbacv1.ClusterRole:
			index = roles
		case *corev1.Node:
			index = nodes
		}
		if err := index.Add(obj); err != nil {
			t.Fatal(err)
		}
	}
	var classes []networkingv1.IngressClass
	for _, o := range objects {
		if class, ok := o.(*networkingv1.IngressClass); ok {
			classes = append(classes, *class)
			continue
		}
		add(o)
	}
	for _, r := range bootstrap.ClusterRoles() {
		add(&r)
	}
	return New(Deps{
		ClusterRoles: rbaclisters.NewClusterRoleLister(roles), Nodes: corelisters.NewNodeLister(nodes), Services: corelisters.NewServiceLister(services),
		IngressClasses: func(context.Context) ([]networkingv1.IngressClass, error) { return classes, nil },
	})
}

func role(verb, group, resource string, names ...string) *rbacv1.ClusterRole {
	return &rbacv1.ClusterRole{Name: "installed", Rules: []rbacv1.PolicyRule{
		{Verbs: []string{verb}, APIGroups: []string{group}, Resources: []string{resource}, ResourceNames: names},
	}}
}

// write returns the warnings for a write.
func write(t *testing.T, p *Plugin, resource string, obj, old runtime.Object) (texts []string) {
	t.Helper()
	op := admission.Create
	if old != nil {
		op = admission.Update
	}
	a := at.Write(op, resource, obj, old, at.Bob())
	a.Warn = func(text string) { texts = append(texts, text) }
	at.Check(t, resource, p.Validate(t.Context(), a), "")
	return texts
}

func balanced(class *string, nodePort int32) *corev1.Service {
	return &corev1.Service{Namespace: "shop", Name: "web", Spec: corev1.ServiceSpec{
		Type: corev1.ServiceTypeLoadBalancer, LoadBalancerClass: class, Ports: []corev1.ServicePort{{Port: 80, NodePort: nodePort}},
	}}
}

func ingress(class *string) *networkingv1.Ingress {
	return &networkingv1.Ingress{Spec: networkingv1.IngressSpec{IngressClassName: class}}
}

func request(signer string) *certificatesv1.CertificateSigningRequest {
	return &certificatesv1.CertificateSigningRequest{Spec: certificatesv1.CertificateSigningRequestSpec{SignerName: signer}}
}

// TestServiceLB checks that Skiff's own load balancer only counts for services without a class.
func TestServiceLB(t *testing.T) {
	served := balanced(nil, 0)
	served.Name, served.Status.LoadBalancer.Ingress = "other", []corev1.LoadBalancerIngress{{IP: "192.0.2.1"}}
	p := installed(t, served)
	p.ServiceLB = true
	if got := write(t, p, "services", balanced(nil, 0), nil); len(got) != 0 {
		t.Errorf("without a class: got the warnings %q", got)
	}
	if got := write(t, p, "services", balanced(new("example.com/lb"), 0), nil); len(got) != 1 {
		t.Errorf("with a class: got the warnings %q, want one", got)
	}
}

// TestComponents tests the features that an installed component can provide.
func TestComponents(t *testing.T) {
	withAddress := balanced(nil, 0)
	withAddress.Name, withAddress.Status.LoadBalancer.Ingress = "other", []corev1.LoadBalancerIngress{{IP: "192.0.2.1"}}
	class := func(name string) *networkingv1.IngressClass {
		return &networkingv1.IngressClass{Name: name}
	}
	node := &corev1.Node{Name: "a", Status: corev1.NodeStatus{RuntimeHandlers: []corev1.NodeRuntimeHandler{{Name: "runc"}}}}
	admin := role("*", "*", "*")
	const (
		noAddress = "spec.type: no load balancer controller is installed: the service gets no external address"
		noIngress = "no ingress controller is installed: the rules have no effect"
	)
	for _, tc := range []struct {
		name, resource string
		installed      []runtime.Object
		obj            runtime.Object
		want           string
	}{
		{"load balancer", "services", nil, balanced(nil, 0), noAddress},
		{"load balancer with node ports", "services", nil, balanced(nil, 30080), noAddress + ", but is available at its node ports"},
		{"load balancer with an administrator's role", "services", []runtime.Object{admin}, balanced(nil, 0), noAddress},
		{"load balancer class", "services", nil, balanced(new("example.com/lb"), 0), `spec.loadBalancerClass: no load balancer controller is installed for "example.com/lb": the service gets no external address`},
		{"load balancer with controller", "services", []runtime.Object{role("patch", "", "services/status")}, balanced(nil, 0), ""},
		{"load balancer next to one that works", "services", []runtime.Object{withAddress}, balanced(nil, 0), ""},
		{"node port", "services", nil, &corev1.Service{Spec: corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort}}, ""},

		{"ingress", "ingresses.networking.k8s.io", nil, ingress(nil), noIngress},
		{"ingress of a class", "ingresses.networking.k8s.io", nil, ingress(new("nginx")), noIngress},
		{"ingress with controller", "ingresses.networking.k8s.io", []runtime.Object{role("update", "networking.k8s.io", "ingresses/status")}, ingress(nil), ""},
		{"ingress with class", "ingresses.networking.k8s.io", []runtime.Object{class("nginx")}, ingress(new("nginx")), ""},
		{"ingress of another class", "ingresses.networking.k8s.io", []runtime.Object{class("nginx")}, ingress(new("traefik")), `spec.ingressClassName: there is no ingress class "traefik": the rules have no effect`},

		{"runtime", "runtimeclasses.node.k8s.io", []runtime.Object{node}, &nodev1.RuntimeClass{Handler: "kata"}, `handler: no node has the runtime "kata": pods with this class do not start`},
		{"installed runtime", "runtimeclasses.node.k8s.io", []runtime.Object{node}, &nodev1.RuntimeClass{Handler: "runc"}, ""},
		{"runtime without nodes", "runtimeclasses.node.k8s.io", nil, &nodev1.RuntimeClass{Handler: "kata"}, ""},

		{"signer", "certificatesigningrequests.certificates.k8s.io", nil, request("example.com/ca"), `spec.signerName: there is no signer "example.com/ca": the request stays pending`},
		{"installed signer", "certificatesigningrequests.certificates.k8s.io", []runtime.Object{role("sign", "certificates.k8s.io", "signers", "example.com/ca")}, request("example.com/ca"), ""},
		{"signer of a domain", "certificatesigningrequests.certificates.k8s.io", []runtime.Object{role("sign", "certificates.k8s.io", "signers", "example.com/*")}, request("example.com/ca"), ""},
		{"another signer", "certificatesigningrequests.certificates.k8s.io", []runtime.Object{role("sign", "certificates.k8s.io", "signers", "example.org/*")}, request("example.com/ca"), `spec.signerName: there is no signer "example.com/ca": the request stays pending`},
		{"built-in signer", "certificatesigningrequests.certificates.k8s.io", nil, request(certificatesv1.KubeAPIServerClientSignerName), ""},
		{"signer for pods", "podcertificaterequests.certificates.k8s.io", nil, &certificatesv1.PodCertificateRequest{Spec: certificatesv1.PodCertificateRequestSpec{SignerName: "example.com/ca"}}, `spec.signerName: there is no signer "example.com/ca": the request stays pending`},
	} {
		var want []string
		if tc.want != "" {
			want = []string{tc.want}
		}
		if got := write(t, installed(t, tc.installed...), tc.resource, tc.obj, nil); !slices.Equal(got, want) {
			t.Errorf("%s:\ngot  %q\nwant %q", tc.name, got, want)
		}
	}
}

// unsupported returns a pod spec with all fields that have no effect, and some that have.
func unsupported() corev1.PodSpec {
	disk := corev1.ResourceRequirements{Limits: corev1.ResourceList{corev1.ResourceEphemeralStorage: resource.MustParse("1Gi")}}
	size := resource.MustParse("1Gi")
	return corev1.PodSpec{
		ResourceClaims: []corev1.PodResourceClaim{{Name: "gpu"}},
		InitContainers: []corev1.Container{{Name: "a", Resources: disk}},
		Containers:     []corev1.Container{{Name: "b"}, {Name: "c", VolumeDevices: []corev1.VolumeDevice{{Name: "disk"}}}},
		Volumes: []corev1.Volume{
			{HostPath: &corev1.HostPathVolumeSource{}},
			{FC: &corev1.FCVolumeSource{}},
			{Projected: &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{
				{Secret: &corev1.SecretProjection{}}, {ClusterTrustBundle: &corev1.ClusterTrustBundleProjection{}},
			}}},
			{EmptyDir: &corev1.EmptyDirVolumeSource{SizeLimit: &size}},
			{EmptyDir: &corev1.EmptyDirVolumeSource{SizeLimit: &size, Medium: corev1.StorageMediumMemory}},
		},
	}
}

func TestPodSpecs(t *testing.T) {
	p := installed(t)
	template := corev1.PodTemplateSpec{Spec: unsupported()}
	want := []string{
		"volumes[1].fc: volumes of this type are not supported yet: the pod does not start",
	}
	for _, tc := range []struct {
		resource, path string
		obj            runtime.Object
	}{
		{"pods", "spec.", &corev1.Pod{Spec: unsupported()}},
		{"podtemplates", "template.spec.", &corev1.PodTemplate{Template: template}},
		{"replicationcontrollers", "spec.template.spec.", &corev1.ReplicationController{Spec: corev1.ReplicationControllerSpec{Template: &template}}},
		{"deployments.apps", "spec.template.spec.", &appsv1.Deployment{Spec: appsv1.DeploymentSpec{Template: template}}},
		{"daemonsets.apps", "spec.template.spec.", &appsv1.DaemonSet{Spec: appsv1.DaemonSetSpec{Template: template}}},
		{"replicasets.apps", "spec.template.spec.", &appsv1.ReplicaSet{Spec: appsv1.ReplicaSetSpec{Template: template}}},
		{"statefulsets.apps", "spec.template.spec.", &appsv1.StatefulSet{Spec: appsv1.StatefulSetSpec{Template: template}}},
		{"jobs.batch", "spec.template.spec.", &batchv1.Job{Spec: batchv1.JobSpec{Template: template}}},
		{"cronjobs.batch", "spec.jobTemplate.spec.template.spec.", &batchv1.CronJob{Spec: batchv1.CronJobSpec{JobTemplate: batchv1.JobTemplateSpec{Spec: batchv1.JobSpec{Template: template}}}}},
	} {
		got := write(t, p, tc.resource, tc.obj, nil)
		if len(got) != len(want) {
			t.Errorf("%s: got %q", tc.resource, got)
			continue
		}
		for i := range got {
			if got[i] != tc.path+want[i] {
				t.Errorf("%s: got %q, want %q", tc.resource, got[i], tc.path+want[i])
			}
		}
	}
}

func TestPersistentVolumes(t *testing.T) {
	p := installed(t)
	write := func(s corev1.PersistentVolumeSource) []string {
		return write(t, p, "persistentvolumes", &corev1.PersistentVolume{Spec: corev1.PersistentVolumeSpec{PersistentVolumeSource: s}}, nil)
	}
	want := []string{"spec.fc: volumes of this type are not supported yet: pods that use them do not start"}
	if got := write(corev1.PersistentVolumeSource{FC: &corev1.FCVolumeSource{}}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := write(corev1.PersistentVolumeSource{ISCSI: &corev1.ISCSIPersistentVolumeSource{}}); len(got) > 0 {
		t.Errorf("got %q for iscsi", got)
	}
}

// TestOnce checks that writing an object again, or a controller that creates many, causes no
// warnings.
func TestOnce(t *testing.T) {
	p := installed(t)
	before := &corev1.Pod{Spec: unsupported()}
	if got := write(t, p, "pods", before.DeepCopy(), before); len(got) != 0 {
		t.Errorf("same pod: %q", got)
	}
	after := before.DeepCopy()
	after.Spec.Volumes = append(after.Spec.Volumes, corev1.Volume{RBD: &corev1.RBDVolumeSource{}})
	if got := write(t, p, "pods", after, before); len(got) != 1 {
		t.Errorf("one more volume: %q", got)
	}
	before.OwnerReferences = []metav1.OwnerReference{{Kind: "ReplicaSet", Name: "web", Controller: new(true)}}
	if got := write(t, p, "pods", before, nil); len(got) != 0 {
		t.Errorf("a controller's pod: %q", got)
	}
	if got := write(t, p, "services", balanced(nil, 0), &corev1.Service{}); len(got) != 1 {
		t.Errorf("new type: %q", got)
	}
	if got := write(t, p, "services/status", balanced(nil, 0), &corev1.Service{}); len(got) != 0 {
		t.Errorf("status: %q", got)
	}
}
