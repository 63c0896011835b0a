package deployment

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/pods"
)

// Annotations of Deployments and ReplicaSets.
const (
	annRevision = "deployment.kubernetes.io/revision"
	annHistory  = "deployment.kubernetes.io/revision-history"
	annDesired  = "deployment.kubernetes.io/desired-replicas"
	annMax      = "deployment.kubernetes.io/max-replicas"

	// maxHistory is the maximum length of the revision-history annotation.
	maxHistory = 2000
)

// notCopied contains the annotations that are not copied from a Deployment to its ReplicaSets.
var notCopied = map[string]bool{
	corev1.LastAppliedConfigAnnotation: true, annRevision: true, annHistory: true,
	annDesired: true, annMax: true, appsv1.DeprecatedRollbackTo: true,
}

func equalIgnoreHash(a, b *corev1.PodTemplateSpec) bool {
	a, b = withoutHash(a), withoutHash(b)
	return apiequality.Semantic.DeepEqual(a, b)
}

func withoutHash(t *corev1.PodTemplateSpec) *corev1.PodTemplateSpec {
	if _, ok := t.Labels[appsv1.DefaultDeploymentUniqueLabelKey]; !ok {
		return t
	}
	c := *t
	c.Labels = maps.Clone(t.Labels)
	delete(c.Labels, appsv1.DefaultDeploymentUniqueLabelKey)
	return &c
}

func revision(rs *appsv1.ReplicaSet) int64 {
	n, err := strconv.ParseInt(rs.Annotations[annRevision], 10, 64)
	if err != nil {
		return 0
	}
	return n
}

// nextRevision returns a revision higher than that of all old ReplicaSets.
func (ro *rollout) nextRevision() int64 {
	var top int64
	for _, rs := range ro.old {
		top = max(top, revision(rs))
	}
	return top + 1
}

// syncRevision gives the latest ReplicaSet, if any, the highest revision and the Deployment's
// annotations. It also updates the revision of the Deployment.
func (ro *rollout) syncRevision(ctx context.Context) error {
	if ro.latest == nil {
		return nil
	}
	rs := ro.latest.DeepCopy()
	if ro.annotate(rs, ro.nextRevision()) || rs.Spec.MinReadySeconds != ro.d.Spec.MinReadySeconds {
		rs.Spec.MinReadySeconds = ro.d.Spec.MinReadySeconds
		updated, err := ro.client.AppsV1().ReplicaSets(rs.Namespace).Update(ctx, rs, metav1.UpdateOptions{})
		if err != nil {
			return err
		}
		ro.replace(updated)
	}
	ro.setRevision(ro.latest.Annotations[annRevision])
	if ro.hasDeadline() && condition(&ro.d.Status, appsv1.DeploymentProgressing) == nil {
		ro.setCondition(&ro.d.Status, appsv1.DeploymentProgressing, corev1.ConditionTrue, reasonFound, fmt.Sprintf("Found new replica set %q", rs.Name))
	}
	return nil
}

func (ro *rollout) setRevision(rev string) {
	if ro.d.Annotations[annRevision] == rev || rev == "" {
		return
	}
	metav1.SetMetaDataAnnotation(&ro.d.ObjectMeta, annRevision, rev)
}

// annotate copies the Deployment's annotations to a ReplicaSet and sets its revision. It reports
// whether it changed anything.
func (ro *rollout) annotate(rs *appsv1.ReplicaSet, next int64) bool {
	if rs.Annotations == nil {
		rs.Annotations = map[string]string{}
	}
	changed := false
	for k, v := range ro.d.Annotations {
		if have, ok := rs.Annotations[k]; !notCopied[k] && (!ok || have != v) {
			rs.Annotations[k] = v
			changed = true
		}
	}
	before, had := rs.Annotations[annRevision]
	if old, err := strconv.ParseInt(before, 10, 64); (err != nil && before != "") || old >= next {
		return changed
	}
	rs.Annotations[annRevision] = strconv.FormatInt(next, 10)
	if had {
		rs.Annotations[annHistory] = addHistory(rs.Annotations[annHistory], before)
	}
	return true
}

// addHistory appends a revision to the comma-separated list. It drops the oldest entries if the
// list becomes too long.
func addHistory(list, rev string) string {
	if list == "" {
		return rev
	}
	for len(list)+1+len(rev) > maxHistory {
		_, rest, ok := strings.Cut(list, ",")
		if !ok {
			return rev
		}
		list = rest
	}
	return list + "," + rev
}

