package policy

import (
	"cmp"
	"context"
	"errors"
	"sync"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/metadata"
	"k8s.io/utils/ptr"
)

// paramKind caches the parameters of one kind for as long as one watch lasts.
type paramKind struct {
	client     dynamic.NamespaceableResourceInterface
	namespaced bool
	stop       context.CancelFunc

	mu sync.Mutex
	// cached is keyed by namespace. A change of any object removes that of its namespace.
	cached map[string]namespaceParams
}

// namespaceParams has the results of queries. The objects must not be modified.
type namespaceParams map[query][]runtime.Object

// query is a name or a selector.
type query struct{ name, selector string }

func (k *paramKind) follow(ctx context.Context, client metadata.ResourceInterface, from string) {
	w, err := client.Watch(ctx, metav1.ListOptions{ResourceVersion: from})
	if err != nil {
		return
	}
	defer w.Stop()
	for event := range w.ResultChan() {
		obj, ok := event.Object.(metav1.Object)
		if !ok {
			return // an error
		}
		k.mu.Lock()
		delete(k.cached, obj.GetNamespace())
		k.mu.Unlock()
	}
}

// collect returns the parameters that a binding refers to, for a write in a namespace.
func (k *paramKind) collect(ctx context.Context, ref *admissionv1.ParamRef, namespace string) ([]runtime.Object, error) {
	namespace = cmp.Or(ref.Namespace, namespace)
	switch {
	case k.namespaced && namespace == "":
		return nil, errors.New("cannot use namespaced paramRef in policy binding that matches cluster-scoped resources")
	case !k.namespaced && ref.Namespace != "":
		return nil, errors.New("paramRef.namespace must not be provided for a cluster-scoped `paramKind`")
	case !k.namespaced:
		namespace = ""
	}
	q := query{name: ref.Name}
	if ref.Selector != nil {
		selector, err := metav1.LabelSelectorAsSelector(ref.Selector)
		if err != nil {
			return nil, err
		}
		q.selector = selector.String()
	}
	list, err := k.get(ctx, namespace, q)
	if err == nil && len(list) == 0 && ptr.Deref(ref.ParameterNotFoundAction, "") == admissionv1.DenyAction {
		return nil, errors.New("no params found for policy binding with `Deny` parameterNotFoundAction")
	}
	return list, err
}

func (k *paramKind) get(ctx context.Context, namespace string, q query) ([]runtime.Object, error) {
	k.mu.Lock()
	results := k.cached[namespace]
	if results == nil {
		results = namespaceParams{}
		k.cached[namespace] = results
	}
	list := results[q]
	k.mu.Unlock()
	// Empty results are not trusted: users expect parameters to work right after they create them.
	if len(list) > 0 {
		return list, nil
	}
	list, err := k.read(ctx, namespace, q)
	// If something has changed during the read, results is no longer in the cache.
	k.mu.Lock()
	defer k.mu.Unlock()
	results[q] = list
	return list, err
}

func (k *paramKind) read(ctx context.Context, namespace string, q query) ([]runtime.Object, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	client := k.client.Namespace(namespace)
	if q.name != "" {
		obj, err := client.Get(ctx, q.name, metav1.GetOptions{})
		switch {
		case apierrors.IsNotFound(err):
			return nil, nil
		case err != nil:
			return nil, err
		}
		return []runtime.Object{obj}, nil
	}
	found, err := client.List(ctx, metav1.ListOptions{LabelSelector: q.selector})
	if err != nil {
		return nil, err
	}
	list := make([]runtime.Object, len(found.Items))
	for i := range found.Items {
		list[i] = &found.Items[i]
	}
	return list, nil
}
