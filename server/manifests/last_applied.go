package manifests

import (
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"fmt"
	"io"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/validation"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/json"

	"skiff/server/manifests/folder"
)

// The last applied configuration is stored in an annotation of the object. It is kubectl's
// annotation, so that kubectl apply and diff work. A configuration that exceeds the size limit of
// annotations, such as a large custom resource definition, is stored in a second annotation in
// compressed form.
const (
	annotationLastApplied = corev1.LastAppliedConfigAnnotation
	annotationCompressed  = "skiff/last-applied-gzip"
)

// maxLastApplied is the maximum size of a decompressed configuration.
const maxLastApplied = folder.MaxFile

// annotationSpace returns the space that is available for the last applied configuration.
func annotationSpace(sets ...map[string]string) int {
	// Reserve some space for annotations that are added later.
	left := validation.TotalAnnotationSizeLimitB - 16<<10
	for _, annotations := range sets {
		for k, v := range annotations {
			if k != annotationLastApplied && k != annotationCompressed {
				left -= len(k) + len(v)
			}
		}
	}
	return left
}

// encodeLastApplied returns the annotation for a configuration.
func encodeLastApplied(last []byte, room int) (key, value string) {
	if len(last) <= room {
		return annotationLastApplied, string(last)
	}
	var b bytes.Buffer
	z, _ := gzip.NewWriterLevel(&b, gzip.BestCompression) // fails only for an invalid level
	_, _ = z.Write(last)                                  // a buffer accepts all writes
	_ = z.Close()
	return annotationCompressed, base64.StdEncoding.EncodeToString(b.Bytes())
}

// decodeLastApplied returns the last applied configuration of live, nil if there is none. It adds
// this package's annotations to the result if want does not contain them, so that the patch removes
// them.
func decodeLastApplied(live, want *unstructured.Unstructured) ([]byte, error) {
	annotations := live.GetAnnotations()
	last := []byte(annotations[annotationLastApplied])
	if packed := annotations[annotationCompressed]; packed != "" {
		z, err := gzip.NewReader(base64.NewDecoder(base64.StdEncoding, bytes.NewReader([]byte(packed))))
		if err != nil {
			return nil, fmt.Errorf("annotation %s is invalid, remove it: %w", annotationCompressed, err)
		}
		if last, err = io.ReadAll(io.LimitReader(z, maxLastApplied)); err != nil {
			return nil, fmt.Errorf("annotation %s is invalid, remove it: %w", annotationCompressed, err)
		}
	}
	before := &unstructured.Unstructured{Object: map[string]any{}}
	if len(last) > 0 {
		if err := json.Unmarshal(last, &before.Object); err != nil {
			return nil, fmt.Errorf("annotation %s is invalid, remove it: %w", annotationLastApplied, err)
		}
	}
	wanted := want.GetAnnotations()
	for _, key := range []string{annotationLastApplied, annotationCompressed} {
		if _, stays := wanted[key]; !stays && annotations[key] != "" {
			annotate(before, key, "")
		}
	}
	return json.Marshal(before.Object)
}

// removeLiveFields removes this package's annotations and the API server's fields from a document, because users
// may have copied it from a live object.
func removeLiveFields(o *unstructured.Unstructured) {
	for _, key := range []string{annotationLastApplied, annotationCompressed, annotationFile, annotationCreated} {
		unstructured.RemoveNestedField(o.Object, "metadata", "annotations", key)
	}
	for _, field := range []string{"uid", "resourceVersion", "generation", "creationTimestamp", "managedFields"} {
		unstructured.RemoveNestedField(o.Object, "metadata", field)
	}
}
