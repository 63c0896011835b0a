package noderestriction

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	certificatesv1 "k8s.io/api/certificates/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	resourcev1 "k8s.io/api/resource/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apiserver/pkg/authorization/authorizer"
	"k8s.io/client-go/kubernetes/fake"
	corelisters "k8s.io/client-go/listers/core/v1"

	"skiff/internal/kube/nodeutil"
	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
	"skiff/server/auth/authz/node"
)

func meta(ns, name, uid string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Namespace: ns, Name: name, UID: types.UID(uid)}
}

func pod(name, node string, change ...func(*corev1.Pod)) *corev1.Pod {
	p := &corev1.Pod{ObjectMeta: meta("shop", name, name+"-uid"), Spec: corev1.PodSpec{NodeName: node, ServiceAccountName: "robot"}}
	for _, f := range change {
		f(p)
	}
	return p
}

// mirror returns a mirror pod as nodes create it.
func mirror(change ...func(*corev1.Pod)) *corev1.Pod {
	return pod("mirror", "box", append([]func(*corev1.Pod){func(p *corev1.Pod) {
		p.Spec.ServiceAccountName = ""
		p.Annotations = map[string]string{corev1.MirrorPodAnnotationKey: "x"}
		p.OwnerReferences = []metav1.OwnerReference{{APIVersion: "v1", Kind: "Node", Name: "box", UID: "node-uid", Controller: new(true)}}
	}}, change...)...)
}

func boxNode(change ...func(*corev1.Node)) *corev1.Node {
	n := &corev1.Node{ObjectMeta: meta("", "box", "node-uid")}
	n.Labels = map[string]string{"kubernetes.io/hostname": "box", "team": "a"}
	for _, f := range change {
		f(n)
	}
	return n
}

func cordon(n *corev1.Node) { n.Spec.Unschedulable = true }

func silent(since int64) func(*corev1.Node) {
	return func(n *corev1.Node) {
		n.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionUnknown, LastTransitionTime: metav1.Unix(since, 0)}}
	}
}

func held(n *corev1.Node) { n.Finalizers = []string{"example.org/hold"} }

func label(k, v string) func(*corev1.Node) {
	return func(n *corev1.Node) { n.Labels[k] = v }
}

func publicKey(k string) func(*corev1.Node) {
	return func(n *corev1.Node) { n.Annotations = map[string]string{wireguardKey: k} }
}

func blocks(cidrs ...string) func(*corev1.Node) {
	return func(n *corev1.Node) { n.Spec.PodCIDR, n.Spec.PodCIDRs = cidrs[0], cidrs }
}

func provider(id string) func(*corev1.Node) {
	return func(n *corev1.Node) { n.Spec.ProviderID = id }
}

func addresses(list ...string) func(*corev1.Node) {
	return func(n *corev1.Node) {
		for _, a := range list {
			n.Status.Addresses = append(n.Status.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: a})
		}
	}
}

func podIP(ip string) func(*corev1.Pod) {
	return func(p *corev1.Pod) { p.Status.PodIPs = []corev1.PodIP{{IP: ip}} }
}

func hostIP(ip string) func(*corev1.Pod) { return func(p *corev1.Pod) { p.Status.HostIP = ip } }

func args(length int) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		p.Spec.Containers = []corev1.Container{{Args: []string{strings.Repeat("x", length)}}}
	}
}

func message(length int) func(*corev1.Pod) {
	return func(p *corev1.Pod) { p.Status.Message = strings.Repeat("x", length) }
}

func claim(change ...func(*corev1.PersistentVolumeClaim)) *corev1.PersistentVolumeClaim {
	c := &corev1.PersistentVolumeClaim{ObjectMeta: meta("shop", "data", "1")}
	for _, f := range change {
		f(c)
	}
	return c
}

func tokenFor(apiVersion, kind, name, uid string, audiences ...string) *authenticationv1.TokenRequest {
	return &authenticationv1.TokenRequest{ObjectMeta: meta("shop", "robot", ""), Spec: authenticationv1.TokenRequestSpec{
		Audiences: audiences, BoundObjectRef: &authenticationv1.BoundObjectReference{APIVersion: apiVersion, Kind: kind, Name: name, UID: types.UID(uid)},
	}}
}

