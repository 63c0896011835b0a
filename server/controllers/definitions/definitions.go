// Package definitions installs the custom resource definitions of the APIs that Skiff implements: the standard ones, and
// optional ones. It leaves definitions alone that someone else has installed, and never removes any, because that would delete their objects.
package definitions

//go:generate go run generate.go

import (
	"bytes"
	"context"
	"embed"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/klauspost/compress/zstd"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/metadata"

	"skiff/internal/host/memory"
	"skiff/server/controllers/reconcile"
)

// APIs are the names of the optional APIs.
var APIs = []string{"gateway-api", "gateway-api-experimental", "traefik", "admin-network-policy"}

// bundles has the objects of each API as a sequence of JSON values.
//
//go:embed *.json.zst
var bundles embed.FS

// digestAnnotation marks an object that Skiff has installed, and identifies its content.
const digestAnnotation = "skiff.io/digest"

// New returns the controller, which installs these definitions and optional APIs when a leader starts.
func New(client dynamic.Interface, partial metadata.Interface, standard []Standard, apis []string) reconcile.Controller {
	var keys []string
	for _, s := range standard {
		keys = append(keys, string(s))
	}
	return reconcile.Controller{Name: "definitions", Keys: append(keys, apis...), Reconciler: &installer{client, partial}}
}

type installer struct {
	client  dynamic.Interface
	partial metadata.Interface
}

// Reconcile implements reconcile.Reconciler.
func (i *installer) Reconcile(ctx context.Context, api string) (reconcile.Result, error) {
	if !slices.Contains(APIs, api) {
		return reconcile.Result{}, i.installStandard(ctx, api)
	}
	defer memory.ReleaseAfterWork()
	err := eachObject(api, func(o *unstructured.Unstructured) error { return i.install(ctx, o) })
	if apierrors.IsNotFound(err) { // an object's definition is not established yet
		return reconcile.Result{RequeueAfter: 200 * time.Millisecond}, nil
	}
	return reconcile.Result{}, err
}

// eachObject calls install for the objects of an optional API, until it fails.
func eachObject(api string, install func(*unstructured.Unstructured) error) error {
	data, err := bundles.ReadFile(api + ".json.zst")
	if err != nil {
		return err
	}
	decompressed, err := zstd.NewReader(bytes.NewReader(data), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer decompressed.Close()
	for objects := json.NewDecoder(decompressed); objects.More(); {
		var o unstructured.Unstructured
		if err := objects.Decode(&o); err != nil {
			return fmt.Errorf("read the objects of %s: %w", api, err)
		}
		if err := install(&o); err != nil {
			return fmt.Errorf("install the %s %s: %w", o.GetKind(), o.GetName(), err)
		}
	}
	return nil
}

// install applies a cluster-scoped object, unless it is up to date or has been replaced.
func (i *installer) install(ctx context.Context, o *unstructured.Unstructured) error {
	resource, _ := meta.UnsafeGuessKindToResource(o.GroupVersionKind())
	has, err := i.partial.Resource(resource).Get(ctx, o.GetName(), metav1.GetOptions{})
	if err == nil && (!IsOwn(has) || has.Annotations[digestAnnotation] == o.GetAnnotations()[digestAnnotation]) {
		return nil
	} else if err != nil && !apierrors.IsNotFound(err) {
		return err
	}
	_, err = i.client.Resource(resource).Apply(ctx, o.GetName(), o, metav1.ApplyOptions{FieldManager: "skiff"})
	if apierrors.IsConflict(err) {
		return nil // someone has applied another version
	}
	return err
}
