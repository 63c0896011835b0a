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
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"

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
	converted, err := v.convert(ctx, from, fields)
	if err != nil {
		return nil, err
	}
	return &unstructured.Unstructured{Object: converted}, nil
}

// convert converts an object to this version. It may change its apiVersion in place.
func (v *version) convert(ctx context.Context, from *version, obj map[string]any) (converted map[string]any, err error) {
	// Server-side apply converts objects that only have their type.
	if v.resource.webhook == nil || from == v || len(obj) <= 2 {
		obj["apiVersion"] = v.apiVersion
		return obj, nil
	}
	js, err := json.Marshal(obj)
	if err != nil {
		return nil, err
	}
	err = v.callWebhook(ctx, from, [][]byte{js}, func(_ int, obj map[string]any) error {
		converted = obj
		return nil
	})
	return converted, err
}

// callWebhook converts objects in JSON to this version, and passes them to use one by one. Errors of use are API statuses, or
// continue a sentence about the webhook.
func (v *version) callWebhook(ctx context.Context, from *version, objects [][]byte, use func(int, map[string]any) error) error {
	var unusable error
	err := v.resource.webhook.review(ctx, objects, v.apiVersion, func(list []byte) {
		unusable = eachConverted(list, objects, v.apiVersion, use)
	})
	if err != nil {
		unusable = fmt.Errorf("failed: %w", err)
	}
	if _, ok := unusable.(apierrors.APIStatus); ok || unusable == nil {
		return unusable
	}
	return internalError(fmt.Errorf("conversion webhook for %v %w", from.kind, unusable))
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

// conversionAnswer is what counts of a ConversionReview that a webhook returns. It has no lists or maps, so it takes no more
// memory than its JSON.
type conversionAnswer struct {
	metav1.TypeMeta `json:",inline"`
	Response        *struct {
		UID     types.UID       `json:"uid"`
		Objects json.RawMessage `json:"convertedObjects"`
		Result  struct {
			Status  string `json:"status"`
			Message string `json:"message"`
		} `json:"result"`
	} `json:"response"`
}

// review sends a ConversionReview in the webhook's first version that the server knows, and passes the JSON of the converted
// objects to use.
func (w *webhook) review(ctx context.Context, objects [][]byte, apiVersion string, use func(list []byte)) error {
	i := slices.IndexFunc(w.reviewVersions, func(v string) bool { return v == "v1" || v == "v1beta1" })
	if i < 0 {
		return errors.New("no supported conversion review versions")
	}
	client, err := w.client()
	if err != nil {
		return err
	}
	sent := &apiextensionsv1.ConversionReview{
		APIVersion: apiextensionsv1.GroupName + "/" + w.reviewVersions[i], Kind: "ConversionReview",
		Request: &apiextensionsv1.ConversionRequest{UID: uuid.NewUUID(), DesiredAPIVersion: apiVersion},
	}
	for _, js := range objects {
		sent.Request.Objects = append(sent.Request.Objects, runtime.RawExtension{Raw: js})
	}
	ctx, cancel := context.WithTimeout(ctx, webhookTimeout)
	defer cancel()
	return client.Exchange(ctx, sent, func(answer []byte) error {
		var got conversionAnswer
		if err := json.Unmarshal(answer, &got); err != nil {
			return fmt.Errorf("decode the response: %w", err)
		}
		err := got.check(sent)
		if err == nil {
			use(got.Response.Objects)
		}
		return err
	})
}

// check returns an error unless this is the successful answer to a review. Those in v1beta1 need not repeat the type and the UID.
func (a *conversionAnswer) check(sent *apiextensionsv1.ConversionReview) error {
	switch strict := sent.GroupVersionKind().Version == "v1"; {
	case strict && a.TypeMeta != sent.TypeMeta:
		return fmt.Errorf("expected webhook response of %v, got %.256v", sent.GroupVersionKind(), a.GroupVersionKind())
	case a.Response == nil:
		return errors.New("no response provided")
	case strict && a.Response.UID != sent.Request.UID:
		return fmt.Errorf("expected response.uid=%q, got %.256q", sent.Request.UID, a.Response.UID)
	case a.Response.Result.Status == metav1.StatusSuccess:
		return nil
	case a.Response.Result.Message != "":
		return fmt.Errorf("%.2048s", a.Response.Result.Message)
	}
	return fmt.Errorf("response.result.status was '%.256s', not 'Success'", a.Response.Result.Status)
}
