package statefulset

import (
	"context"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"skiff/server/controllers/reconcile/pods"
)

// plan is the state of a StatefulSet and its pods during a reconcile.
type plan struct {
	*reconciler
	key             string
	set             *appsv1.StatefulSet
	now             time.Time
	current, update *appsv1.ControllerRevision
	collisions      int32
	// replicas contains the desired pods, sorted by ordinal. Pods that do not exist have no phase.
	// Only the first of these are included; missing is the number of the others.
	replicas []*corev1.Pod
	missing  int
	// deferred contains the replicas that must not be created or recreated in this reconcile.
	deferred map[*corev1.Pod]bool
	// requeueAfter is the time until the next reconcile, 0 for none.
	requeueAfter time.Duration
	// condemned contains the surplus pods, highest ordinal first.
	condemned []*corev1.Pod
	// firstUnavailable is the unavailable pod with the lowest ordinal.
	firstUnavailable *corev1.Pod
	// deletedCurrent is the number of deleted pods of the current revision.
	deletedCurrent int32
}

func (p *plan) start() int {
	if p.set.Spec.Ordinals != nil {
		return int(p.set.Spec.Ordinals.Start)
	}
	return 0
}

func (p *plan) inRange(ordinal int) bool {
	return ordinal >= p.start() && ordinal < p.start()+int(*p.set.Spec.Replicas)
}

// ordered reports whether pods are created and deleted one after the other.
func (p *plan) ordered() bool { return p.set.Spec.PodManagementPolicy != appsv1.ParallelPodManagement }

// arrange divides the pods into replicas and condemned pods.
func (p *plan) arrange(own []*corev1.Pod) error {
	there := map[int]bool{}
	for _, pod := range own {
		if n := ordinal(pod); p.inRange(n) {
			p.replicas = append(p.replicas, pod)
			there[n] = true
		} else if n >= 0 {
			p.condemned = append(p.condemned, pod)
		}
	}
	if err := p.addMissing(there); err != nil {
		return err
	}
	slices.SortFunc(p.replicas, func(a, b *corev1.Pod) int { return ordinal(a) - ordinal(b) })
	slices.SortFunc(p.condemned, func(a, b *corev1.Pod) int { return ordinal(b) - ordinal(a) })
	for _, pod := range p.replicas {
		if p.firstUnavailable == nil && p.unavailable(pod) {
			p.firstUnavailable = pod
		}
	}
	for _, pod := range slices.Backward(p.condemned) {
		if p.firstUnavailable == nil && p.unavailable(pod) {
			p.firstUnavailable = pod
		}
	}
	return nil
}

// addMissing adds the first missing replicas: one if ordered, otherwise as many as the limiter
// allows.
func (p *plan) addMissing(there map[int]bool) error {
	p.deferred = map[*corev1.Pod]bool{}
	p.missing = int(*p.set.Spec.Replicas) - len(there)
	if p.missing == 0 || p.set.DeletionTimestamp != nil {
		return nil
	}
	parts := []interface{ Size() int }{&p.set.Spec.Template}
	for i := range p.set.Spec.VolumeClaimTemplates {
		parts = append(parts, &p.set.Spec.VolumeClaimTemplates[i])
	}
	left := 1
	if !p.ordered() {
		left = p.missing
	}
	room, err := p.limiter.Allowed(p.set, p.set, left, pods.Weight(parts...), pods.MaxIdle)
	if err != nil {
		return err
	}
	left = max(room, 1)
	for n := p.start(); left > 0; n++ {
		if there[n] {
			continue
		}
		pod, err := p.newPod(n)
		if err != nil {
			return err
		}
		p.replicas = append(p.replicas, pod)
		p.deferred[pod] = room == 0
		p.missing--
		left--
	}
	return nil
}

// deferEnded defers replicas that terminated soon after their start until their backoff ends.
func (p *plan) deferEnded() {
	for _, pod := range p.replicas {
		if created(pod) && !terminating(pod) && pods.EndedSoon(pod) {
			left := p.limiter.Backoff(p.set, pod.Name)
			p.deferred[pod] = left > 0
			p.wait(left)
		}
	}
}

// wait schedules the next reconcile after d, unless an earlier one is scheduled.
func (p *plan) wait(d time.Duration) {
	if d > 0 && (p.requeueAfter == 0 || d < p.requeueAfter) {
		p.requeueAfter = d
	}
}

func (p *plan) available(pod *corev1.Pod) bool {
	return pods.IsAvailable(pod, p.set.Spec.MinReadySeconds, p.now)
}

func (p *plan) unavailable(pod *corev1.Pod) bool { return !p.available(pod) || terminating(pod) }

func created(pod *corev1.Pod) bool     { return pod.Status.Phase != "" }
func terminating(pod *corev1.Pod) bool { return pod.DeletionTimestamp != nil }
func runningReady(pod *corev1.Pod) bool {
	return pod.Status.Phase == corev1.PodRunning && pods.IsReady(pod)
}
func revisionOf(pod *corev1.Pod) string { return pod.Labels[appsv1.StatefulSetRevisionLabel] }

// act makes the changes that are currently allowed. It creates missing pods first, then deletes
// surplus ones, and then continues the update.
func (p *plan) act(ctx context.Context) error {
	p.deferEnded()
	if stop, err := p.runForAll(p.replicas, func(pod *corev1.Pod) (bool, error) { return p.processReplica(ctx, pod) }); stop || err != nil {
		return err
	}
	if stop, err := p.runForAll(p.condemned, func(pod *corev1.Pod) (bool, error) { return false, p.updateClaimOwners(ctx, pod) }); stop || err != nil {
		return err
	}
	if stop, err := p.runForAll(p.condemned, func(pod *corev1.Pod) (bool, error) { return p.processCondemned(ctx, pod) }); stop || err != nil {
		return err
	}
	if p.set.Spec.UpdateStrategy.Type == appsv1.OnDeleteStatefulSetStrategyType {
		return nil
	}
	return p.rollingUpdate(ctx)
}