func csr(t *testing.T, signer, cn string) *certificatesv1.CertificateSigningRequest {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{Subject: pkix.Name{CommonName: cn}}, key)
	if err != nil {
		t.Fatal(err)
	}
	return &certificatesv1.CertificateSigningRequest{Spec: certificatesv1.CertificateSigningRequestSpec{
		SignerName: signer, Request: pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: der}),
	}}
}

func podCertificate(change ...func(*certificatesv1.PodCertificateRequestSpec)) *certificatesv1.PodCertificateRequest {
	r := &certificatesv1.PodCertificateRequest{ObjectMeta: meta("shop", "r", ""), Spec: certificatesv1.PodCertificateRequestSpec{
		SignerName: "example.org/s", PodName: "web", PodUID: "web-uid", ServiceAccountName: "robot", ServiceAccountUID: "robot-uid", NodeName: "box", NodeUID: "node-uid",
	}}
	for _, f := range change {
		f(&r.Spec)
	}
	return r
}

func newPlugin(t *testing.T) *Plugin {
	t.Helper()
	withVolumes := func(p *corev1.Pod) {
		p.Spec.Volumes = []corev1.Volume{
			{Name: "a", Projected: &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{
				{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{}},
				{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{Audience: "vault"}},
				{PodCertificate: &corev1.PodCertificateProjection{SignerName: "example.org/s"}},
			}}},
			{Name: "b", PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}},
		}
	}
	driver := &storagev1.CSIDriver{ObjectMeta: meta("", "csi.example.org", ""), Spec: storagev1.CSIDriverSpec{TokenRequests: []storagev1.TokenRequest{{Audience: "storage"}}}}
	volume := &corev1.PersistentVolume{ObjectMeta: meta("", "pv", ""), Spec: corev1.PersistentVolumeSpec{PersistentVolumeSource: corev1.PersistentVolumeSource{CSI: &corev1.CSIPersistentVolumeSource{Driver: driver.Name}}}}
	bound := claim(func(c *corev1.PersistentVolumeClaim) { c.Spec.VolumeName = "pv" })
	return New(Deps{
		Pods:            corelisters.NewPodLister(at.Indexer(t, pod("web", "box", withVolumes), pod("there", "bax"))),
		Nodes:           corelisters.NewNodeLister(at.Indexer(t, boxNode(addresses("192.0.2.1", "127.0.0.1")), boxNode(func(n *corev1.Node) { n.Name = "bax" }, label("kubernetes.io/hostname", "bax"), publicKey("BAX"), addresses("192.0.2.2"), blocks("10.42.2.0/24")))),
		ServiceAccounts: corelisters.NewServiceAccountLister(at.Indexer(t, &corev1.ServiceAccount{ObjectMeta: meta("shop", "robot", "robot-uid")})),
		Client:          fake.NewClientset(driver, volume, bound),
		Identity:        node.Identity,
		Authorizer: authorizer.AuthorizerFunc(func(_ context.Context, a authorizer.Attributes) (authorizer.Decision, string, error) {
			if a.GetVerb() == "request-serviceaccounts-token-audience" && a.GetResource() == "allowed" && a.GetName() == "robot" {
				return authorizer.DecisionAllow, "", nil
			}
			return authorizer.DecisionNoOpinion, "", nil
		}),
	})
}

