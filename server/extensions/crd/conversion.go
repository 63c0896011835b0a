package crd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	apivalidation "k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	metav1validation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"skiff/server/admission/webhookclient"
	"skiff/server/registry"
)

// webhookTimeout is upstream's limit for a conversion.
const webhookTimeout = 30 * time.Second

// shallowCopy implements registry.Version.FromHub. Callers set the type of the result.
func shallowCopy(obj registry.Object) (runtime.Object, error) {
	return &unstructured.Unstructured{Object: maps.Clone(content(obj))}, nil
}

// fromAnyVersion implements registry.Version.Convert. The result may share fields with obj.
func (v *version) fromAnyVersion(ctx context.Context, obj registry.Object) (registry.Object, error) {
	fields := maps.Clone(content(obj))
	apiVersion, _ := fields["apiVersion"].(string)
	from := v.resource.versions[apiVersion]
	if from == nil {
		return nil, fmt.Errorf("request to convert CR from an invalid group/version: %s", apiVersion)
	}
	converted, err := v.convert(ctx, from, []map[string]any{fields})
	if err != nil {
		return nil, err
	}
	return &unstructured.Unstructured{Object: converted[0]}, nil
}

// convert converts objects to this version. It may change their apiVersion in place.
func (v *version) convert(ctx context.Context, from *version, objects []map[string]any) ([]map[string]any, error) {
	// Server-side apply converts objects that only have their type.
	if hook := v.resource.webhook; hook != nil && from != v && len(objects[0]) > 2 {
		converted, err := hook.convert(ctx, objects, v.apiVersion)
		if err != nil {
			return nil, internalError(fmt.Errorf("conversion webhook for %v %w", from.kind, err))
		}
		return converted, nil
	}
	for _, obj := range objects {
		obj["apiVersion"] = v.apiVersion
	}
	return objects, nil
}

// webhook is a conversion webhook.
type webhook struct {
	reviewVersions []string
	client         func() (*webhookclient.Client, error)
}

// newWebhook returns nil if the conversion does not use one.
func newWebhook(c *apiextensionsv1.CustomResourceConversion, services webhookclient.Services) *webhook {
	if c == nil || c.Strategy != apiextensionsv1.WebhookConverter || c.Webhook == nil || c.Webhook.ClientConfig == nil {
		return nil
	}
	return &webhook{c.Webhook.ConversionReviewVersions, sync.OnceValues(func() (*webhookclient.Client, error) {
		config := c.Webhook.ClientConfig
		return webhookclient.New(&admissionv1.WebhookClientConfig{
			URL: config.URL, Service: (*admissionv1.ServiceReference)(config.Service), CABundle: caBundle(config),
		}, services)
	})}
}

// convert returns the converted objects. Its errors continue a sentence about the webhook.
func (w *webhook) convert(ctx context.Context, objects []map[string]any, apiVersion string) ([]map[string]any, error) {
	raw, err := w.review(ctx, objects, apiVersion)
	if err != nil {
		return nil, fmt.Errorf("failed: %w", err)
	}
	if len(raw) != len(objects) {
		return nil, fmt.Errorf("returned %d objects, expected %d", len(raw), len(objects))
	}
	converted := make([]map[string]any, len(raw))
	for i := range raw {
		if converted[i], err = unmarshal(raw[i].Raw); err == nil {
			err = checkIdentity(objects[i], converted[i], apiVersion)
		}
		if err != nil {
			return nil, fmt.Errorf("returned invalid object at index %d: %w", i, err)
		}
		if err := restoreMetadata(objects[i], converted[i]); err != nil {
			return nil, fmt.Errorf("returned invalid metadata: %w", err)
		}
	}
	return converted, nil
}

