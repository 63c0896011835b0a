// Package configfile reads configuration files in the formats of Kubernetes' own components, such
// as an audit policy.
//
//	text, err := configfile.Read(path)
//	cfg := &apiserver.AuthenticationConfiguration{}
//	err = configfile.Decode(scheme, text, cfg)
//
// It rejects unknown fields. Some of upstream's components only warn about them, but a rule whose
// condition is misspelled applies to everything.
package configfile

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"
	"sigs.k8s.io/yaml"
)

// Read returns the content of a file. An empty file is an error: it would configure nothing.
func Read(path string) ([]byte, error) {
	text, err := os.ReadFile(path)
	if err == nil && strings.TrimSpace(string(text)) == "" {
		err = fmt.Errorf("%s is empty", path)
	}
	return text, err
}

// Unmarshal strictly decodes YAML or JSON into a Go value, such as Skiff's own configuration.
func Unmarshal(text []byte, into any) error { return clean(yaml.UnmarshalStrict(text, into)) }

// clean returns an error on one line, without the steps of the YAML library.
func clean(err error) error {
	if err == nil {
		return nil
	}
	text := strings.Join(strings.Fields(err.Error()), " ")
	for _, step := range []string{"error converting YAML to JSON: ", "error unmarshaling JSON: ", "while decoding JSON: ", "json: "} {
		text = strings.TrimPrefix(text, step)
	}
	return errors.New(text)
}

// Decode decodes YAML or JSON into an object of the scheme's internal version. The text can have
// any external version of its kind.
func Decode(scheme *runtime.Scheme, text []byte, into runtime.Object) error {
	var found metav1.TypeMeta
	if err := decodeKind(text, &found); err != nil {
		return err
	}
	if err := checkKind(scheme, found.GroupVersionKind(), into); err != nil {
		return err
	}
	err := runtime.DecodeInto(serializer.NewCodecFactory(scheme, serializer.EnableStrict).UniversalDecoder(), text, into)
	if strict, ok := runtime.AsStrictDecodingError(err); ok {
		return utilerrors.NewAggregate(strict.Errors())
	}
	return err
}

func decodeKind(text []byte, into *metav1.TypeMeta) error { return clean(yaml.Unmarshal(text, into)) }

func checkKind(scheme *runtime.Scheme, found schema.GroupVersionKind, into runtime.Object) error {
	kinds, _, err := scheme.ObjectKinds(into)
	if err != nil {
		return err
	}
	want := kinds[0]
	versions := scheme.PrioritizedVersionsForGroup(want.Group)
	if slices.Contains(versions, found.GroupVersion()) && found.Kind == want.Kind && scheme.Recognizes(found) {
		return nil
	}
	return fmt.Errorf("expected apiVersion %s and kind %s, got %q and %q", versions[0], want.Kind, found.GroupVersion(), found.Kind)
}
