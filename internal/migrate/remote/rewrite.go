package remote

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"

	"skiff/internal/migrate/objects"
)

// item is an object of the source.
type item struct {
	Entry
	// was is the object in the source, and now what is created here.
	was, now *unstructured.Unstructured
	// created is true if this run has created it.
	created bool
}

func text(u *unstructured.Unstructured, path ...string) string {
	s, _, _ := unstructured.NestedString(u.Object, path...)
	return s
}

func number(u *unstructured.Unstructured, path ...string) int64 {
	n, _, _ := unstructured.NestedInt64(u.Object, path...)
	return n
}

// fields returns the map at a path, not a copy. It is nil if there is none.
func fields(in map[string]any, path ...string) map[string]any {
	value, _, _ := unstructured.NestedFieldNoCopy(in, path...)
	m, _ := value.(map[string]any)
	return m
}

// elements is like fields for a list of maps.
func elements(in map[string]any, path ...string) (all []map[string]any) {
	value, _, _ := unstructured.NestedFieldNoCopy(in, path...)
	list, _ := value.([]any)
	for _, element := range list {
		if m, ok := element.(map[string]any); ok {
			all = append(all, m)
		}
	}
	return all
}

// drop deletes keys. One that ends in * is a prefix.
func drop(from map[string]any, keys ...string) {
	maps.DeleteFunc(from, func(have string, _ any) bool {
		return slices.ContainsFunc(keys, func(key string) bool {
			prefix, open := strings.CutSuffix(key, "*")
			return have == key || open && strings.HasPrefix(have, prefix)
		})
	})
}

func (o *item) isDefaultAccount() bool { return o.is("serviceaccounts") && o.Name == "default" }

// template returns the pod, or the template of pods, that an item has here. It is nil for other kinds.
func (o *item) template() map[string]any {
	switch s := stageOf(o.Entry); {
	case o.is("pods"):
		return o.now.Object
	case o.is(kindCronJobs):
		return fields(o.now.Object, "spec", "jobTemplate", "spec", "template")
	case s == stageWorkloads || s == stageRevisions:
		return fields(o.now.Object, "spec", "template")
	}
	return nil
}

// newItem takes out of an object what the source has assigned to it.
func newItem(source objects.Object) *item {
	o := &item{Entry: Entry{source.Ref, source.Version}, was: source.Unstructured(), now: source.Unstructured()}
	meta, spec := fields(o.now.Object, "metadata"), fields(o.now.Object, "spec")
	annotations := fields(meta, "annotations")
	drop(meta, "uid", "resourceVersion", "generation", "creationTimestamp", "deletion*", "selfLink", "ownerReferences", "managedFields")
	if stageOf(o.Entry) != stageCustom {
		drop(o.now.Object, "status")
		drop(meta, "finalizers")
	}
	if annotations[annotationSuspended] != nil && spec != nil {
		spec["suspend"] = false
	}
	// An object of a manifest that Skiff does not have would be pruned.
	drop(annotations, annotationSuspended, "skiff/manifest", "skiff/created-from-manifest")
	switch o.kind() {
	case "pods":
		drop(spec, "ephemeralContainers", "priority", "preemptionPolicy", "overhead")
	case "secrets":
		if text(o.was, "type") == string(corev1.SecretTypeServiceAccountToken) { // Skiff signs another one
			drop(o.now.Object, "data")
			drop(annotations, corev1.ServiceAccountUIDKey)
		}
	case kindClaims:
		drop(annotations, "pv.kubernetes.io/*", "volume.kubernetes.io/*", "volume.beta.kubernetes.io/*", "skiff/filling")
	case kindJobs:
		renewJob(o, spec)
	case kindRoles: // the report shows its rules, and only who gets them
		drop(o.now.Object, "aggregationRule")
		drop(fields(meta, "labels"), "rbac.authorization.k8s.io/aggregate-to-*")
	case "priorityclasses.scheduling.k8s.io":
		drop(o.now.Object, "globalDefault")
	case "ingressclasses.networking.k8s.io":
		drop(annotations, "ingressclass.kubernetes.io/is-default-class")
	}
	return o
}

