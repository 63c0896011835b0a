package builtin

import (
	"encoding/json"
	"fmt"

	admissionregistrationv1beta1 "k8s.io/api/admissionregistration/v1beta1"
	certificatesv1beta1 "k8s.io/api/certificates/v1beta1"
	resourcev1beta1 "k8s.io/api/resource/v1beta1"
	resourcev1beta2 "k8s.io/api/resource/v1beta2"
	storagemigrationv1beta1 "k8s.io/api/storagemigration/v1beta1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apiserver/pkg/endpoints/deprecation"

	skiffversion "skiff/internal/version"
	"skiff/server/registry"
	"skiff/server/registry/resource"
)

// betaVersion is a beta version of a stable resource. It is converted through JSON: that is slow,
// but few clients use these versions, and generated conversions would be linked into every server.
type betaVersion struct {
	group, name, plural string
	new, newList        func() runtime.Object
	// toStable and fromStable move the fields that are in different places. They are nil if there are none.
	toStable, fromStable func(object map[string]any)
}

// betaVersions returns the versions that upstream v1.37 has not removed yet, newer ones first.
func betaVersions() []betaVersion {
	admission, certificates := admissionregistrationv1beta1.SchemeGroupVersion, certificatesv1beta1.SchemeGroupVersion
	devices1, devices2 := resourcev1beta1.SchemeGroupVersion, resourcev1beta2.SchemeGroupVersion
	return []betaVersion{
		beta[admissionregistrationv1beta1.MutatingAdmissionPolicy, admissionregistrationv1beta1.MutatingAdmissionPolicyList](admission, "mutatingadmissionpolicies"),
		beta[admissionregistrationv1beta1.MutatingAdmissionPolicyBinding, admissionregistrationv1beta1.MutatingAdmissionPolicyBindingList](admission, "mutatingadmissionpolicybindings"),
		beta[certificatesv1beta1.ClusterTrustBundle, certificatesv1beta1.ClusterTrustBundleList](certificates, "clustertrustbundles"),
		beta[certificatesv1beta1.PodCertificateRequest, certificatesv1beta1.PodCertificateRequestList](certificates, "podcertificaterequests"),
		beta[resourcev1beta2.DeviceClass, resourcev1beta2.DeviceClassList](devices2, "deviceclasses"),
		beta[resourcev1beta2.DeviceTaintRule, resourcev1beta2.DeviceTaintRuleList](devices2, "devicetaintrules"),
		beta[resourcev1beta2.ResourceClaim, resourcev1beta2.ResourceClaimList](devices2, "resourceclaims"),
		beta[resourcev1beta2.ResourceClaimTemplate, resourcev1beta2.ResourceClaimTemplateList](devices2, "resourceclaimtemplates"),
		beta[resourcev1beta2.ResourceSlice, resourcev1beta2.ResourceSliceList](devices2, "resourceslices"),
		beta[resourcev1beta1.DeviceClass, resourcev1beta1.DeviceClassList](devices1, "deviceclasses"),
		beta[resourcev1beta1.ResourceClaim, resourcev1beta1.ResourceClaimList](devices1, "resourceclaims").moving(resource.FromV1beta1, resource.ToV1beta1),
		beta[resourcev1beta1.ResourceClaimTemplate, resourcev1beta1.ResourceClaimTemplateList](devices1, "resourceclaimtemplates").moving(resource.FromV1beta1, resource.ToV1beta1),
		beta[resourcev1beta1.ResourceSlice, resourcev1beta1.ResourceSliceList](devices1, "resourceslices").moving(resource.FromV1beta1, resource.ToV1beta1),
		beta[storagemigrationv1beta1.StorageVersionMigration, storagemigrationv1beta1.StorageVersionMigrationList](storagemigrationv1beta1.SchemeGroupVersion, "storageversionmigrations"),
	}
}

// beta returns the version with objects of type T and lists of type L.
func beta[T, L any](gv schema.GroupVersion, plural string) betaVersion {
	return betaVersion{
		group: gv.Group, name: gv.Version, plural: plural,
		new: func() runtime.Object { return any(new(T)).(runtime.Object) }, newList: func() runtime.Object { return any(new(L)).(runtime.Object) },
	}
}

func (b betaVersion) moving(toStable, fromStable func(map[string]any)) betaVersion {
	b.toStable, b.fromStable = toStable, fromStable
	return b
}

func (b betaVersion) key() string { return b.group + "/" + b.name + "/" + b.plural }

// version returns the version for r, whose first version is the stable one.
func (b betaVersion) version(r *registry.Resource) registry.Version {
	newStable := r.Versions[0].New
	v := registry.Version{
		Name: b.name, New: b.new, NewList: b.newList,
		ToHub: func(in runtime.Object) (registry.Object, error) {
			out := newStable().(registry.Object)
			return out, convert(in, out, b.toStable)
		},
		FromHub: func(in registry.Object) (runtime.Object, error) {
			out := b.new()
			return out, convert(in, out, b.fromStable)
		},
	}
	example := b.new()
	example.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{Group: b.group, Version: b.name, Kind: r.Kind})
	if release := version.MustParseSemantic(skiffversion.Kubernetes); deprecation.IsDeprecated(example, int(release.Major()), int(release.Minor())) {
		v.Deprecated = deprecation.WarningMessage(example)
	}
	return v
}

func convert(in, out runtime.Object, move func(map[string]any)) error {
	text, err := json.Marshal(in)
	if err == nil && move != nil {
		var object map[string]any
		if err = utiljson.Unmarshal(text, &object); err == nil { // it keeps integers exact
			move(object)
			text, err = json.Marshal(object)
		}
	}
	if err == nil {
		err = json.Unmarshal(text, out)
	}
	if err != nil {
		return fmt.Errorf("convert %T to %T: %w", in, out, err)
	}
	out.GetObjectKind().SetGroupVersionKind(schema.GroupVersionKind{})
	return nil
}
