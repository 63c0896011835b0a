package support

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/rest"

	"skiff/server/cluster/membership"
)

// commonFields are collected of every object. Annotations are not, because they can contain whole manifests.
const commonFields = "metadata.name metadata.namespace metadata.uid metadata.labels metadata.generation metadata.creationTimestamp " +
	"metadata.deletionTimestamp metadata.finalizers metadata.ownerReferences status"

const containerFields = "name image ports resources restartPolicy securityContext volumeMounts " +
	"envFrom.secretRef.name envFrom.configMapRef.name env.valueFrom.secretKeyRef.name env.valueFrom.configMapKeyRef.name"

// collected are the resources in the archive, with the other fields that are collected. Commands,
// arguments, variables, probes and the settings of volumes often contain passwords.
var collected = []struct{ path, fields string }{
	{"/api/v1/nodes", "spec"},
	{"/api/v1/namespaces", ""},
	{"/api/v1/pods", "spec.nodeName spec.nodeSelector spec.affinity spec.tolerations spec.priority spec.hostNetwork spec.dnsPolicy spec.restartPolicy " +
		"spec.runtimeClassName spec.securityContext spec.resources spec.volumes.name spec.volumes.persistentVolumeClaim " +
		"spec.volumes.secret.secretName spec.volumes.configMap.name " +
		below("spec.containers", containerFields) + below("spec.initContainers", containerFields)},
	{"/api/v1/services", "spec"},
	{"/api/v1/persistentvolumeclaims", "spec"},
	{"/api/v1/persistentvolumes", below("spec", "accessModes capacity claimRef nodeAffinity persistentVolumeReclaimPolicy storageClassName volumeMode csi.driver")},
	{"/apis/apps/v1/deployments", "spec.replicas spec.strategy spec.paused"},
	{"/apis/apps/v1/statefulsets", "spec.replicas spec.updateStrategy"},
	{"/apis/apps/v1/daemonsets", "spec.updateStrategy"},
	{"/apis/batch/v1/jobs", "spec.completions spec.parallelism spec.suspend"},
	{"/apis/discovery.k8s.io/v1/endpointslices", "addressType endpoints ports"},
	{"/apis/networking.k8s.io/v1/ingresses", "spec"},
	{"/apis/networking.k8s.io/v1/networkpolicies", "spec"},
	{"/apis/apiregistration.k8s.io/v1/apiservices", "spec.service"},
	{"/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations", webhookFields},
	{"/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations", webhookFields},
	{"/apis/helm.cattle.io/v1/helmcharts", below("spec", "version targetNamespace failurePolicy")},
	{"/apis/upgrade.skiff.io/v1/upgrades", below("spec", "version window agentSelector timeoutSeconds minReadySeconds")},
	// Events are last, because their messages have the names of all others.
	{"/api/v1/events", "involvedObject type reason message source count firstTimestamp lastTimestamp eventTime"},
}

const webhookFields = "webhooks.name webhooks.rules webhooks.failurePolicy webhooks.timeoutSeconds webhooks.clientConfig.service"

func below(parent, fields string) string {
	return " " + parent + "." + strings.ReplaceAll(fields, " ", " "+parent+".")
}

func clusterReports(api rest.Interface, s *sieve) []Report {
	raw := func(path string) func(context.Context, io.Writer) error {
		return func(ctx context.Context, w io.Writer) error {
			body, err := get(ctx, api.Get().AbsPath(path).SetHeader("Accept", "*/*"))
			_, _ = w.Write(body) // writes to memory
			return err
		}
	}
	var reports []Report
	for _, r := range collected {
		reports = append(reports, Report{"cluster/" + path.Base(r.path) + ".jsonl", func(ctx context.Context, w io.Writer) error {
			return each(ctx, api, r.path, func(o map[string]any) error { return writeObject(w, s, o, commonFields+" "+r.fields) })
		}, Verbatim}) // writeObject uses the sieve
	}
	return append(reports, Report{"cluster/servers.json", raw(membership.Path), jsonText}, Report{"cluster/metrics.txt", raw("/metrics"), metricsText})
}

func get(ctx context.Context, request *rest.Request) ([]byte, error) {
	result := request.Do(ctx)
	if err := result.Error(); err != nil {
		return nil, err
	}
	return result.Raw()
}

