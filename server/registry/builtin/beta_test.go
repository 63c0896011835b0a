package builtin

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/pem"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/apiserver/pkg/authentication/user"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes/scheme"
	"k8s.io/client-go/rest"
	"sigs.k8s.io/yaml"

	"skiff/internal/kube/apiclient"
	"skiff/server/api"
	"skiff/server/registry"
	"skiff/store/storetest"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// TestAllKinds compares the table with the stable and beta kinds in k8s.io/api that v1.37 has not removed.
func TestAllKinds(t *testing.T) {
	served := map[schema.GroupVersionKind]bool{}
	for _, r := range append(Complete(), Beta()...) {
		for _, v := range r.Versions {
			served[schema.GroupVersionKind{Group: r.Group, Version: v.Name, Kind: r.Kind}] = true
		}
	}
	var missing []string
	for kind, goType := range scheme.Scheme.AllKnownTypes() {
		obj := reflect.New(goType).Interface()
		if old, ok := obj.(interface{ APILifecycleRemoved() (major, minor int) }); ok {
			if _, minor := old.APILifecycleRemoved(); minor <= 37 {
				continue
			}
		}
		_, isObject := obj.(metav1.Object)
		if isObject && !served[kind] && !strings.Contains(kind.Version, "alpha") && scheme.Scheme.Recognizes(kind.GroupVersion().WithKind(kind.Kind+"List")) {
			missing = append(missing, kind.GroupVersion().String()+" "+kind.Kind)
		}
	}
	slices.Sort(missing)
	// Upstream only serves these with the feature gate GenericWorkload, which is off by default.
	if want := []string{"scheduling.k8s.io/v1beta1 PodGroup", "scheduling.k8s.io/v1beta1 Workload"}; !slices.Equal(missing, want) {
		t.Errorf("not served: %q, want %q", missing, want)
	}
}

// betaSpecs returns a valid spec by kind, or by version and kind.
func betaSpecs() map[string]string {
	public, key, _ := ed25519.GenerateKey(nil) // it cannot fail
	template := &x509.Certificate{IsCA: true, BasicConstraintsValid: true}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: must(x509.CreateCertificate(rand.Reader, template, template, public, key))})
	proof := base64.StdEncoding.EncodeToString(must(x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, key)))
	const slice = `{driver: example.com, nodeName: box, pool: {name: a, generation: 1, resourceSliceCount: 1}, devices: [{name: a, %s}]}`
	const claim, claim1 = `{devices: {requests: [{name: a, exactly: {deviceClassName: c}}]}}`, `{devices: {requests: [{name: a, deviceClassName: c}]}}`
	return map[string]string{
		"MutatingAdmissionPolicy": `{reinvocationPolicy: Never, mutations: [{patchType: JSONPatch, jsonPatch: {expression: "[JSONPatch{op: 'remove', path: '/spec/priority'}]"}}],
			matchConstraints: {resourceRules: [{apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE]}]}}`,
		"MutatingAdmissionPolicyBinding": `{policyName: a}`,
		"ClusterTrustBundle":             fmt.Sprintf(`{trustBundle: %q}`, ca),
		"PodCertificateRequest": `{signerName: example.com/a, podName: a, podUID: a, serviceAccountName: a, serviceAccountUID: a, nodeName: a, nodeUID: a,
			stubPKCS10Request: ` + proof + `}`,
		"LeaseCandidate":                `{leaseName: a, binaryVersion: 1.37.0, emulationVersion: 1.37.0, strategy: OldestEmulationVersion}`,
		"DeviceClass":                   `{selectors: [{cel: {expression: "true"}}]}`,
		"DeviceTaintRule":               `{taint: {key: a, effect: NoSchedule}}`,
		"ResourceClaim":                 claim,
		"v1beta1 ResourceClaim":         claim1,
		"ResourceClaimTemplate":         `{spec: ` + claim + `}`,
		"v1beta1 ResourceClaimTemplate": `{spec: ` + claim1 + `}`,
		"ResourceSlice":                 fmt.Sprintf(slice, `attributes: {size: {int: 1}}`),
		"v1beta1 ResourceSlice":         fmt.Sprintf(slice, `basic: {attributes: {size: {int: 1}}}`),
		"StorageVersionMigration":       `{resource: {group: "", resource: secrets}}`,
	}
}