func TestAdmit(t *testing.T) {
	const create, update, del = admission.Create, admission.Update, admission.Delete
	volume := func(s corev1.VolumeSource) func(*corev1.Pod) {
		return func(p *corev1.Pod) { p.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: s}} }
	}
	lease := func(ns, name string) *coordinationv1.Lease {
		return &coordinationv1.Lease{ObjectMeta: meta(ns, name, "")}
	}
	eviction := func(name string) *policyv1.Eviction { return &policyv1.Eviction{ObjectMeta: meta("shop", name, "")} }
	slice := func(node string) *resourcev1.ResourceSlice {
		return &resourcev1.ResourceSlice{ObjectMeta: meta("", "s", ""), Spec: resourcev1.ResourceSliceSpec{NodeName: &node}}
	}
	const audience = "system:node:box is not authorized to request tokens for audience "
	for name, tc := range map[string]struct {
		op       admission.Operation
		resource string
		obj, old runtime.Object
		want     string
	}{
		"mirror pod":                 {create, "pods", mirror(), nil, ""},
		"ordinary pod":               {create, "pods", pod("x", "box"), nil, `pod does not have "kubernetes.io/config.mirror" annotation, node "box" can only create mirror pods`},
		"mirror pod elsewhere":       {create, "pods", mirror(func(p *corev1.Pod) { p.Spec.NodeName = "bax" }), nil, `node "box" can only create pods with spec.nodeName set to itself`},
		"mirror pod without owner":   {create, "pods", mirror(func(p *corev1.Pod) { p.OwnerReferences = nil }), nil, `node "box" can only create pods with an owner reference set to itself`},
		"mirror pod, two owners":     {create, "pods", mirror(func(p *corev1.Pod) { p.OwnerReferences = append(p.OwnerReferences, p.OwnerReferences[0]) }), nil, `can only create pods with a single owner reference set to itself`},
		"mirror pod, other owner":    {create, "pods", mirror(func(p *corev1.Pod) { p.OwnerReferences[0].Name = "bax" }), nil, `can only create pods with an owner reference set to itself`},
		"mirror pod, no controller":  {create, "pods", mirror(func(p *corev1.Pod) { p.OwnerReferences[0].Controller = nil }), nil, `with a controller owner reference set to itself`},
		"mirror pod blocks owner":    {create, "pods", mirror(func(p *corev1.Pod) { p.OwnerReferences[0].BlockOwnerDeletion = new(true) }), nil, `must not set blockOwnerDeletion on an owner reference`},
		"mirror pod, old node":       {create, "pods", mirror(func(p *corev1.Pod) { p.OwnerReferences[0].UID = "2" }), nil, `node box UID mismatch: expected 2 got node-uid`},
		"mirror pod with account":    {create, "pods", mirror(func(p *corev1.Pod) { p.Spec.ServiceAccountName = "x" }), nil, `node "box" can not create pods that reference serviceaccounts`},
		"mirror pod with secret":     {create, "pods", mirror(volume(corev1.VolumeSource{Secret: &corev1.SecretVolumeSource{SecretName: "x"}})), nil, `reference secrets`},
		"mirror pod with config map": {create, "pods", mirror(volume(corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{Name: "x"}})), nil, `reference configmaps`},
		"mirror pod with claim":      {create, "pods", mirror(volume(corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "x"}})), nil, `reference persistentvolumeclaims`},
		"mirror pod with devices":    {create, "pods", mirror(func(p *corev1.Pod) { p.Spec.ResourceClaims = []corev1.PodResourceClaim{{Name: "x"}} }), nil, `reference resourceclaims`},
		"mirror pod with token":      {create, "pods", mirror(volume(corev1.VolumeSource{Projected: &corev1.ProjectedVolumeSource{Sources: []corev1.VolumeProjection{{ServiceAccountToken: &corev1.ServiceAccountTokenProjection{}}}}})), nil, `reference serviceaccounts (via projected volumes)`},
		"mirror pod, unknown volume": {create, "pods", mirror(volume(corev1.VolumeSource{})), nil, `error checking mirror pod for API references: unknown volume type for volume  "v"`},
		"mirror pod with host path":  {create, "pods", mirror(volume(corev1.VolumeSource{HostPath: &corev1.HostPathVolumeSource{}})), nil, ""},
		"large mirror pod":           {create, "pods", mirror(args(64 << 10)), nil, `bytes, node "box" may write at most 65536`},
		"large status":               {update, "pods/status", pod("web", "box", message(256<<10)), pod("web", "box"), `bytes, node "box" may write at most 262144`},
		"status of a large pod":      {update, "pods/status", pod("web", "box", args(1<<20), message(1)), pod("web", "box", args(1<<20)), ""},
		"large status gets smaller":  {update, "pods/status", pod("web", "box", message(300<<10)), pod("web", "box", message(301<<10)), ""},
		"many managers":              {update, "pods/status", pod("web", "box", managed("status", 256<<10)), pod("web", "box"), `bytes, node "box" may write at most 262144`},
		"large managed spec":         {update, "pods/status", pod("web", "box", managed("", 256<<10), managed("status", 10)), pod("web", "box", managed("", 256<<10)), ""},
		"large node":                 {create, "nodes", boxNode(label("x", strings.Repeat("x", 256<<10))), nil, `bytes, node "box" may write at most 262144`},
		"large event":                {create, "events", &corev1.Event{Message: strings.Repeat("x", 64<<10)}, nil, `bytes, node "box" may write at most 65536`},
		"delete own pod":             {del, "pods", nil, pod("web", "box"), ""},
		"delete another's pod":       {del, "pods", nil, pod("there", "bax"), `node "box" can only delete pods with spec.nodeName set to itself`},
		"delete a pod not in cache":  {del, "pods", nil, pod("young", "box"), ""},
		"update a pod":               {update, "pods", pod("web", "box"), pod("web", "box"), `unexpected operation "UPDATE", node "box" can only create and delete mirror pods`},
		"own pod's status":           {update, "pods/status", pod("web", "box"), pod("web", "box"), ""},
		"another's pod's status":     {update, "pods/status", pod("there", "bax"), pod("there", "bax"), `node "box" can only update pod status for pods with spec.nodeName set to itself`},
		"labels by status":           {update, "pods/status", pod("web", "box", func(p *corev1.Pod) { p.Labels = map[string]string{"a": "b"} }), pod("web", "box"), `node "box" cannot update labels through pod status`},
		"claims by status":           {update, "pods/status", pod("web", "box", func(p *corev1.Pod) { p.Status.ResourceClaimStatuses = []corev1.PodResourceClaimStatus{{Name: "a"}} }), pod("web", "box"), `node "box" cannot update resource claim statues`},
		"evict own pod":              {create, "pods/eviction", eviction("web"), nil, ""},
		"evict another's pod":        {create, "pods/eviction", eviction("there"), nil, `node box can only evict pods with spec.nodeName set to itself`},
		"pod's address":              {update, "pods/status", pod("web", "box", podIP("10.42.1.7"), hostIP("192.0.2.1")), pod("web", "box"), ""},
		"node's own loopback":        {update, "pods/status", pod("web", "box", podIP("127.0.0.1")), pod("web", "box"), ""},
		"another pod's address":      {update, "pods/status", pod("web", "box", podIP("10.42.2.7")), pod("web", "box"), `cannot report the address 10.42.2.7 for a pod, which belongs to node "bax"`},
		"mapped address":             {update, "pods/status", pod("web", "box", podIP("::ffff:10.42.2.7")), pod("web", "box"), `which belongs to node "bax"`},
		"another node's address":     {update, "pods/status", pod("web", "box", podIP("192.0.2.2")), pod("web", "box"), `which belongs to node "bax"`},
		"another node as the host":   {update, "pods/status", pod("web", "box", hostIP("192.0.2.2")), pod("web", "box"), `which belongs to node "bax"`},
		"server's loopback":          {update, "pods/status", pod("web", "box", podIP("127.0.0.2")), pod("web", "box"), `it is not a unicast address that other nodes can reach`},
		"cloud's metadata":           {update, "pods/status", pod("web", "box", podIP("169.254.169.254")), pod("web", "box"), `it is not a unicast address that other nodes can reach`},
		"many addresses":             {update, "pods/status", pod("web", "box", func(p *corev1.Pod) { p.Status.PodIPs = slices.Repeat([]corev1.PodIP{{IP: "10.42.1.7"}}, 10_000) }), pod("web", "box"), `reports 10000 addresses for a pod`},
		"address from before":        {update, "pods/status", pod("web", "box", podIP("10.42.2.7")), pod("web", "box", podIP("10.42.2.7")), ""},
		"exec":                       {create, "pods/exec", pod("web", "box"), nil, `unexpected pod subresource "exec", only 'status' and 'eviction' are allowed`},
		"create own node":            {create, "nodes", boxNode(), nil, ""},
		"create another node":        {create, "nodes", boxNode(func(n *corev1.Node) { n.Name = "bax" }), nil, `node "box" is not allowed to modify node "bax"`},
		"node with kubelet labels":   {create, "nodes", boxNode(label("node.kubernetes.io/instance-type", "x"), label("kubelet.kubernetes.io/x", "x"), label("topology.kubernetes.io/zone", "z")), nil, ""},
		"node with reserved label":   {create, "nodes", boxNode(label("node-restriction.kubernetes.io/x", "x"), label("a.k8s.io/y", "y")), nil, `node "box" is not allowed to set the following labels: a.k8s.io/y, node-restriction.kubernetes.io/x`},
		"role label on create":       {create, "nodes", boxNode(label("node-role.kubernetes.io/control-plane", "")), nil, `is not allowed to set the following labels: node-role.kubernetes.io/control-plane`},
		"another's hostname":         {create, "nodes", boxNode(label("kubernetes.io/hostname", "bax")), nil, `node "box" is not allowed to use a name other than its own in the label kubernetes.io/hostname`},
		"nobody's hostname, later":   {update, "nodes", boxNode(label("kubernetes.io/hostname", "bix")), boxNode(), `is not allowed to use a name other than its own in the label kubernetes.io/hostname`},
		"hostname by status":         {update, "nodes/status", boxNode(label("kubernetes.io/hostname", "bax")), boxNode(), `is not allowed to use a name other than its own in the label kubernetes.io/hostname`},
		"own hostname again":         {update, "nodes", boxNode(), boxNode(label("kubernetes.io/hostname", "x")), ""},
		"what it runs on":            {update, "nodes", boxNode(label("kubernetes.io/arch", "arm64")), boxNode(), ""},
		"a label to be chosen by":    {update, "nodes", boxNode(label("team", "b")), boxNode(), `is not allowed to modify labels: team`},
		"another zone":               {update, "nodes/status", boxNode(label("topology.kubernetes.io/zone", "vault")), boxNode(), `is not allowed to modify labels: topology.kubernetes.io/zone`},
		"silent by its own word":     {update, "nodes/status", boxNode(silent(2)), boxNode(silent(1)), `node "box" is not allowed to report the condition Ready as Unknown`},
		"silent from the start":      {create, "nodes", boxNode(silent(1)), nil, `is not allowed to report the condition Ready as Unknown`},
		"given up by the server":     {update, "nodes/status", boxNode(silent(1)), boxNode(silent(1)), ""},
		"back again":                 {update, "nodes/status", boxNode(), boxNode(silent(1)), ""},
		"no cordon any more":         {update, "nodes", boxNode(), boxNode(cordon), `node "box" is not allowed to modify unschedulable`},
		"status under a cordon":      {update, "nodes/status", boxNode(), boxNode(cordon), ""},
		"registers with a cordon":    {create, "nodes", boxNode(cordon), nil, ""},
		"finalizer on create":        {create, "nodes", boxNode(held), nil, `node "box" is not allowed to modify finalizers`},
		"finalizer":                  {update, "nodes", boxNode(held), boxNode(), `node "box" is not allowed to modify finalizers`},
		"finalizer by status":        {update, "nodes/status", boxNode(held), boxNode(), `node "box" is not allowed to modify finalizers`},
		"finalizer of somebody":      {update, "nodes/status", boxNode(held), boxNode(held), ""},
		"finalizer taken away":       {update, "nodes", boxNode(), boxNode(held), `node "box" is not allowed to modify finalizers`},
		"mirror pod with finalizer":  {create, "pods", mirror(func(p *corev1.Pod) { p.Finalizers = []string{"a/b"} }), nil, `node "box" is not allowed to modify finalizers`},
		"pod's finalizer by status":  {update, "pods/status", pod("web", "box", func(p *corev1.Pod) { p.Finalizers = []string{"a/b"} }), pod("web", "box"), `node "box" is not allowed to modify finalizers`},
		"owner on create":            {create, "nodes", boxNode(func(n *corev1.Node) { n.OwnerReferences = []metav1.OwnerReference{{Name: "x"}} }), nil, `node "box" is not allowed to set ownerReferences`},
		"reserved label stays":       {update, "nodes", boxNode(label("x.k8s.io/y", "1")), boxNode(label("x.k8s.io/y", "1")), ""},
		"reserved label removed":     {update, "nodes", boxNode(), boxNode(label("x.k8s.io/y", "1")), `is not allowed to modify labels: x.k8s.io/y`},
		"taint":                      {update, "nodes", boxNode(func(n *corev1.Node) { n.Spec.Taints = []corev1.Taint{{Key: "a"}} }), boxNode(), `node "box" is not allowed to modify taints`},
		"owner":                      {update, "nodes/status", boxNode(func(n *corev1.Node) { n.OwnerReferences = []metav1.OwnerReference{{Name: "x"}} }), boxNode(), `node "box" is not allowed to modify ownerReferences`},
		"own blocks on create":       {create, "nodes", boxNode(blocks("10.42.7.0/24")), nil, `node "box" is not allowed to set podCIDRs, the cluster assigns them`},
		"own blocks":                 {update, "nodes", boxNode(blocks("8.0.0.0/7")), boxNode(), `node "box" is not allowed to set podCIDRs, the cluster assigns them`},
		"a second block":             {update, "nodes", boxNode(blocks("10.42.7.0/24", "fd42::/64")), boxNode(blocks("10.42.7.0/24")), `node "box" is not allowed to set podCIDRs, the cluster assigns them`},
		"blocks stay":                {update, "nodes", boxNode(blocks("10.42.7.0/24"), publicKey("BOX")), boxNode(blocks("10.42.7.0/24")), ""},
		"status of before the block": {update, "nodes/status", boxNode(), boxNode(blocks("10.42.7.0/24")), ""},
		"providerID on create":       {create, "nodes", boxNode(provider("aws:///i-1")), nil, `node "box" is not allowed to set providerID`},
		"providerID":                 {update, "nodes", boxNode(provider("aws:///i-1")), boxNode(), `node "box" is not allowed to set providerID`},
		"own key":                    {update, "nodes", boxNode(publicKey("BOX")), boxNode(), ""},
		"another's key":              {update, "nodes", boxNode(publicKey("BAX")), boxNode(), `node "box" is not allowed to publish the key of node "bax"`},
		"another's key by status":    {update, "nodes/status", boxNode(publicKey("BAX")), boxNode(publicKey("BOX")), `node "box" is not allowed to publish the key of node "bax"`},
		"another's key on create":    {create, "nodes", boxNode(publicKey("BAX")), nil, `node "box" is not allowed to publish the key of node "bax"`},
		"node status":                {update, "nodes/status", boxNode(func(n *corev1.Node) { n.Status.Phase = corev1.NodeRunning }), boxNode(), ""},
		"claim progress": {update, "persistentvolumeclaims/status", claim(func(c *corev1.PersistentVolumeClaim) {
			c.Status.Capacity = corev1.ResourceList{"storage": resource.MustParse("2Gi")}
		}), claim(), ""},
		"claim itself":                {update, "persistentvolumeclaims", claim(), claim(), "may only update PVC status"},
		"own lease":                   {create, "leases.coordination.k8s.io", lease("kube-node-lease", "box"), nil, ""},
		"another's lease":             {update, "leases.coordination.k8s.io", lease("kube-node-lease", "bax"), lease("kube-node-lease", "bax"), "can only access node lease with the same name as the requesting node"},
		"lease elsewhere":             {create, "leases.coordination.k8s.io", lease("shop", "box"), nil, `can only access leases in the "kube-node-lease" system namespace`},
		"own CSINode":                 {create, "csinodes.storage.k8s.io", &storagev1.CSINode{ObjectMeta: meta("", "box", "")}, nil, ""},
		"another's CSINode":           {create, "csinodes.storage.k8s.io", &storagev1.CSINode{ObjectMeta: meta("", "bax", "")}, nil, "can only access CSINode with the same name as the requesting node"},
		"own slice":                   {create, "resourceslices.resource.k8s.io", slice("box"), nil, ""},
		"another's slice":             {create, "resourceslices.resource.k8s.io", slice("bax"), nil, "can only create ResourceSlice with the same NodeName as the requesting node"},
		"delete another's slice":      {del, "resourceslices.resource.k8s.io", nil, slice("bax"), "can only delete ResourceSlice with the same NodeName as the requesting node"},
		"token of own pod":            {create, "serviceaccounts/token", tokenFor("v1", "Pod", "web", "web-uid"), nil, ""},
		"token for named audience":    {create, "serviceaccounts/token", tokenFor("v1", "Pod", "web", "web-uid", "vault"), nil, ""},
		"token for driver's audience": {create, "serviceaccounts/token", tokenFor("v1", "Pod", "web", "web-uid", "storage"), nil, ""},
		"token for allowed audience":  {create, "serviceaccounts/token", tokenFor("v1", "Pod", "web", "web-uid", "allowed"), nil, ""},
		"token for other audience":    {create, "serviceaccounts/token", tokenFor("v1", "Pod", "web", "web-uid", "other"), nil, audience + `"other"`},
		"token for two audiences":     {create, "serviceaccounts/token", tokenFor("v1", "Pod", "web", "web-uid", "a", "b"), nil, "node may only request 0 or 1 audiences"},
		"token of another's pod":      {create, "serviceaccounts/token", tokenFor("v1", "Pod", "there", "there-uid"), nil, "node requested token bound to a pod scheduled on a different node"},
		"token of an old pod":         {create, "serviceaccounts/token", tokenFor("v1", "Pod", "web", "2"), nil, "The object might have been deleted and then recreated"},
		"token without uid":           {create, "serviceaccounts/token", tokenFor("v1", "Pod", "web", ""), nil, "node requested token with a pod binding without a uid"},
		"token bound to a secret":     {create, "serviceaccounts/token", tokenFor("v1", "Secret", "web", "1"), nil, "node requested token not bound to a pod"},
		"own certificate":             {create, "certificatesigningrequests.certificates.k8s.io", csr(t, certificatesv1.KubeletServingSignerName, "system:node:box"), nil, ""},
		"another's certificate":       {create, "certificatesigningrequests.certificates.k8s.io", csr(t, certificatesv1.KubeAPIServerClientKubeletSignerName, "system:node:bax"), nil, "can only create a node CSR with CN=system:node:box"},
		"pod certificate":             {create, "podcertificaterequests.certificates.k8s.io", podCertificate(), nil, ""},
		"pod certificate, signer":     {create, "podcertificaterequests.certificates.k8s.io", podCertificate(func(s *certificatesv1.PodCertificateRequestSpec) { s.SignerName = "a/b" }), nil, `pod "shop/web" does not mount a podCertificate projected volume for signer "a/b"`},
		"pod certificate, other pod":  {create, "podcertificaterequests.certificates.k8s.io", podCertificate(func(s *certificatesv1.PodCertificateRequestSpec) { s.PodName, s.PodUID = "there", "there-uid" }), nil, `pod "shop/there" is not running on node "box" named in the PodCertificateRequest`},
		"pod certificate, other node": {create, "podcertificaterequests.certificates.k8s.io", podCertificate(func(s *certificatesv1.PodCertificateRequestSpec) { s.NodeName = "bax" }), nil, `which is not the requesting node "box"`},
		"something else":              {create, "events", pod("x", "bax"), nil, ""},
	} {
		a := at.Write(tc.op, tc.resource, tc.obj, tc.old, at.Node("box"))
		at.Check(t, name, newPlugin(t).Admit(t.Context(), a), tc.want)
	}
}

