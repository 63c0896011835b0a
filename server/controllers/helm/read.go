package helm

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/protocol/helmchart"
	"skiff/server/controllers/reconcile"
)

// get reads the object with a key, and reports whether it exists.
func (r *reconciler) get(ctx context.Context, resource schema.GroupVersionResource, key string, into any) (bool, error) {
	namespace, name, _ := cache.SplitMetaNamespaceKey(key)
	u, err := r.Dynamic.Resource(resource).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return false, reconcile.IgnoreNotFound(err)
	}
	return true, runtime.DefaultUnstructuredConverter.FromUnstructured(u.Object, into)
}

// objects reads the Secrets and ConfigMaps of one namespace.
func (r *reconciler) objects(ctx context.Context, namespace string) helmchart.Objects {
	read := func(kind, name string) (map[string][]byte, error) {
		if kind == "Secret" {
			secret, err := r.Client.CoreV1().Secrets(namespace).Get(ctx, name, metav1.GetOptions{})
			return secret.Data, err
		}
		configMap, err := r.Client.CoreV1().ConfigMaps(namespace).Get(ctx, name, metav1.GetOptions{})
		data := map[string][]byte{}
		maps.Copy(data, configMap.BinaryData)
		for key, text := range configMap.Data {
			data[key] = []byte(text)
		}
		return data, err
	}
	return func(kind, name string) (map[string][]byte, error) {
		data, err := read(kind, name)
		if apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("%w in the namespace %s", helmchart.ErrMissing, namespace)
		}
		return data, err
	}
}

// revision has the labels of a revision in Helm's storage. Its number is 0 if there is none.
type revision struct {
	number       int
	status, hash string
	created      time.Time
}

func (r *reconciler) lastRevision(ctx context.Context, release *helmchart.Release) (last revision, err error) {
	if len(validation.IsValidLabelValue(release.Name))+len(validation.IsDNS1123Label(release.Namespace)) > 0 {
		return last, nil // Helm says what is wrong
	}
	list, err := r.Metadata.Resource(drivers[release.Driver]).Namespace(release.Namespace).List(ctx, metav1.ListOptions{LabelSelector: "owner=helm,name=" + release.Name})
	if err != nil {
		return last, err
	}
	for _, o := range list.Items {
		if n, _ := strconv.Atoi(o.Labels["version"]); n > last.number {
			last = revision{n, o.Labels["status"], o.Labels[helmchart.HashLabel], o.CreationTimestamp.UTC()}
		}
	}
	return last, nil
}