// runForAll calls f for each pod. If ordered, it stops at the first pod for which f returns true;
// otherwise, it calls f concurrently.
func (p *plan) runForAll(list []*corev1.Pod, f func(*corev1.Pod) (bool, error)) (bool, error) {
	if !p.ordered() {
		_, err := pods.SlowStartBatch(len(list), func(i int) error {
			_, err := f(list[i])
			return err
		})
		return err != nil, err
	}
	for _, pod := range list {
		if stop, err := f(pod); stop || err != nil {
			return true, err
		}
	}
	return false, nil
}

// processReplica creates or repairs a desired pod. stop reports whether later pods must wait.
func (p *plan) processReplica(ctx context.Context, pod *corev1.Pod) (stop bool, err error) {
	if p.deferred[pod] {
		return true, nil
	}
	if pods.IsTerminal(pod) {
		if !terminating(pod) {
			err = p.delete(ctx, pod)
		}
		return true, err // the pod must be deleted first
	}
	if !created(pod) {
		if stale, err := p.podClaimIsStale(pod); stale || err != nil {
			return true, err // claims of an earlier pod with this name are being deleted
		}
		return p.ordered(), p.create(ctx, pod)
	}
	if pod.Status.Phase == corev1.PodPending {
		if err := p.ensureClaims(ctx, pod); err != nil {
			return true, err
		}
	}
	if p.ordered() && (terminating(pod) || !runningReady(pod) || !p.available(pod)) {
		return true, nil
	}
	return false, p.repair(ctx, pod)
}

// processCondemned deletes a surplus pod. If ordered, it deletes an unhealthy pod only if no pod
// with a lower ordinal is unavailable.
func (p *plan) processCondemned(ctx context.Context, pod *corev1.Pod) (stop bool, err error) {
	if terminating(pod) {
		return p.ordered(), nil
	}
	if p.ordered() && pod != p.firstUnavailable && (!runningReady(pod) || !p.available(pod)) {
		return true, nil
	}
	return true, p.delete(ctx, pod)
}

// rollingUpdate deletes pods of older revisions, highest ordinal first, down to the partition and
// within maxUnavailable (KEP-961).
func (p *plan) rollingUpdate(ctx context.Context) error {
	partition, maxUnavailable := 0, 1
	if u := p.set.Spec.UpdateStrategy.RollingUpdate; u != nil {
		if u.Partition != nil {
			partition = int(*u.Partition)
		}
		n, err := intstr.GetScaledValueFromIntOrPercent(intstr.ValueOrDefault(u.MaxUnavailable, intstr.FromInt32(1)), len(p.replicas)+p.missing, false)
		if err != nil {
			return err
		}
		maxUnavailable = max(n, 1)
	}
	unavailable, free := p.missing, 0
	for _, pod := range p.replicas {
		if p.unavailable(pod) {
			unavailable++
			if !p.ordered() && revisionOf(pod) != p.update.Name && !terminating(pod) {
				free++ // replacing it does not reduce availability
			}
		}
	}
	if unavailable >= maxUnavailable && free == 0 {
		return nil
	}
	budget := maxUnavailable - unavailable
	for _, pod := range slices.Backward(p.replicas) {
		if ordinal(pod)-p.start() < partition { // relative to the first ordinal, as upstream
			break
		}
		if revisionOf(pod) == p.update.Name || terminating(pod) || !created(pod) {
			continue
		}
		isFree := !p.ordered() && p.unavailable(pod)
		if !isFree && budget <= 0 {
			continue
		}
		if err := p.delete(ctx, pod); err != nil {
			return err
		}
		p.deletedCurrent++
		if !isFree {
			budget--
		}
	}
	return nil
}

func (p *plan) create(ctx context.Context, pod *corev1.Pod) error {
	if err := p.ensureClaims(ctx, pod); err != nil {
		p.event("Create", pod, err)
		return err
	}
	out, err := p.client.CoreV1().Pods(pod.Namespace).Create(ctx, pod, metav1.CreateOptions{})
	switch {
	case err == nil:
		p.expectations.Wrote(p.key, out.ResourceVersion)
	case apierrors.IsAlreadyExists(err):
		return err // stale cache, or the name is used by another pod
	case apierrors.HasStatusCause(err, corev1.NamespaceTerminatingCause):
		return nil
	}
	p.event("Create", pod, err)
	return err
}

func (p *plan) delete(ctx context.Context, pod *corev1.Pod) error {
	err := p.client.CoreV1().Pods(pod.Namespace).Delete(ctx, pod.Name, *metav1.NewPreconditionDeleteOptions(string(pod.UID)))
	if apierrors.IsNotFound(err) || apierrors.IsConflict(err) {
		return nil
	}
	if err == nil {
		p.expectations.Deleted(p.key, pod.UID)
	}
	p.event("Delete", pod, err)
	return err
}

// event records an event with upstream's message.
func (p *plan) event(verb string, pod *corev1.Pod, err error) {
	if err != nil {
		p.events.Eventf(p.set, corev1.EventTypeWarning, "Failed"+verb, "%s Pod %s in StatefulSet %s failed error: %s", verb, pod.Name, p.set.Name, err)
		return
	}
	p.events.Eventf(p.set, corev1.EventTypeNormal, "Successful"+verb, "%s Pod %s in StatefulSet %s successful", verb, pod.Name, p.set.Name)
}
