package certificates

import (
	"context"
	"fmt"
	"maps"

	certificatesv1 "k8s.io/api/certificates/v1"
	"k8s.io/apiserver/pkg/authorization/authorizer"

	"skiff/server/admission"
)

// Attest is the plugin ClusterTrustBundleAttest. Pods trust the bundles of a signer, so writing one
// requires permission to attest for the signer.
type Attest struct {
	Authorizer authorizer.UnconditionalAuthorizer
}

// Name implements admission.Plugin.
func (Attest) Name() string { return "ClusterTrustBundleAttest" }

// Validate implements admission.Validator.
func (p Attest) Validate(ctx context.Context, a *admission.Attributes) error {
	bundle, ok := a.Object.(*certificatesv1.ClusterTrustBundle)
	if !ok || bundle.Spec.SignerName == "" {
		return nil
	}
	// The garbage collector and storage migration write bundles without changing their meaning.
	old, ok := a.OldObject.(*certificatesv1.ClusterTrustBundle)
	if ok && old.Spec == bundle.Spec && maps.Equal(old.Labels, bundle.Labels) && maps.Equal(old.Annotations, bundle.Annotations) {
		return nil
	}
	if !mayFor(ctx, p.Authorizer, a.User, "attest", bundle.Spec.SignerName) {
		return a.Forbidden(fmt.Errorf("user not permitted to attest for signerName %q", bundle.Spec.SignerName))
	}
	return nil
}