// TestBetaRequests sends each kind of request to each beta version.
func TestBetaRequests(t *testing.T) {
	specs := betaSpecs()
	for _, r := range Beta() {
		for _, v := range r.Versions {
			t.Run(v.Name+" "+r.Kind, func(t *testing.T) {
				srv := must(api.New(api.Config{
					Store: storetest.NewMemory(t), Resources: Resources(Deps{RuntimeConfig: betaResources()}), Logger: slog.New(slog.DiscardHandler),
				}))
				t.Cleanup(srv.Shutdown)
				config := apiclient.InProcess(srv, &user.DefaultInfo{Name: "admin", Groups: []string{user.SystemPrivilegedGroup}})
				config.WarningHandler = rest.NoWarnings{}
				spec, ok := specs[v.Name+" "+r.Kind]
				if !ok {
					spec = specs[r.Kind]
				}
				useVersion(t, dynamic.NewForConfigOrDie(config), r, v.Name, spec)
			})
		}
	}
}

func useVersion(t *testing.T, client dynamic.Interface, r *registry.Resource, version, spec string) {
	ctx, gv, namespace := t.Context(), schema.GroupVersion{Group: r.Group, Version: version}, map[bool]string{true: "default"}[r.Namespaced]
	objects, sent := client.Resource(gv.WithResource(r.Plural)).Namespace(namespace), &unstructured.Unstructured{}
	if err := yaml.Unmarshal(fmt.Appendf(nil, `{apiVersion: %s, kind: %s, metadata: {name: a}, spec: %s}`, gv, r.Kind, spec), sent); err != nil {
		t.Fatal(err)
	}
	events := must(objects.Watch(ctx, metav1.ListOptions{}))
	defer events.Stop()
	check := func(verb string, typ watch.EventType, written *unstructured.Unstructured, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("%s: %v", verb, err)
		}
		e := <-events.ResultChan()
		for how, got := range map[string]any{
			"watch": e.Object, "get": must(objects.Get(ctx, "a", metav1.GetOptions{})), "list": &must(objects.List(ctx, metav1.ListOptions{})).Items[0],
		} {
			if e.Type != typ || written.GetAPIVersion() != gv.String() || !reflect.DeepEqual(got, written) {
				t.Errorf("%s after %s, with the event %s: %v, want %v", how, verb, e.Type, got, written)
			}
		}
	}
	obj, err := objects.Create(ctx, sent, metav1.CreateOptions{FieldValidation: metav1.FieldValidationStrict})
	check("create", watch.Added, obj, err)
	if r.Kind != "LeaseCandidate" { // now the managers have different versions
		obj = must(client.Resource(r.GroupResource().WithVersion("v1")).Namespace(namespace).Get(ctx, "a", metav1.GetOptions{}))
		obj.SetLabels(map[string]string{"stable": "yes"})
		must(client.Resource(r.GroupResource().WithVersion("v1")).Namespace(namespace).Update(ctx, obj, metav1.UpdateOptions{}))
		<-events.ResultChan()
	}
	sent.SetAnnotations(map[string]string{"applied": "yes"})
	obj, err = objects.Apply(ctx, "a", sent, metav1.ApplyOptions{FieldManager: "test", Force: true})
	check("apply", watch.Modified, obj, err)
	obj.SetAnnotations(nil)
	obj, err = objects.Update(ctx, obj, metav1.UpdateOptions{})
	check("update", watch.Modified, obj, err)
	if err := objects.Delete(ctx, "a", metav1.DeleteOptions{}); err != nil {
		t.Error(err)
	}
}