// each calls f for the objects of a resource. It reads them in pages, because the box may be short of memory.
func each[T any](ctx context.Context, api rest.Interface, path string, f func(T) error) error {
	for next := ""; ; {
		var page struct {
			Metadata struct{ Continue string }
			Items    []T
		}
		body, err := get(ctx, api.Get().AbsPath(path).SetHeader("Accept", "application/json").Param("limit", "200").Param("continue", next))
		if err == nil {
			err = json.Unmarshal(body, &page)
		}
		for i := 0; i < len(page.Items) && err == nil; i++ {
			err = f(page.Items[i])
		}
		if next = page.Metadata.Continue; err != nil || next == "" {
			return err
		}
	}
}

// publicKeys are keys of Secrets whose values are not secret, and appear in many texts.
var publicKeys = []string{"namespace", "username", "ca.crt", "tls.crt", "token-id", "description", "expiration", "auth-extra-groups"}

// maxSecret is the size in bytes above which a value of a Secret is a document, such as a release of Helm, and
// not something that a message quotes.
const maxSecret = 8 << 10

// namespaceBudget limits the memory for the Secrets of one namespace, in bytes. A tenant can use up only its own.
const namespaceBudget = 4 << 20

// learnSecrets adds the values of all Secrets to r. Its error names the namespaces that have too many.
func learnSecrets(ctx context.Context, api rest.Interface, r *redactor) error {
	used, exceeded := map[string]int{}, sets.New[string]()
	err := each(ctx, api, "/api/v1/secrets", func(secret corev1.Secret) error {
		for key, value := range secret.Data {
			switch before := r.size; {
			case len(value) > maxSecret || slices.Contains(publicKeys, key):
			case used[secret.Namespace] > namespaceBudget:
				exceeded.Insert(secret.Namespace)
			default:
				r.add(string(value))
				used[secret.Namespace] += r.size - before
			}
		}
		return nil
	})
	if err == nil && len(exceeded) > 0 {
		err = fmt.Errorf("there are too many in %s", strings.Join(sets.List(exceeded), ", "))
	}
	return err
}

// quotingEvents are the reasons of events whose messages have the commands or the output of containers.
var quotingEvents = []string{"Unhealthy", "ProbeWarning", "FailedPostStartHook", "FailedPreStopHook"}

// writeObject writes some fields of an object as a line of JSON. What containers and charts have said is left out
// altogether, because none of it is Skiff's, even if it has the same words.
func writeObject(w io.Writer, s *sieve, o map[string]any, fields string) error {
	var paths [][]string
	for field := range strings.FieldsSeq(fields) {
		paths = append(paths, strings.Split(field, "."))
	}
	if reason, _ := o["reason"].(string); slices.Contains(quotingEvents, reason) {
		delete(o, "message")
	}
	removeOutput(o["status"])
	removeChartMessages(o)
	// YAML would fold long texts, and escapes for HTML would hide the secrets in them as well.
	out := json.NewEncoder(w)
	out.SetEscapeHTML(false)
	return out.Encode(s.object(pick(o, paths)))
}

// removeChartMessages removes the messages of a HelmChart and of its events. The errors of templates, of schemas and of the
// API quote its values.
func removeChartMessages(o map[string]any) {
	if kind, _, _ := unstructured.NestedString(o, "involvedObject", "kind"); kind == "HelmChart" {
		delete(o, "message")
	}
	if o["kind"] != "HelmChart" {
		return
	}
	conditions, _, _ := unstructured.NestedFieldNoCopy(o, "status", "conditions")
	list, _ := conditions.([]any)
	for _, c := range list {
		if c, ok := c.(map[string]any); ok {
			delete(c, "message")
		}
	}
}

// removeOutput removes the messages of containers that have ended or whose hooks have failed.
func removeOutput(value any) {
	switch v := value.(type) {
	case []any:
		for _, item := range v {
			removeOutput(item)
		}
	case map[string]any:
		unstructured.RemoveNestedField(v, "terminated", "message")
		if reason, _ := v["reason"].(string); strings.HasSuffix(reason, "HookError") {
			delete(v, "message")
		}
		for _, item := range v {
			removeOutput(item)
		}
	}
}

// pick returns the parts of a value that are at the paths. A path applies to all items of a list.
func pick(value any, paths [][]string) any {
	if slices.ContainsFunc(paths, func(p []string) bool { return len(p) == 0 }) {
		return value
	}
	switch v := value.(type) {
	case []any:
		items := make([]any, len(v))
		for i := range v {
			items[i] = pick(v[i], paths)
		}
		return items
	case map[string]any:
		rests, picked := map[string][][]string{}, map[string]any{}
		for _, p := range paths {
			rests[p[0]] = append(rests[p[0]], p[1:])
		}
		for key, rest := range rests {
			if item, ok := v[key]; ok {
				picked[key] = pick(item, rest)
			}
		}
		return picked
	}
	return nil
}
