package certificates

import (
	"testing"

	certificatesv1 "k8s.io/api/certificates/v1"

	"skiff/server/admission"
	at "skiff/server/admission/admissiontest"
)

func TestAttest(t *testing.T) {
	const refused = `user not permitted to attest for signerName "a.b/c"`
	old := &certificatesv1.ClusterTrustBundle{Spec: certificatesv1.ClusterTrustBundleSpec{SignerName: "a.b/c", TrustBundle: "1"}}
	anchors, labels, finalizers := old.DeepCopy(), old.DeepCopy(), old.DeepCopy()
	anchors.Spec.TrustBundle, labels.Labels, finalizers.Finalizers = "2", map[string]string{"a": "b"}, []string{"a.b/c"}
	nobody := Attest{allow("", "")}
	for name, tc := range map[string]struct {
		plugin Attest
		write  *admission.Attributes
		want   string
	}{
		"create":     {nobody, at.Write(admission.Create, "clustertrustbundles.certificates.k8s.io", old, nil, at.Bob()), refused},
		"no signer":  {nobody, at.Write(admission.Create, "clustertrustbundles.certificates.k8s.io", &certificatesv1.ClusterTrustBundle{}, nil, at.Bob()), ""},
		"permitted":  {Attest{allow("attest", "a.b/*")}, at.Write(admission.Create, "clustertrustbundles.certificates.k8s.io", old, nil, at.Bob()), ""},
		"anchors":    {nobody, at.Write(admission.Update, "clustertrustbundles.certificates.k8s.io", anchors, old, at.Bob()), refused},
		"labels":     {nobody, at.Write(admission.Update, "clustertrustbundles.certificates.k8s.io", labels, old, at.Bob()), refused},
		"finalizers": {nobody, at.Write(admission.Update, "clustertrustbundles.certificates.k8s.io", finalizers, old, at.Bob()), ""},
	} {
		at.Check(t, name, tc.plugin.Validate(t.Context(), tc.write), tc.want)
	}
}
