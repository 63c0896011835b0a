package history

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apiserver/pkg/endpoints/request"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/identity"
	"skiff/internal/kube/nodeutil"
	"skiff/internal/kube/workload"
	"skiff/internal/printable"
	"skiff/internal/protocol/health"
	"skiff/internal/protocol/volumedata"
	"skiff/internal/texts"
	"skiff/server/registry"
)

// shaping are the resources whose objects are recorded when they are created or deleted, by whomever.
var shaping = map[string]bool{"nodes": true, "namespaces": true, "persistentvolumes": true, "persistentvolumeclaims": true, "customresourcedefinitions": true}

// ignored are those that come and go all the time.
var ignored = map[string]bool{"events": true, "leases": true, "leasecandidates": true, "endpoints": true, "endpointslices": true, "certificatesigningrequests": true}

// Observes implements registry.Observer. Of what controllers do, little is of interest.
func (j *Journal) Observes(ctx context.Context, resource *registry.Resource) bool {
	name := resource.GroupResource().Resource
	return !ignored[name] && (shaping[name] || name == "upgrades" || UserOf(ctx) != "")
}

// UserOf returns the user of a request, "" for the parts of the server.
func UserOf(ctx context.Context) string {
	if u, ok := request.UserFrom(ctx); ok && !identity.IsOwn(u) {
		return u.GetName()
	}
	return ""
}

// Changed implements registry.Observer.
func (j *Journal) Changed(ctx context.Context, resource *registry.Resource, old, now registry.Object) {
	if before, ok := old.(*corev1.Pod); ok && now != nil {
		j.recordCrashes(ctx, before, now.(*corev1.Pod))
	}
	o, user := cmp.Or(now, old), UserOf(ctx)
	e := describe(resource, old, now)
	if e.Type == "" || user == "" && (resource.Kind == "CustomResourceDefinition" || resource.Kind == "Namespace") {
		return
	}
	if e.Object.Name == "" {
		e.Object = health.Object{APIVersion: path.Join(resource.Group, resource.Versions[0].Name), Kind: resource.Kind, Namespace: o.GetNamespace(), Name: o.GetName()}
	}
	if _, e.Application = workload.Source(o); templateOf(o) != nil || resource.Kind == "Pod" || resource.Kind == "HelmChart" {
		_, e.Application = j.Lookup(ctx).Top(e.Object, o)
	}
	if v, ok := o.(*corev1.PersistentVolume); ok && v.Spec.ClaimRef != nil {
		e.payer = v.Spec.ClaimRef.Namespace
	} else if p, ok := o.(*corev1.Pod); ok {
		e.payer = payerOf(p)
	}
	if e.Text = e.Object.String() + " " + e.Text; !strings.HasPrefix(user, "system:node:") {
		e.User = user
	}
	// Some programs keep their state in a ConfigMap.
	if e.Type != "Changed" || !strings.HasPrefix(user, "system:serviceaccount:") || !j.isRepeated(e.Text) {
		j.Record(e)
	}
}

// describe returns the type and the end of the text for a change, or a zero entry if it is not worth one.
func describe(resource *registry.Resource, old, now registry.Object) Entry {
	switch {
	case old != nil && old.GetDeletionTimestamp() != nil:
		return Entry{}
	case old != nil && (now == nil || now.GetDeletionTimestamp() != nil):
		return Entry{Type: "Deleted", Text: claimOf(old) + "was deleted"}
	case templateOf(now) != nil:
		return describeWorkload(old, now)
	case old == nil && resource.Kind == "Node":
		return Entry{Type: "Node", Text: "joined the cluster"}
	case old == nil && (shaping[resource.GroupResource().Resource] || resource.Kind == "HelmChart" || resource.Kind == "Ingress"):
		return Entry{Type: "Created", Text: claimOf(now) + "was created"}
	case resource.Group == "upgrade.skiff.io":
		return describeUpgrade(old, now)
	case old == nil:
		return Entry{}
	}
	var changed bool
	switch now := now.(type) {
	case *corev1.Node:
		return describeNode(old.(*corev1.Node), now)
	case *corev1.PersistentVolume:
		return describeVolume(old.(*corev1.PersistentVolume), now)
	case *corev1.ConfigMap:
		changed = !maps.Equal(old.(*corev1.ConfigMap).Data, now.Data)
	case *corev1.Secret:
		changed = now.Type != "helm.sh/release.v1" && !maps.EqualFunc(old.(*corev1.Secret).Data, now.Data, bytes.Equal)
	default:
		changed = (resource.Kind == "HelmChart" || resource.Kind == "Ingress") && old.GetGeneration() != now.GetGeneration()
	}
	if !changed {
		return Entry{}
	}
	return Entry{Type: "Changed", Text: "was changed"}
}