// review sends a ConversionReview in the webhook's first version that the server knows. v1beta1 has
// the same fields, but its responses need not repeat the type and the UID.
func (w *webhook) review(ctx context.Context, objects []map[string]any, apiVersion string) ([]runtime.RawExtension, error) {
	i := slices.IndexFunc(w.reviewVersions, func(v string) bool { return v == "v1" || v == "v1beta1" })
	if i < 0 {
		return nil, errors.New("no supported conversion review versions")
	}
	client, err := w.client()
	if err != nil {
		return nil, err
	}
	sent := &apiextensionsv1.ConversionReview{
		TypeMeta: metav1.TypeMeta{APIVersion: apiextensionsv1.GroupName + "/" + w.reviewVersions[i], Kind: "ConversionReview"},
		Request:  &apiextensionsv1.ConversionRequest{UID: uuid.NewUUID(), DesiredAPIVersion: apiVersion},
	}
	for _, obj := range objects {
		js, err := json.Marshal(obj)
		if err != nil {
			return nil, err
		}
		sent.Request.Objects = append(sent.Request.Objects, runtime.RawExtension{Raw: js})
	}
	ctx, cancel := context.WithTimeout(ctx, webhookTimeout)
	defer cancel()
	var got apiextensionsv1.ConversionReview
	if err := client.Post(ctx, sent, &got); err != nil {
		return nil, err
	}
	switch strict := w.reviewVersions[i] == "v1"; {
	case strict && got.TypeMeta != sent.TypeMeta:
		return nil, fmt.Errorf("expected webhook response of %v, got %v", sent.GroupVersionKind(), got.GroupVersionKind())
	case got.Response == nil:
		return nil, errors.New("no response provided")
	case strict && got.Response.UID != sent.Request.UID:
		return nil, fmt.Errorf("expected response.uid=%q, got %q", sent.Request.UID, got.Response.UID)
	case got.Response.Result.Status == metav1.StatusSuccess:
		return got.Response.ConvertedObjects, nil
	case got.Response.Result.Message != "":
		return nil, errors.New(got.Response.Result.Message)
	}
	return nil, fmt.Errorf("response.result.status was '%s', not 'Success'", got.Response.Result.Status)
}

// checkIdentity checks that a webhook has returned the same object, in the right version.
func checkIdentity(original, converted map[string]any, apiVersion string) error {
	in, out := unstructured.Unstructured{Object: original}, unstructured.Unstructured{Object: converted}
	if out.GetAPIVersion() != apiVersion {
		return fmt.Errorf("invalid groupVersion (expected %v, received %v)", apiVersion, out.GetAPIVersion())
	}
	for _, f := range []struct{ name, in, out string }{
		{"kind", in.GetKind(), out.GetKind()}, {"name", in.GetName(), out.GetName()},
		{"namespace", in.GetNamespace(), out.GetNamespace()}, {"UID", string(in.GetUID()), string(out.GetUID())},
	} {
		if f.in != f.out {
			return fmt.Errorf("must have the same %s: %v != %v", f.name, f.in, f.out)
		}
	}
	return nil
}

// restoreMetadata undoes a webhook's changes to the metadata, except for labels and annotations.
func restoreMetadata(original, converted map[string]any) error {
	returned, ok := converted["metadata"].(map[string]any)
	if !ok {
		return errors.New("missing metadata in converted object")
	}
	meta, ok := runtime.DeepCopyJSONValue(original["metadata"]).(map[string]any)
	if !ok {
		meta = map[string]any{}
	}
	converted["metadata"] = meta
	for name, validate := range map[string]func(map[string]string, *field.Path) field.ErrorList{
		"labels": metav1validation.ValidateLabels, "annotations": apivalidation.ValidateAnnotations,
	} {
		var values map[string]string
		if returned[name] != nil {
			var err error
			if values, _, err = unstructured.NestedStringMap(returned, name); err != nil {
				return err
			}
		}
		if before, _, _ := unstructured.NestedStringMap(meta, name); maps.Equal(values, before) {
			continue // if they are invalid, that is not the webhook's fault
		}
		if errs := validate(values, field.NewPath("metadata", name)); len(errs) > 0 {
			return errs.ToAggregate()
		}
		if meta[name] = returned[name]; len(values) == 0 {
			delete(meta, name)
		}
	}
	return nil
}