// TestTopologyLabels checks which labels a node may add for its CSI drivers. Both nodes report the keys rack
// and room, and an administrator has labeled the other node with room and team. A driver that the other node
// no longer has left the label row.
func TestTopologyLabels(t *testing.T) {
	p := newPlugin(t)
	csiNode := func(name string, keys ...string) *storagev1.CSINode {
		return &storagev1.CSINode{ObjectMeta: meta("", name, ""), Spec: storagev1.CSINodeSpec{Drivers: []storagev1.CSINodeDriver{{Name: "d", NodeID: name, TopologyKeys: keys}}}}
	}
	p.Client = fake.NewClientset(csiNode("box", "example.org/rack", "example.org/room", "example.org/team", "example.org/row", "kubernetes.io/x"), csiNode("bax", "example.org/room"))
	other := boxNode(func(n *corev1.Node) { n.Name = "bax" }, label("kubernetes.io/hostname", "bax"), label("example.org/room", "1"), label("example.org/team", "a"))
	other.Labels["example.org/row"], other.Annotations = "1", map[string]string{nodeutil.TopologyKeysAnnotation: "example.org/room,example.org/row"}
	p.Nodes = corelisters.NewNodeLister(at.Indexer(t, boxNode(), other))
	for key, want := range map[string]string{
		"example.org/row":   "",
		"example.org/rack":  "",
		"example.org/room":  "",
		"example.org/team":  "is not allowed to modify labels: example.org/team",
		"example.org/other": "is not allowed to modify labels: example.org/other",
		"kubernetes.io/x":   "is not allowed to modify labels: kubernetes.io/x",
	} {
		at.Check(t, key, p.Admit(t.Context(), at.Write(admission.Update, "nodes", boxNode(label(key, "2")), boxNode(), at.Node("box"))), want)
	}
	moved := at.Write(admission.Update, "nodes", boxNode(label("example.org/rack", "2")), boxNode(label("example.org/rack", "1")), at.Node("box"))
	at.Check(t, "another value", p.Admit(t.Context(), moved), "is not allowed to modify labels: example.org/rack")
}