// create creates the latest ReplicaSet if it does not exist.
func (ro *rollout) create(ctx context.Context) error {
	if ro.latest != nil {
		return nil
	}
	rs := ro.newSet(ro.d.Status.CollisionCount)
	next := ro.nextRevision()
	replicas := ro.latestReplicas(rs)
	rs.Spec.Replicas = &replicas
	ro.annotate(rs, next)
	ro.annotateSize(rs)
	made, err := ro.client.AppsV1().ReplicaSets(rs.Namespace).Create(ctx, rs, metav1.CreateOptions{})
	switch {
	case apierrors.IsAlreadyExists(err):
		if made, err = ro.existing(ctx, rs.Name, err); err != nil {
			return err
		}
	case apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause):
		return err
	case err != nil:
		msg := fmt.Sprintf("Failed to create new replica set %q: %v", rs.Name, err)
		if ro.hasDeadline() {
			ro.setCondition(&ro.d.Status, appsv1.DeploymentProgressing, corev1.ConditionFalse, reasonCreateError, msg)
		}
		ro.events.Eventf(ro.d, corev1.EventTypeWarning, reasonCreateError, "%s", msg)
		return err
	default:
		if replicas > 0 {
			ro.events.Eventf(ro.d, corev1.EventTypeNormal, "ScalingReplicaSet", "Scaled up replica set %s from 0 to %d", made.Name, replicas)
		}
		if ro.hasDeadline() {
			ro.setCondition(&ro.d.Status, appsv1.DeploymentProgressing, corev1.ConditionTrue, reasonCreated, fmt.Sprintf("Created new replica set %q", made.Name))
		}
	}
	ro.setRevision(strconv.FormatInt(next, 10))
	ro.latest = made
	ro.all = append(ro.all, made)
	return nil
}

// existing handles a name conflict. If the existing ReplicaSet belongs to the Deployment and has
// its template, the cache was stale, and existing returns it. Otherwise, two templates have the
// same hash, and existing increments the collision count, which changes the hash at the next
// attempt.
func (ro *rollout) existing(ctx context.Context, name string, exists error) (*appsv1.ReplicaSet, error) {
	rs, err := ro.client.AppsV1().ReplicaSets(ro.d.Namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	if metav1.IsControlledBy(rs, ro.d) && equalIgnoreHash(&rs.Spec.Template, &ro.d.Spec.Template) {
		return rs, nil
	}
	if again, err := ro.keepsColliding(ctx); err != nil {
		return nil, err
	} else if again {
		msg := fmt.Sprintf("An admission policy, a webhook or somebody else keeps changing the pod template of replica set %q: "+
			"have it change the Deployment or the pods instead, and then restart the rollout", name)
		ro.setCondition(&ro.d.Status, appsv1.DeploymentProgressing, corev1.ConditionFalse, reasonCreateError, msg)
		ro.events.Eventf(ro.d, corev1.EventTypeWarning, reasonCreateError, "%s", msg)
		return nil, exists
	}
	ro.d.Status.CollisionCount = new(ptr.Deref(ro.d.Status.CollisionCount, 0) + 1)
	return nil, exists
}

// maxCollisions is how often a template gets another hash.
const maxCollisions = 3

// keepsColliding reports whether the last attempts have all left a ReplicaSet that no longer has the
// template it was created with. Upstream would create further ones without end
// (https://github.com/kubernetes/kubernetes/issues/58032).
func (ro *rollout) keepsColliding(ctx context.Context) (bool, error) {
	for back := range int32(maxCollisions) {
		count := new(ptr.Deref(ro.d.Status.CollisionCount, 0) - 1 - back)
		if *count == 0 {
			count = nil
		}
		// The cache may not have it yet.
		if _, err := ro.client.AppsV1().ReplicaSets(ro.d.Namespace).Get(ctx, ro.newSet(count).Name, metav1.GetOptions{}); err != nil {
			return false, reconcile.IgnoreNotFound(err)
		}
	}
	return true, nil
}

func (ro *rollout) newSet(collisions *int32) *appsv1.ReplicaSet {
	template := *ro.d.Spec.Template.DeepCopy()
	hash := pods.ComputeHash(&template, collisions)
	metav1.SetMetaDataLabel(&template.ObjectMeta, appsv1.DefaultDeploymentUniqueLabelKey, hash)
	selector := ro.d.Spec.Selector.DeepCopy()
	if selector.MatchLabels == nil {
		selector.MatchLabels = map[string]string{}
	}
	selector.MatchLabels[appsv1.DefaultDeploymentUniqueLabelKey] = hash
	name := ro.d.Name
	if limit := validation.DNS1123SubdomainMaxLength - 1 - len(hash); len(name) > limit {
		name = name[:limit]
	}
	return &appsv1.ReplicaSet{
		Name: name + "-" + hash, Namespace: ro.d.Namespace, Labels: maps.Clone(template.Labels),
		OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(ro.d, gvk)},
		Spec: appsv1.ReplicaSetSpec{
			Replicas: new(int32), MinReadySeconds: ro.d.Spec.MinReadySeconds, Selector: selector, Template: template,
		},
	}
}
