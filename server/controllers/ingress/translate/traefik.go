package translate

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"skiff/internal/kube/grant"
)

// traefikPrefix is that of Traefik's annotations.
const traefikPrefix = "traefik.ingress.kubernetes.io/"

// TraefikResources are those of grant.TraefikGroups that Skiff reads.
var TraefikResources = []string{"ingressroutes", "middlewares", "serverstransports", "tlsoptions", "tlsstores"}

// Traefik is an object of one of the TraefikResources.
type Traefik struct {
	metav1.ObjectMeta
	apiVersion, kind string
	// spec has the type for its kind. invalid follows the object's name in a sentence, and closes the routes that use it.
	spec    any
	invalid error
}

func (o *Traefik) object() object { return object{o, o.apiVersion, o.kind} }

// ReadTraefik converts an object, whatever its content. The types of the specs only have fields that are implemented or harmless.
func ReadTraefik(u *unstructured.Unstructured) *Traefik {
	o := &Traefik{apiVersion: u.GetAPIVersion(), kind: u.GetKind(),
		Namespace: u.GetNamespace(), Name: u.GetName(), UID: u.GetUID(), ResourceVersion: u.GetResourceVersion(), CreationTimestamp: u.GetCreationTimestamp(),
		Labels: u.GetLabels(), Annotations: u.GetAnnotations()}
	delete(o.Annotations, "kubectl.kubernetes.io/last-applied-configuration")
	o.spec = map[string]any{
		"IngressRoute": &ingressRouteSpec{}, "Middleware": &middlewareSpec{}, "ServersTransport": &serversTransportSpec{}, "TLSOption": &tlsOptionSpec{}, "TLSStore": &tlsStoreSpec{},
	}[o.kind]
	data, _ := json.Marshal(u.Object["spec"]) // plain data
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	// The decoder goes on after these errors, so an IngressRoute still has the rules to close.
	if err := decoder.Decode(o.spec); err != nil {
		field, unknown := strings.CutPrefix(err.Error(), "json: unknown field ")
		if o.invalid = fmt.Errorf("has the field %.80s, which is not supported", field); !unknown {
			o.invalid = errors.New("has an invalid spec")
		}
		if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok && wrong.Field != "" {
			o.invalid = fmt.Errorf("has a value of the wrong type in %.80s", wrong.Field)
		}
	}
	if spec, ok := o.spec.(*ingressRouteSpec); ok {
		spec.findHosts()
	}
	return o
}

// ignored is a field that has no effect, and does not decide who gets a response.
type ignored struct{ isSet bool }

// UnmarshalJSON implements json.Unmarshaler.
func (i *ignored) UnmarshalJSON([]byte) error { i.isSet = true; return nil }

// scalar is a string or a number.
type scalar string

// UnmarshalJSON implements json.Unmarshaler. An error would end the decoding.
func (s *scalar) UnmarshalJSON(data []byte) error {
	*s = scalar(bytes.Trim(data[:min(len(data), maxMessage)], `"`))
	return nil
}

// traefikRef names an object. The name can also be NAMESPACE-NAME@kubernetescrd.
type traefikRef struct{ Name, Namespace string }

type traefikKey struct{ kind, namespace, name string }

// indexTraefik prefers the current API group.
func (t *translator) indexTraefik() {
	t.traefik = map[traefikKey]*Traefik{}
	for _, o := range t.Traefik {
		if key := (traefikKey{o.kind, o.Namespace, o.Name}); t.traefik[key] == nil || strings.HasPrefix(o.apiVersion, grant.TraefikGroups[0]) {
			t.traefik[key] = o
		}
	}
}

// traefikOfKind returns the oldest first.
func (t *translator) traefikOfKind(kind string) (list []*Traefik) {
	for key, o := range t.traefik {
		if key.kind == kind {
			list = append(list, o)
		}
	}
	return oldestFirst(list)
}

// findTraefik returns the object that a reference in a namespace means, nil if there is none, and the namespace in which it was sought.
func (t *translator) findTraefik(kind, from string, ref traefikRef) (o *Traefik, namespace string, err error) {
	name, provider, qualified := strings.Cut(ref.Name, "@")
	if !qualified {
		namespace = cmp.Or(ref.Namespace, from)
		return t.traefik[traefikKey{kind, namespace, name}], namespace, nil
	}
	if provider != "kubernetescrd" || len(name) > 2*253 {
		return nil, "", fmt.Errorf("%.100s is in Traefik's own configuration; make it a %s object", ref.Name, kind)
	}
	// Dashes are also in names. Whoever has a shorter namespace must not stand in for a missing object, nor displace one.
	var shorter *Traefik
	for i := range len(name) {
		if name[i] != '-' || t.Objects.NamespaceLabels(name[:i]) == nil {
			continue
		}
		shorter = cmp.Or(shorter, o)
		if namespace, o = name[:i], t.traefik[traefikKey{kind, name[:i], name[i+1:]}]; o != nil && namespace == from {
			return o, from, nil
		}
	}
	if shorter != nil && (o == nil || compareAge(shorter, o) < 0) {
		return nil, "", fmt.Errorf("%s can mean a %s of more than one namespace; give it another name", ref.Name, kind)
	}
	return o, namespace, nil
}

// missingTraefik returns the error for an object that does not exist.
func (t *translator) missingTraefik(kind string, ref traefikRef) error {
	err := fmt.Errorf("the %s %.300s does not exist", kind, strings.TrimPrefix(ref.Namespace+"/"+ref.Name, "/"))
	if !t.HasTraefik {
		return fmt.Errorf("%w, nor does its definition: add traefik to the servers' setting enable", err)
	} else if strings.Contains(ref.Name, "@") {
		return fmt.Errorf("%w (such a name has the form NAMESPACE-NAME@kubernetescrd)", err)
	}
	return err
}

// restrictionOf returns the object that a reference means, unless it asks for something that Skiff lacks. It is for the kinds that
// only restrict, and so need no grant.
func (t *translator) restrictionOf(kind, from string, ref traefikRef) (*Traefik, error) {
	o, _, err := t.findTraefik(kind, from, ref)
	switch {
	case err != nil:
		return nil, err
	case o == nil:
		return nil, t.missingTraefik(kind, ref)
	case o.invalid != nil:
		return nil, fmt.Errorf("the %s %w", o.object().title(), o.invalid)
	}
	return o, nil
}

// serversTransportSpec lacks the fields by which Traefik would verify a backend, or show it a certificate.
type serversTransportSpec struct {
	InsecureSkipVerify, ServerName, MaxIdleConnsPerHost, ForwardingTimeouts, DisableHTTP2 ignored
}

type tlsStoreSpec struct {
	DefaultCertificate   struct{ SecretName string }
	Certificates         []struct{ SecretName string }
	DefaultGeneratedCert ignored
}

func (s *tlsStoreSpec) secretNames() []string {
	names := []string{s.DefaultCertificate.SecretName}
	for _, c := range s.Certificates {
		names = append(names, c.SecretName)
	}
	return slices.DeleteFunc(names, func(name string) bool { return name == "" })
}