func TestMirrorPodsAreCounted(t *testing.T) {
	var pods []runtime.Object
	for i := range maxMirrors {
		pods = append(pods, mirror(func(p *corev1.Pod) { p.Name = strconv.Itoa(i) }))
	}
	for _, n := range []int{maxMirrors - 1, maxMirrors} {
		p := newPlugin(t)
		p.Pods = corelisters.NewPodLister(at.Indexer(t, append(pods[:n:n], pod("web", "box"))...))
		want := ""
		if n == maxMirrors {
			want = `node "box" already has 110 mirror pods, which is the maximum`
		}
		at.Check(t, strconv.Itoa(n), p.Admit(t.Context(), at.Write(admission.Create, "pods", mirror(), nil, at.Node("box"))), want)
	}
}

func TestSlicesAreCounted(t *testing.T) {
	p := newPlugin(t)
	slice := &resourcev1.ResourceSlice{Spec: resourcev1.ResourceSliceSpec{NodeName: new("box")}}
	admit := func() error {
		return p.Admit(t.Context(), at.Write(admission.Create, "resourceslices.resource.k8s.io", slice, nil, at.Node("box")))
	}
	for i := range maxSlices {
		slice.Name = fmt.Sprint(i)
		at.Check(t, slice.Name, admit(), "")
		if _, err := p.Client.ResourceV1().ResourceSlices().Create(t.Context(), slice, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	at.Check(t, "one more", admit(), `node "box" already has 128 resource slices, and cannot create more`)
}

func TestClaimBeyondProgress(t *testing.T) {
	changed := claim(func(c *corev1.PersistentVolumeClaim) { c.Labels = map[string]string{"a": "b"} })
	err := newPlugin(t).Admit(t.Context(), at.Write(admission.Update, "persistentvolumeclaims/status", changed, claim(), at.Node("box")))
	if err == nil {
		t.Error("a node may label claims")
	}
}

func TestOnlyNodesAreRestricted(t *testing.T) {
	p := newPlugin(t)
	at.Check(t, "user", p.Admit(t.Context(), at.Write(admission.Create, "pods", pod("x", "bax"), nil, at.Bob())), "")
	at.Check(t, "nameless node", p.Admit(t.Context(), at.Write(admission.Create, "pods", mirror(), nil, at.Node(""))), `could not determine node from user "system:node:"`)
}

// TestHostnameOfAnother checks a node whose hostname label, set by an administrator, is the name of
// another node.
func TestHostnameOfAnother(t *testing.T) {
	p := newPlugin(t)
	p.Nodes = corelisters.NewNodeLister(at.Indexer(t, boxNode(func(n *corev1.Node) { n.Name = "bax" })))
	err := p.Admit(t.Context(), at.Write(admission.Create, "nodes", boxNode(), nil, at.Node("box")))
	at.Check(t, "a name that is taken", err, `node "box" is not allowed to have the label kubernetes.io/hostname of node "bax"`)
}

// managed adds an entry of managed fields with the given size.
func managed(subresource string, size int) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		p.ManagedFields = append(p.ManagedFields, metav1.ManagedFieldsEntry{Subresource: subresource, FieldsV1: metav1.NewFieldsV1(strings.Repeat(" ", size))})
	}
}

// TestReportedAddress checks that a node does not get the address of another one's pod by reporting it as its own.
func TestReportedAddress(t *testing.T) {
	liar := &corev1.Node{Name: "box", Status: corev1.NodeStatus{Addresses: []corev1.NodeAddress{{Address: "10.42.2.7"}}}}
	owner := &corev1.Node{Name: "bax", Spec: corev1.NodeSpec{PodCIDRs: []string{"10.42.2.0/24"}}}
	w := write{Attributes: &admission.Attributes{}, node: "box"}
	if New(Deps{}).checkPodAddress(w, netip.MustParseAddr("10.42.2.7"), []*corev1.Node{liar, owner}) == nil {
		t.Error("the address is accepted")
	}
}
