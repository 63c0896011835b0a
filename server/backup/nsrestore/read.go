// Package nsrestore takes the objects of one namespace out of an archive, and creates them in a running cluster, through
// its API. Like Velero, it never changes an object that exists.
package nsrestore

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"skiff/internal/files/datadir"
	"skiff/internal/kube/volumes"
	"skiff/server/backup"
	"skiff/server/encryption"
	"skiff/server/registry"
	"skiff/store"
	"skiff/store/fsm"
)

// Object is an object in its storage version.
type Object struct {
	*unstructured.Unstructured
	Resource schema.GroupResource
}

// Reader decodes what a store has had.
type Reader struct {
	Keys     *encryption.Keys
	Registry func() *registry.Registry
}

// transient are the resources that describe what was going on, not what is wanted.
var transient = []string{
	"events", "events.events.k8s.io", "leases.coordination.k8s.io", "leasecandidates.coordination.k8s.io", "podcertificaterequests.certificates.k8s.io",
	"csistoragecapacities.storage.k8s.io", "volumesnapshots.snapshot.storage.k8s.io",
}

// Read returns a namespace and its objects, none if the archive lacks it or has caught it being deleted.
func (r Reader) Read(ctx context.Context, a *backup.Archive, namespace string) (objects []Object, err error) {
	var items []store.Item
	_, err = fsm.ScanState(a, func(item store.Item) error {
		resource, rest, _ := strings.Cut(item.Key, "/")
		inside := strings.HasPrefix(rest, namespace+"/") && !slices.Contains(transient, resource) && !strings.HasPrefix(encryption.Prefix, resource+"/")
		if inside || item.Key == "namespaces/"+namespace || strings.HasPrefix(item.Key, encryption.Prefix) {
			items = append(items, store.Item{Key: strings.Clone(item.Key), Value: bytes.Clone(item.Value)})
		}
		return nil
	})
	if err := cmp.Or(err, r.Keys.DecryptBackup(ctx, items, a.Files[datadir.EncryptionKeyFile])); err != nil {
		return nil, err
	}
	for _, item := range items {
		if strings.HasPrefix(item.Key, encryption.Prefix) {
			continue
		}
		o, err := r.decode(item)
		if err != nil || o.is("namespaces") && o.GetDeletionTimestamp() != nil {
			return nil, err
		}
		objects = append(objects, o)
	}
	return objects, nil
}

func (r Reader) decode(item store.Item) (Object, error) {
	name, _, _ := strings.Cut(item.Key, "/")
	o := Object{&unstructured.Unstructured{}, schema.ParseGroupResource(name)}
	s, known := r.Registry().Store(o.Resource)
	if !known || !s.Protobuf() {
		return o, o.UnmarshalJSON(item.Value)
	}
	typed, err := s.Decode(item.Key, item.Value, 0)
	if err != nil {
		return o, err
	}
	o.Object, err = runtime.DefaultUnstructuredConverter.ToUnstructured(typed)
	for _, v := range s.Resource().Versions {
		if v.ToHub == nil {
			o.SetGroupVersionKind(schema.GroupVersionKind{Group: o.Resource.Group, Version: v.Name, Kind: s.Resource().Kind})
		}
	}
	return o, err
}

func (o Object) is(resources ...string) bool { return slices.Contains(resources, o.Resource.String()) }

func (o Object) text(path ...string) string {
	s, _, _ := unstructured.NestedString(o.Object, path...)
	return s
}

// ClaimsHosts reports whether the object routes requests by their host names.
func (o Object) ClaimsHosts() bool {
	return o.is("ingresses.networking.k8s.io") || o.Resource.Group == "gateway.networking.k8s.io" && strings.HasSuffix(o.Resource.Resource, "routes")
}

// Templates returns the pods that have used a claim, without their nodes.
func Templates(objects []Object, claim string) (pods []corev1.Pod) {
	for _, o := range objects {
		var pod corev1.Pod
		if o.is("pods") && runtime.DefaultUnstructuredConverter.FromUnstructured(o.Object, &pod) == nil {
			if _, uses := maps.Collect(volumes.Claims(&pod))[claim]; uses {
				pod.Spec.NodeName = ""
				pods = append(pods, pod)
			}
		}
	}
	return pods
}
