package definitions

import (
	"context"
	"crypto/sha256"
	"embed"
	"fmt"
	"io/fs"
	"path"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/yaml"
)

//go:embed standard
var standardFiles embed.FS

// Standard is a definition that a cluster has without any flag. Its value is the name of its file.
type Standard string

// AllStandard returns the standard definitions, without those of disabled parts.
func AllStandard(disabled func(part string) bool) (all []Standard) {
	files, _ := fs.Glob(standardFiles, "standard/*/*.yaml") // the pattern is valid
	for _, file := range files {
		if !disabled(path.Base(path.Dir(file))) {
			all = append(all, Standard(file))
		}
	}
	return all
}

// Resource returns the resource that s defines.
func (s Standard) Resource() schema.GroupResource {
	return schema.ParseGroupResource(strings.TrimSuffix(path.Base(string(s)), ".yaml"))
}

// IsOwn reports whether Skiff has installed a definition. Otherwise, someone else's controller is in charge of its objects.
func IsOwn(definition metav1.Object) bool { return definition.GetAnnotations()[digestAnnotation] != "" }

// Object returns the definition as Skiff installs it.
func (s Standard) Object() (*unstructured.Unstructured, error) {
	data, err := standardFiles.ReadFile(string(s))
	if err != nil {
		return nil, err
	}
	var o unstructured.Unstructured
	if err := yaml.Unmarshal(data, &o); err != nil {
		return nil, fmt.Errorf("read %s: %w", s, err)
	}
	o.SetAnnotations(labels.Merge(o.GetAnnotations(), map[string]string{digestAnnotation: fmt.Sprintf("%.12x", sha256.Sum256(data))}))
	return &o, nil
}

func (i *installer) installStandard(ctx context.Context, file string) error {
	o, err := Standard(file).Object()
	if err != nil {
		return err
	}
	if err := i.install(ctx, o); err != nil {
		return fmt.Errorf("install the definition %s: %w", o.GetName(), err)
	}
	return nil
}
