package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha1"
	"crypto/sha256"
	"embed"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/restmapper"
)

//go:embed manifests charts
var packaged embed.FS

// definitions returns CustomResourceDefinitions that accept anything.
func definitions(group, version string, kinds ...string) (text string) {
	for _, kind := range kinds {
		text += fmt.Sprintf(`---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: %[1]ss.%[2]s}
spec:
  group: %[2]s
  scope: Namespaced
  names: {kind: %[3]s, plural: %[1]ss}
  versions:
  - {name: %[4]s, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
`, strings.ToLower(kind), group, kind, version)
	}
	return text
}

// stageManifests writes the packaged manifests and charts to the data directory, at every start.
func (s *server) stageManifests() {
	values := strings.NewReplacer("@DNS@", s.clusterDNS(), "@DOMAIN@", s.get("cluster-domain"), "@STORAGE@", s.storage())
	check(fs.WalkDir(packaged, "manifests", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() && !s.disabled(strings.TrimSuffix(strings.Split(path, "/")[1], ".yaml")) {
			write(s.path("server/"+path), values.Replace(string(must(packaged.ReadFile(path)))), 0o600)
		}
		return err
	}))
	s.stageCharts()
}

// deployManifests applies each file in the manifests folder after a start, and when it changes.
func (s *server) deployManifests() {
	s.stageManifests()
	own := definitions("k3s.cattle.io", "v1", "Addon", "ETCDSnapshotFile") + definitions("helm.cattle.io", "v1", "HelmChart", "HelmChartConfig")
	retry("k3s's definitions", func() error { return s.apply(own, "default", owner{}) })
	applied := map[string]string{}
	for ; ; time.Sleep(time.Second) {
		_ = filepath.WalkDir(s.path("server/manifests"), func(path string, _ fs.DirEntry, _ error) error {
			if !slices.Contains([]string{".yaml", ".yml", ".json"}, filepath.Ext(path)) || exists(path+".skip") {
				return nil
			}
			if text, err := os.ReadFile(path); err == nil && applied[path] != string(text) {
				if err := s.deploy(path, string(text)); err != nil {
					log.Printf("deploy %s: %v", path, err)
				} else {
					applied[path] = string(text)
				}
			}
			return nil
		})
	}
}

func (s *server) deploy(path, text string) error {
	name, _, _ := strings.Cut(filepath.Base(path), ".")
	addon := fmt.Sprintf("apiVersion: k3s.cattle.io/v1\nkind: Addon\nmetadata: {name: %s}\nspec: {source: %q, checksum: '%x'}", name, path, sha256.Sum256([]byte(text)))
	return errors.Join(s.apply(addon, "kube-system", owner{}), s.apply(text, "default", owner{"k3s.cattle.io/v1, Kind=Addon", "kube-system", name}))
}

// owner is the object for which k3s has applied another, which it records in annotations.
type owner struct{ kind, namespace, name string }

func (o owner) mark(u *unstructured.Unstructured) {
	if o.kind == "" {
		return
	}
	const prefix = "objectset.rio.cattle.io/"
	u.SetLabels(labels.Merge(u.GetLabels(), labels.Set{prefix + "hash": fmt.Sprintf("%x", sha1.Sum(fmt.Append(nil, o)))}))
	u.SetAnnotations(labels.Merge(u.GetAnnotations(), labels.Set{
		prefix + "id": "", prefix + "applied": "H4sIAAAAAAAA/6quBQQAAP//Q7+mowIAAAA", prefix + "owner-gvk": o.kind, prefix + "owner-namespace": o.namespace, prefix + "owner-name": o.name,
	}))
}

// apply creates or patches the objects of a manifest. namespace is for those that name none.
func (s *server) apply(text, namespace string, by owner) error {
	groups, err := restmapper.GetAPIGroupResources(s.client.Discovery())
	if err != nil {
		return err
	}
	mapper, ctx := restmapper.NewDiscoveryRESTMapper(groups), context.Background()
	for decoder := yaml.NewYAMLOrJSONDecoder(bytes.NewBufferString(text), 4096); ; {
		var u unstructured.Unstructured
		if err := decoder.Decode(&u.Object); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		} else if u.Object == nil {
			continue
		}
		by.mark(&u)
		mapping, err := mapper.RESTMapping(u.GroupVersionKind().GroupKind(), u.GroupVersionKind().Version)
		if err != nil {
			return err
		}
		if mapping.Scope == meta.RESTScopeNamespace {
			u.SetNamespace(cmp.Or(u.GetNamespace(), namespace))
		}
		resource := dynamic.NewForConfigOrDie(s.config).Resource(mapping.Resource).Namespace(u.GetNamespace())
		_, err = resource.Patch(ctx, u.GetName(), types.MergePatchType, []byte(jsonOf(u.Object)), metav1.PatchOptions{FieldManager: "deploy@" + s.name})
		if apierrors.IsNotFound(err) {
			_, err = resource.Create(ctx, &u, metav1.CreateOptions{FieldManager: "deploy@" + s.name})
		}
		if err != nil {
			return err
		}
	}
}
