package helm

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/yaml"

	"skiff/internal/protocol/helmchart"
)

type key struct{ kind, namespace, name string }

// objects collects the images in manifests, and the objects that lead to further ones.
type objects struct {
	images  map[string]bool
	charts  []*helmchart.Chart
	configs map[key]helmchart.Settings
	// data has the content of Secrets and ConfigMaps.
	data map[key]map[string][]byte
}

func newObjects() objects {
	return objects{images: map[string]bool{}, configs: map[key]helmchart.Settings{}, data: map[key]map[string][]byte{}}
}

// read adds the documents of a manifest in YAML or JSON.
func (o *objects) read(manifest io.Reader) error {
	documents := yaml.NewYAMLOrJSONDecoder(manifest, 4096)
	for n := 1; ; n++ {
		var object map[string]any
		err := documents.Decode(&object)
		if errors.Is(err, io.EOF) {
			return nil
		} else if err == nil && object != nil {
			err = o.add(&unstructured.Unstructured{Object: object})
		}
		if err != nil {
			return fmt.Errorf("document %d: %w", n, err)
		}
	}
}

func (o *objects) add(u *unstructured.Unstructured) error {
	id := key{u.GetKind(), cmp.Or(u.GetNamespace(), "default"), u.GetName()}
	switch kind := u.GroupVersionKind().GroupKind().String(); {
	case id.kind == "":
		return errors.New("it has no kind, so it is not a manifest; a file with values needs --values")
	case u.IsList():
		list, err := u.ToList()
		for i := 0; err == nil && i < len(list.Items); i++ {
			err = o.add(&list.Items[i])
		}
		return err
	case kind == "HelmChart."+helmchart.Group:
		c := &helmchart.Chart{}
		o.charts = append(o.charts, c)
		u.SetNamespace(id.namespace)
		return convert(u.Object, c)
	case kind == "HelmChartConfig."+helmchart.Group:
		var c helmchart.Config
		err := convert(u.Object, &c)
		o.configs[id] = c.Spec
		return err
	case u.GroupVersionKind().Group == helmchart.Group:
		return fmt.Errorf("%s has no kind %s", helmchart.Group, id.kind)
	case kind == "Secret":
		o.addData(id, u.Object["data"], u.Object["stringData"])
	case kind == "ConfigMap":
		o.addData(id, u.Object["binaryData"], u.Object["data"])
	}
	// Operators often take the image of their pods from here.
	if image, _, _ := unstructured.NestedString(u.Object, "spec", "image"); strings.ContainsAny(image, ":/") && !strings.Contains(image, "://") {
		o.images[image] = true
	}
	o.addImages("", u.Object)
	return nil
}

// addData keeps the content of an object. Values that do not fit are left out, because most objects are never needed.
func (o *objects) addData(id key, encoded, plain any) {
	data, texts := map[string][]byte{}, map[string]string{}
	_, _ = convert(encoded, &data), convert(plain, &texts)
	o.data[id] = map[string][]byte{}
	maps.Copy(o.data[id], data)
	for name, text := range texts {
		o.data[id][name] = []byte(text)
	}
}

// addImages finds containers and image volumes at any depth, so also in custom resources. field is the name of the value.
func (o *objects) addImages(field string, value any) {
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			o.addImages(field, element)
		}
	case map[string]any:
		var image string
		switch field {
		case "containers", "initContainers", "ephemeralContainers":
			image, _, _ = unstructured.NestedString(value, "image")
		case "volumes":
			image, _, _ = unstructured.NestedString(value, "image", "reference")
		}
		if image != "" {
			o.images[image] = true
		}
		for name, child := range value {
			o.addImages(name, child)
		}
	}
}

func convert(from, to any) error {
	text, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, to)
}