func renewJob(o *item, spec map[string]any) {
	if spec["manualSelector"] != true {
		drop(spec, "selector")
		for _, labels := range []map[string]any{fields(o.now.Object, "metadata", "labels"), fields(spec, "template", "metadata", "labels")} {
			drop(labels, "controller-uid", batchv1.ControllerUidLabel)
		}
	}
	if outcomeOf(o.was) != "" && spec != nil {
		spec["suspend"] = true // until it has its status
	}
}

// outcomeOf returns Complete or Failed for a Job that has finished, and otherwise "".
func outcomeOf(job *unstructured.Unstructured) string {
	for _, c := range elements(job.Object, "status", "conditions") {
		if kind, _ := c["type"].(string); c["status"] == "True" && (kind == string(batchv1.JobComplete) || kind == string(batchv1.JobFailed)) {
			return kind
		}
	}
	return ""
}

// finalStatus returns the status of a finished Job, with the condition that must precede its outcome since v1.32.
func finalStatus(job *unstructured.Unstructured) map[string]any {
	outcome, status := outcomeOf(job), maps.Clone(fields(job.Object, "status"))
	drop(status, "active", "ready", "terminating", "uncountedTerminatedPods")
	for _, c := range elements(status, "conditions") {
		if c["type"] == outcome {
			before := maps.Clone(c)
			before["type"] = map[string]batchv1.JobConditionType{"Complete": batchv1.JobSuccessCriteriaMet, "Failed": batchv1.JobFailureTarget}[outcome]
			status["conditions"] = []any{before, c}
		}
	}
	return status
}

// unpin lets a pod run on other nodes than those of the source that it names. It reports whether it has named any.
func unpin(template map[string]any, isHere func(hostname any) bool) (pinned bool) {
	spec := fields(template, "spec")
	drop(spec, "nodeName")
	if selector := fields(spec, "nodeSelector"); selector[corev1.LabelHostname] != nil && !isHere(selector[corev1.LabelHostname]) {
		drop(selector, corev1.LabelHostname)
		pinned = true
	}
	affinity := fields(spec, "affinity", "nodeAffinity")
	for _, term := range elements(affinity, "requiredDuringSchedulingIgnoredDuringExecution", "nodeSelectorTerms") {
		for _, e := range slices.Concat(elements(term, "matchExpressions"), elements(term, "matchFields")) {
			values, _ := e["values"].([]any)
			if (e["key"] == corev1.LabelHostname || e["key"] == "metadata.name") && e["operator"] == "In" && !slices.ContainsFunc(values, isHere) {
				e["operator"], pinned = "NotIn", true // which every node here meets, and leaves the term's other conditions
			}
		}
	}
	return pinned
}

// createFitting creates an item. A Service gives up the addresses and node ports that it cannot have here.
func createFitting(ctx context.Context, api dynamic.ResourceInterface, o *item, options metav1.CreateOptions) (*unstructured.Unstructured, error) {
	for {
		u, err := api.Create(ctx, o.now, options)
		refusal, ok := errors.AsType[*apierrors.StatusError](err)
		if !ok || !o.is("services") || refusal.ErrStatus.Details == nil || !giveUp(fields(o.now.Object, "spec"), refusal.ErrStatus.Details.Causes) {
			return u, err
		}
	}
}

// giveUp removes the fields of a Service's spec that the server has objected to. It reports whether there were any.
func giveUp(spec map[string]any, causes []metav1.StatusCause) (changed bool) {
	remove := func(from map[string]any, keys ...string) {
		before := len(from)
		drop(from, keys...)
		changed = changed || len(from) < before
	}
	for _, cause := range causes {
		for i, port := range elements(spec, "ports") {
			if cause.Field == "spec.ports["+strconv.Itoa(i)+"].nodePort" {
				remove(port, "nodePort")
			}
		}
		switch {
		case cause.Field == "spec.healthCheckNodePort":
			remove(spec, "healthCheckNodePort")
		case strings.HasPrefix(cause.Field, "spec.clusterIP") || strings.HasPrefix(cause.Field, "spec.ipFamil"):
			if remove(spec, "ipFamil*"); spec["clusterIP"] != corev1.ClusterIPNone {
				remove(spec, "clusterIP*")
			}
		}
	}
	return changed
}
