package certificates

import (
	"context"
	"fmt"
	"maps"
	"strings"

	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/internal/kube/identity"
	"skiff/server/admission"
)

// ConfigMapRestriction is the plugin CertificateConfigMapRestriction. Some config maps identify
// nodes, servers and users, so they are as sensitive as certificates. Writing them requires permission to
// approve or sign certificates, because many programs may write config maps in kube-system, for
// example for leases.
type ConfigMapRestriction struct {
	Authorizer authorizer.UnconditionalAuthorizer
}

// Name implements admission.Plugin.
func (ConfigMapRestriction) Name() string { return "CertificateConfigMapRestriction" }

// guarded lists these config maps in kube-system by name prefix, with the permission that writing
// them requires.
var guarded = []struct{ prefix, identifies, verb, signer string }{
	// The public key of each node. Certificates for a node are only approved for this key.
	{"skiff-node-key.", "nodes", "approve", certificatesv1.KubeAPIServerClientKubeletSignerName},
	// The CAs that nodes use to verify servers and administrators.
	{"skiff-cluster", "nodes", "sign", certificatesv1.KubeAPIServerClientSignerName},
	// The CAs that aggregated API servers use to verify the API server and their clients.
	{"extension-apiserver-authentication", "users", "sign", certificatesv1.KubeAPIServerClientSignerName},
}

// Validate implements admission.Validator.
func (c ConfigMapRestriction) Validate(ctx context.Context, a *admission.Attributes) error {
	if !a.Is("", "configmaps", "") || a.Namespace != metav1.NamespaceSystem || a.Operation == admission.Connect {
		return nil
	}
	if identity.IsOwn(a.User) && keepsData(a) {
		return nil // the garbage collector, or a storage migration
	}
	name := a.ObjectName()
	for _, g := range guarded {
		if strings.HasPrefix(name, g.prefix) && !mayFor(ctx, c.Authorizer, a.User, g.verb, g.signer) {
			return a.Forbidden(fmt.Errorf("this ConfigMap identifies %s: writing it requires permission to %s for signerName %q", g.identifies, g.verb, g.signer))
		}
	}
	return nil
}

// keepsData reports whether a write is an update that leaves the content as it is.
func keepsData(a *admission.Attributes) bool {
	now, _ := a.Object.(*corev1.ConfigMap)
	old, _ := a.OldObject.(*corev1.ConfigMap)
	return now != nil && old != nil && maps.Equal(now.Data, old.Data) && maps.Equal(now.Labels, old.Labels)
}
