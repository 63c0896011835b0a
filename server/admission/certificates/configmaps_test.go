package certificates

import (
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/kube/identity"
	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
)

// TestRecords writes config maps as a user without further permissions, and as one who may approve
// certificates of nodes.
func TestRecords(t *testing.T) {
	const approve = `this ConfigMap identifies nodes: writing it requires permission to approve for signerName "kubernetes.io/kube-apiserver-client-kubelet"`
	const sign = `this ConfigMap identifies nodes: writing it requires permission to sign for signerName "kubernetes.io/kube-apiserver-client"`
	nothing, approver := allow("", ""), allow("approve", "kubernetes.io/kube-apiserver-client-kubelet")
	for _, tc := range []struct {
		namespace, name string
		plugin          ConfigMapRestriction
		want            string
	}{
		{"kube-system", "skiff-node-key.box", ConfigMapRestriction{nothing}, approve},
		{"kube-system", "skiff-node-key.box", ConfigMapRestriction{approver}, ""},
		{"kube-system", "skiff-cluster", ConfigMapRestriction{nothing}, sign},
		{"kube-system", "skiff-cluster", ConfigMapRestriction{approver}, sign},
		{"kube-system", "extension-apiserver-authentication", ConfigMapRestriction{approver}, strings.Replace(sign, "nodes", "users", 1)},
		{"kube-system", "skiff-dns", ConfigMapRestriction{nothing}, ""},
		{"kube-system", "cert-manager-controller", ConfigMapRestriction{nothing}, ""},
		{"default", "skiff-node-key.box", ConfigMapRestriction{nothing}, ""},
	} {
		cm := &corev1.ConfigMap{Namespace: tc.namespace, Name: tc.name}
		for _, op := range []admission.Operation{admission.Create, admission.Update, admission.Delete} {
			a := at.Write(op, "configmaps", cm, cm, at.Bob())
			at.Check(t, string(op)+" "+tc.name, tc.plugin.Validate(t.Context(), a), tc.want)
		}
	}
}

// TestMigration checks that a controller may write a record again, but not change it.
func TestMigration(t *testing.T) {
	record := func(key string) *corev1.ConfigMap {
		return &corev1.ConfigMap{Namespace: "kube-system", Name: "skiff-node-key.box", Data: map[string]string{"key": key}}
	}
	for key, allowed := range map[string]bool{"old": true, "new": false} {
		a := at.Write(admission.Update, "configmaps", record(key), record("old"), identity.Account("storage-version-migrator-controller"))
		if err := (ConfigMapRestriction{allow("", "")}).Validate(t.Context(), a); (err == nil) != allowed {
			t.Errorf("the %s key: %v", key, err)
		}
	}
}
