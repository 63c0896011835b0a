package manifests

import (
	"context"
	"errors"
	"fmt"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/apimachinery/pkg/util/jsonmergepatch"
	"k8s.io/apimachinery/pkg/util/mergepatch"
	"k8s.io/apimachinery/pkg/util/strategicpatch"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes/scheme"
)

const (
	// annotationFile contains the name of the manifest that an object is in. Objects without it are not pruned.
	annotationFile = "skiff/manifest"
	// annotationCreated tells the objects that were created from a manifest from those that it has adopted.
	annotationCreated = "skiff/created-from-manifest"
)

// fieldManager is the field manager of the applied fields.
const fieldManager = "skiff-manifests"

var errTerminating = errors.New("is being deleted and will be recreated afterwards")

// outcome is the result of applying an object.
type outcome int

const (
	unchanged outcome = iota
	created
	changed
)

// applyLeniently applies a document even if it has unknown fields, as k3s does. ignored then names them.
func applyLeniently(ctx context.Context, client dynamic.Interface, it *item) (done outcome, ignored, err error) {
	done, strict := apply(ctx, client, it, metav1.PatchOptions{FieldValidation: metav1.FieldValidationStrict})
	if !apierrors.IsBadRequest(strict) && !apierrors.IsInvalid(strict) {
		return done, nil, strict
	}
	if done, err = apply(ctx, client, it, metav1.PatchOptions{FieldValidation: metav1.FieldValidationIgnore}); err != nil {
		return done, nil, strict // a misspelled field often explains the other error
	}
	return done, strict, nil
}

// apply applies a document like kubectl apply. It removes fields that an earlier version of the
// document contained and keeps fields that others set.
func apply(ctx context.Context, client dynamic.Interface, it *item, options metav1.PatchOptions) (outcome, error) {
	done, err := tryApply(ctx, client, it, options)
	// The object can appear or vanish after it was read, for example if a dry run overlaps with the real one.
	if apierrors.IsAlreadyExists(err) || apierrors.IsNotFound(err) && done != created {
		return tryApply(ctx, client, it, options)
	}
	return done, err
}

func tryApply(ctx context.Context, client dynamic.Interface, it *item, options metav1.PatchOptions) (outcome, error) {
	options.FieldManager = fieldManager
	want, err := it.object()
	if err != nil {
		return unchanged, err
	}
	want.SetNamespace(it.identity.namespace)
	objects := resource(client, it.resource, it.identity.namespace)
	live, err := objects.Get(ctx, it.identity.name, metav1.GetOptions{})
	switch {
	case apierrors.IsNotFound(err):
		if err := annotateApplied(want, it.file, nil); err != nil {
			return unchanged, err
		}
		annotate(want, annotationCreated, "true")
		_, err = objects.Create(ctx, want, metav1.CreateOptions{FieldManager: fieldManager, FieldValidation: options.FieldValidation, DryRun: options.DryRun})
		return created, err
	case err != nil:
		return unchanged, err
	case live.GetDeletionTimestamp() != nil:
		return unchanged, errTerminating
	}
	if err := annotateApplied(want, it.file, live.GetAnnotations()); err != nil {
		return unchanged, err
	}
	if err := keepVolume(it, want, live); err != nil {
		return unchanged, err
	}
	kind, patch, err := threeWayPatch(it.gvk, want, live)
	if err != nil || string(patch) == "{}" {
		return unchanged, err
	}
	now, err := objects.Patch(ctx, it.identity.name, kind, patch, options)
	if err != nil || now.GetResourceVersion() == live.GetResourceVersion() { // the patch had no effect
		return unchanged, err
	}
	return changed, nil
}

func resource(client dynamic.Interface, r schema.GroupVersionResource, namespace string) dynamic.ResourceInterface {
	if namespace == "" {
		return client.Resource(r)
	}
	return client.Resource(r).Namespace(namespace)
}

// annotateApplied adds the file name and the object's own configuration, which the next apply
// compares with. others contains the annotations of the live object.
func annotateApplied(want *unstructured.Unstructured, file string, others map[string]string) error {
	removeLiveFields(want)
	last, err := runtime.Encode(unstructured.UnstructuredJSONScheme, want)
	if err != nil {
		return fmt.Errorf("encode the object: %w", err)
	}
	key, value := encodeLastApplied(last, annotationSpace(others, want.GetAnnotations()))
	annotate(want, key, value)
	annotate(want, annotationFile, file)
	return nil
}

func annotate(o *unstructured.Unstructured, key, value string) {
	all := o.GetAnnotations()
	if all == nil {
		all = map[string]string{}
	}
	all[key] = value
	o.SetAnnotations(all)
}

// threeWayPatch returns the patch that changes live to want, based on the last applied
// configuration in live's annotation. It uses a strategic merge patch for built-in kinds and a JSON
// merge patch for custom ones.
func threeWayPatch(kind schema.GroupVersionKind, want, live *unstructured.Unstructured) (types.PatchType, []byte, error) {
	before, err := decodeLastApplied(live, want)
	if err != nil {
		return "", nil, err
	}
	modified, err := json.Marshal(want.Object)
	if err != nil {
		return "", nil, err
	}
	current, err := json.Marshal(live.Object)
	if err != nil {
		return "", nil, err
	}
	typed, err := scheme.Scheme.New(kind)
	if runtime.IsNotRegisteredError(err) {
		patch, err := jsonmergepatch.CreateThreeWayJSONMergePatch(before, modified, current,
			mergepatch.RequireKeyUnchanged("apiVersion"), mergepatch.RequireKeyUnchanged("kind"), mergepatch.RequireMetadataKeyUnchanged("name"))
		return types.MergePatchType, patch, err
	}
	if err != nil {
		return "", nil, err
	}
	lookup, err := strategicpatch.NewPatchMetaFromStruct(typed)
	if err != nil {
		return "", nil, err
	}
	patch, err := strategicpatch.CreateThreeWayMergePatch(before, modified, current, lookup, true)
	return types.StrategicMergePatchType, patch, err
}
