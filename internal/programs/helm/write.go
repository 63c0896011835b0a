package helm

import (
	"fmt"
	"path"
	"slices"

	"helm.sh/helm/v4/pkg/kube"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/cli-runtime/pkg/resource"
)

// All of Helm's actions write through Create, Update and Delete, so this is where whyKeep applies.

// Delete only deletes what may be deleted.
func (c kubeClient) Delete(all kube.ResourceList, policy metav1.DeletionPropagation) (*kube.Result, []error) {
	deletable, err := c.deletable(all)
	if err != nil {
		return nil, []error{err}
	}
	if len(deletable) == 0 {
		return &kube.Result{}, nil
	}
	return c.Client.Delete(deletable, policy)
}

// Create does not touch an object that is in the place of a hook, and must not be replaced.
func (c kubeClient) Create(all kube.ResourceList, options ...kube.ClientCreateOption) (*kube.Result, error) {
	hooks := all.Filter(func(o *resource.Info) bool { return isHook(o) && !isDefinition(o) }) // Helm updates definitions in place
	if _, err := c.deletable(hooks); err != nil {
		return nil, err
	}
	if all = all.Difference(hooks.Filter(c.kept.has)); len(all) == 0 {
		return &kube.Result{}, nil
	}
	return c.Client.Create(all, options...)
}

// Update marks the objects that the release adopts. Of those that the chart no longer has, it only deletes
// what may be deleted, and names the release as its owner. Helm itself checks that when it uninstalls.
func (c kubeClient) Update(originals, targets kube.ResourceList, options ...kube.ClientUpdateOption) (*kube.Result, error) {
	for _, o := range targets {
		if err := c.markAdopted(o); err != nil {
			return &kube.Result{}, fmt.Errorf("take over %s: %w", describe(o), err)
		}
	}
	obsolete, err := c.deletable(originals.Difference(targets).Filter(func(o *resource.Info) bool {
		live, _ := read(o) // Helm also skips what it cannot read
		return live != nil && c.owns(live)
	}))
	if err != nil {
		return &kube.Result{}, err
	}
	return c.Client.Update(slices.Concat(originals.Intersect(targets), obsolete), targets, options...)
}

// markAdopted uses a field manager of its own, so that Helm's updates keep the annotation.
func (c *cluster) markAdopted(o *resource.Info) error {
	live, err := read(o)
	if live == nil || c.owns(live) && isSetByHelm(live, releaseNameAnnotation) && !c.isAdopted(live) {
		return err
	}
	if _, marked := live.GetAnnotations()[adoptedAnnotation]; marked {
		return nil
	}
	patch := fmt.Appendf(nil, `{"metadata": {"annotations": {%q: %q}}}`, adoptedAnnotation, c.release.Namespace+"/"+c.release.Name)
	_, err = resource.NewHelper(o.Client, o.Mapping).WithFieldManager("skiff").Patch(o.Namespace, o.Name, types.MergePatchType, patch, nil)
	return err
}

// deletable returns the objects that exist and may be deleted. It adds those that must stay to c.kept.
func (c *cluster) deletable(all kube.ResourceList) (some kube.ResourceList, err error) {
	guard, err := c.newGuard()
	if err != nil {
		return nil, err
	}
	for _, o := range all {
		live, err := read(o)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", describe(o), err)
		} else if live == nil {
			delete(c.kept, describe(o))
			continue
		}
		if reason, err := c.whyKeep(guard, live, isHook(o)); err != nil {
			return nil, err
		} else if reason != "" {
			c.kept[describe(o)] = reason
		} else {
			delete(c.kept, describe(o))
			some.Append(o)
		}
	}
	return some, nil
}

// kept has the reasons why objects were not deleted, by the result of describe.
type kept map[string]string

func (k kept) has(o *resource.Info) bool { return k[describe(o)] != "" }

// read returns the object in the cluster, nil if there is none.
func read(o *resource.Info) (*unstructured.Unstructured, error) {
	if o.Name == "" {
		return nil, nil // it has generateName
	}
	live, err := resource.NewHelper(o.Client, o.Mapping).Get(o.Namespace, o.Name)
	if apierrors.IsNotFound(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	return live.(*unstructured.Unstructured), nil
}

func describe(o *resource.Info) string {
	return o.Mapping.GroupVersionKind.Kind + " " + path.Join(o.Namespace, o.Name)
}

func isHook(o *resource.Info) bool {
	annotations, _ := meta.NewAccessor().Annotations(o.Object) // without them, it is none
	return annotations[hookAnnotation] != ""
}

func isDefinition(o *resource.Info) bool {
	return o.Mapping.GroupVersionKind.Kind == "CustomResourceDefinition"
}
