package podspec

import (
	"fmt"
	"strings"

	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"skiff/server/registry/check"
)

// DNSLabel checks that value is a DNS-1123 label.
func DNSLabel(value string, fld *field.Path) field.ErrorList {
	return invalids(fld, value, validation.IsDNS1123Label(value)).WithOrigin("format=k8s-short-name")
}

// DNSSubdomain checks that value is a DNS-1123 subdomain.
func DNSSubdomain(value string, fld *field.Path) field.ErrorList {
	return invalids(fld, value, validation.IsDNS1123Subdomain(value)).WithOrigin("format=k8s-long-name")
}

// QualifiedName checks that value is a name with an optional domain prefix.
func QualifiedName(value string, fld *field.Path) field.ErrorList {
	return invalids(fld, value, validation.IsQualifiedName(value)).WithOrigin("format=qualified-name")
}

// objectName checks that value is a valid object name.
func objectName(value string, fld *field.Path) field.ErrorList {
	return invalids(fld, value, apivalidation.NameIsDNSSubdomain(value, false))
}

// NamespaceName checks that value is a valid namespace name.
func NamespaceName(value string, fld *field.Path) field.ErrorList {
	return invalids(fld, value, apivalidation.ValidateNamespaceName(value, false))
}

// FinalizerName checks a finalizer in a namespace's spec. It must be a standard one or have a
// domain.
func FinalizerName(value string, fld *field.Path) field.ErrorList {
	return append(apivalidation.ValidateFinalizerName(value, fld), check.StandardFinalizer(value, fld)...)
}

// maxSignerName is the maximum length of a domain, a namespace and an object name with their
// separators.
const maxSignerName = validation.DNS1123SubdomainMaxLength + 1 +
	validation.DNS1123LabelMaxLength + 1 + validation.DNS1123SubdomainMaxLength

// SignerName checks the name of a certificate signer: a domain with at least two labels, a slash
// and a path.
func SignerName(fld *field.Path, name string) field.ErrorList {
	if name == "" {
		return field.ErrorList{field.Required(fld, "")}
	}
	domain, path, ok := strings.Cut(name, "/")
	if !ok || strings.Contains(path, "/") {
		return field.ErrorList{field.Invalid(fld, name, "must be a fully qualified domain and path of the form 'example.com/signer-name'")}
	}
	var errs field.ErrorList
	if len(domain) > validation.DNS1123SubdomainMaxLength {
		errs = append(errs, field.TooLong(fld, "", validation.DNS1123SubdomainMaxLength))
	}
	labels := strings.Split(domain, ".")
	errs = append(errs, signerParts(fld, domain, labels, validation.IsDNS1123Label)...)
	if len(labels) < 2 {
		errs = append(errs, field.Invalid(fld, domain, "should be a domain with at least two segments separated by dots"))
	}
	errs = append(errs, signerParts(fld, path, strings.Split(path, "."), validation.IsDNS1123Subdomain)...)
	if len(name) > maxSignerName {
		errs = append(errs, field.TooLong(fld, "", maxSignerName))
	}
	return errs
}

// signerParts returns the errors of the first invalid part.
func signerParts(fld *field.Path, whole string, parts []string, check func(string) []string) field.ErrorList {
	for _, part := range parts {
		msgs := check(part)
		if len(msgs) == 0 {
			continue
		}
		for i := range msgs {
			msgs[i] = fmt.Sprintf("validating label %q: %s", part, msgs[i])
		}
		return invalids(fld, whole, msgs)
	}
	return nil
}

// isKubernetesSigner reports whether Kubernetes defines the signer.
func isKubernetesSigner(name string) bool {
	host, _, _ := strings.Cut(name, "/")
	return host == "kubernetes.io" || strings.HasSuffix(host, ".kubernetes.io")
}

// TrustBundleName returns the problems of a ClusterTrustBundle's name. signer is the bundle's
// signer, or "".
func TrustBundleName(signer, name string, prefix bool) []string {
	if signer == "" {
		if strings.Contains(name, ":") {
			return []string{`ClusterTrustBundle without signer name must not have ":" in its name`}
		}
		return apivalidation.NameIsDNSSubdomain(name, prefix)
	}
	want := strings.ReplaceAll(signer, "/", ":") + ":"
	if !strings.HasPrefix(name, want) {
		return []string{fmt.Sprintf("ClusterTrustBundle for signerName %s must be named with prefix %s", signer, want)}
	}
	return apivalidation.NameIsDNSSubdomain(strings.TrimPrefix(name, want), prefix)
}

// trustBundleSigner returns the signer in the name of a ClusterTrustBundle, or "".
func trustBundleSigner(name string) string {
	signer, _, found := strings.CutLast(name, ":")
	if !found {
		return ""
	}
	return strings.ReplaceAll(signer, ":", "/")
}