func claimOf(o registry.Object) string {
	if v, ok := o.(*corev1.PersistentVolume); ok && v.Spec.ClaimRef != nil {
		return fmt.Sprintf("of PVC %s/%s ", v.Spec.ClaimRef.Namespace, v.Spec.ClaimRef.Name)
	}
	return ""
}

func templateOf(o registry.Object) *corev1.PodTemplateSpec {
	switch o := o.(type) {
	case *appsv1.Deployment:
		return &o.Spec.Template
	case *appsv1.StatefulSet:
		return &o.Spec.Template
	case *appsv1.DaemonSet:
		return &o.Spec.Template
	case *batchv1.CronJob:
		return &o.Spec.JobTemplate.Spec.Template
	}
	return nil
}

func replicasOf(o registry.Object) int32 {
	switch o := o.(type) {
	case *appsv1.Deployment:
		return ptr.Deref(o.Spec.Replicas, 1)
	case *appsv1.StatefulSet:
		return ptr.Deref(o.Spec.Replicas, 1)
	}
	return 0
}

func describeWorkload(old, now registry.Object) Entry {
	images := func(t *corev1.PodTemplateSpec) string {
		var list []string
		for _, c := range t.Spec.Containers {
			list = append(list, c.Image)
		}
		return texts.Some(list, 3)
	}
	const restarted = "kubectl.kubernetes.io/restartedAt"
	switch before, after := templateOf(old), templateOf(now); {
	case old == nil:
		return Entry{Type: "Rollout", Text: "was created with " + images(after)}
	case images(before) != images(after):
		return Entry{Type: "Rollout", Text: fmt.Sprintf("was changed from %s to %s", images(before), images(after))}
	case before.Annotations[restarted] != after.Annotations[restarted]:
		return Entry{Type: "Rollout", Text: "was restarted"}
	case !apiequality.Semantic.DeepEqual(before, after):
		return Entry{Type: "Rollout", Text: "got a new pod template"}
	case replicasOf(old) != replicasOf(now):
		return Entry{Type: "Scaled", Text: fmt.Sprintf("was scaled from %d to %d", replicasOf(old), replicasOf(now))}
	}
	return Entry{}
}

func describeNode(old, now *corev1.Node) Entry {
	before, after := ptr.Deref(nodeutil.ReadyCondition(old), corev1.NodeCondition{}), ptr.Deref(nodeutil.ReadyCondition(now), corev1.NodeCondition{})
	switch {
	case !old.Spec.Unschedulable && now.Spec.Unschedulable:
		return Entry{Type: "Node", Text: "was cordoned"}
	case old.Spec.Unschedulable && !now.Spec.Unschedulable:
		return Entry{Type: "Node", Text: "was uncordoned"}
	case before.Status == after.Status:
		return Entry{}
	case after.Status == corev1.ConditionTrue:
		return Entry{Type: "Node", Text: "is Ready"}
	case after.Status == corev1.ConditionFalse:
		return Entry{Type: "Node", Text: "is NotReady: " + after.Message, Severity: health.Warning}
	}
	return Entry{Type: "Node", Text: "has stopped reporting", Severity: health.Critical}
}

// describeVolume only records the first regular backup of a day, because they are usually made every hour.
func describeVolume(old, now *corev1.PersistentVolume) (e Entry) {
	if now.Spec.ClaimRef == nil {
		return e
	}
	e.Object = health.Core("PersistentVolumeClaim", now.Spec.ClaimRef.Namespace, now.Spec.ClaimRef.Name)
	before, after := volumedata.StatusOf(old), volumedata.StatusOf(now)
	switch was, saved := before.Backup.Latest, after.Backup.Latest; {
	case before.Last.ID != after.Last.ID && after.Last.Error != "":
		e.Type, e.Text, e.Severity = "Volume", "has not completed the "+after.Last.String(), health.Warning
	case before.Last.ID != after.Last.ID && after.Last.ID != "":
		e.Type, e.Text = "Volume", "has completed the "+after.Last.String()
	case saved.Time.After(was.Time) && (saved.Time.Unix()/86400 != was.Time.Unix()/86400 || before.Backup.Answered != after.Backup.Answered):
		e.Type, e.Text = "Backup", "was backed up: "+printable.Bytes(saved.Bytes)
	}
	return e
}

func describeUpgrade(old, now registry.Object) Entry {
	var states [2]struct {
		Spec   struct{ Version string }
		Status struct{ Phase string }
	}
	text, _ := json.Marshal([]any{old, now}) // they are stored as JSON
	_ = json.Unmarshal(text, &states)
	switch before, after := states[0], states[1]; {
	case before.Spec != after.Spec:
		return Entry{Type: "Upgrade", Text: "to " + after.Spec.Version + " was ordered"}
	case before.Status != after.Status:
		return Entry{Type: "Upgrade", Text: "to " + after.Spec.Version + ": " + after.Status.Phase}
	}
	return Entry{}
}
