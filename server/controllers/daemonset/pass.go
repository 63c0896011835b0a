package daemonset

import (
	"cmp"
	"context"
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"skiff/server/controllers/reconcile/pods"
)

// burst is the maximum number of pods that one reconcile deletes per DaemonSet.
const burst = 250

// syncState is the state of a DaemonSet, its nodes and its pods during a reconcile.
type syncState struct {
	*reconciler
	key    string
	set    *appsv1.DaemonSet
	nodes  []*corev1.Node
	hash   string
	now    time.Time
	byNode map[string][]*corev1.Pod

	create []string
	delete []*corev1.Pod
	// requeueAfter is the time until the first backoff of a terminated pod ends.
	requeueAfter time.Duration
}

func (d *syncState) surge() bool {
	s, _ := d.limits(len(d.nodes))
	return s > 0
}

// limits returns maxSurge and maxUnavailable of a rolling update as numbers of pods.
func (d *syncState) limits(desired int) (surge, unavailable int) {
	u := d.set.Spec.UpdateStrategy.RollingUpdate
	if d.set.Spec.UpdateStrategy.Type != appsv1.RollingUpdateDaemonSetStrategyType {
		return 0, 0
	}
	if u != nil {
		s, err1 := intstr.GetScaledValueFromIntOrPercent(intstr.ValueOrDefault(u.MaxSurge, intstr.FromInt32(0)), desired, true)
		n, err2 := intstr.GetScaledValueFromIntOrPercent(intstr.ValueOrDefault(u.MaxUnavailable, intstr.FromInt32(0)), desired, true)
		if err1 == nil && err2 == nil {
			surge, unavailable = s, n
		}
	}
	if desired > 0 && surge == 0 && unavailable == 0 {
		unavailable = 1
	}
	return surge, unavailable
}

// act ensures that each node has its pod. It continues a rolling update only if nothing else is
// left to do.
func (d *syncState) act(ctx context.Context) (time.Duration, error) {
	known := map[string]bool{}
	for _, n := range d.nodes {
		known[n.Name] = true
		d.manage(n)
	}
	for name, list := range d.byNode {
		for _, p := range list {
			if !known[name] && p.Spec.NodeName == "" && p.DeletionTimestamp == nil {
				d.delete = append(d.delete, p) // pinned to a deleted node
			}
		}
	}
	if len(d.create) == 0 && len(d.delete) == 0 && d.set.Spec.UpdateStrategy.Type == appsv1.RollingUpdateDaemonSetStrategyType {
		d.rollingUpdate()
	}
	return d.requeueAfter, d.syncNodes(ctx)
}

// manage selects the pods to create and delete on one node.
func (d *syncState) manage(node *corev1.Node) {
	f := nodeShouldRunDaemonPod(d.set, node)
	list := d.byNode[node.Name]
	switch {
	case f.shouldRun && len(list) == 0:
		d.create = append(d.create, node.Name)
	case f.shouldContinueRunning:
		running, held := d.runningPods(node, list)
		switch {
		case d.surge():
			if len(running) == 0 && f.shouldRun && !held {
				d.create = append(d.create, node.Name)
			} else if len(running) > 1 {
				d.deleteSurplus(running)
			}
		case len(running) > 1:
			d.delete = append(d.delete, running[1:]...)
		}
	default:
		for _, p := range list {
			if p.DeletionTimestamp == nil {
				d.delete = append(d.delete, p)
			}
		}
	}
}

// runningPods returns a node's pods that have not terminated, bound and older ones first. It marks
// terminated pods for deletion. held reports whether a terminated pod must stay during its backoff.
func (d *syncState) runningPods(node *corev1.Node, list []*corev1.Pod) (running []*corev1.Pod, held bool) {
	for _, p := range list {
		switch {
		case p.DeletionTimestamp != nil:
		case pods.IsTerminal(p) && d.inBackoff(node.Name, p):
			held = true
		case p.Status.Phase == corev1.PodFailed:
			d.control.Events.Eventf(d.set, corev1.EventTypeWarning, "FailedDaemonPod", "Found failed daemon pod %s/%s on node %s, will try to kill it", p.Namespace, p.Name, node.Name)
			d.delete = append(d.delete, p)
		case p.Status.Phase == corev1.PodSucceeded:
			d.control.Events.Eventf(d.set, corev1.EventTypeNormal, "SucceededDaemonPod", "Found succeeded daemon pod %s/%s on node %s, will try to delete it", p.Namespace, p.Name, node.Name)
			d.delete = append(d.delete, p)
		default:
			running = append(running, p)
		}
	}
	sortPods(running)
	return running, held
}

// inBackoff reports whether a terminated pod must stay on its node until its backoff ends.
func (d *syncState) inBackoff(node string, p *corev1.Pod) bool {
	if !pods.EndedSoon(p) {
		return false
	}
	wait := d.limiter.Backoff(d.set, node)
	if wait > 0 && (d.requeueAfter == 0 || wait < d.requeueAfter) {
		d.requeueAfter = wait
	}
	return wait > 0
}

// sortPods sorts bound pods first, then by age, oldest first.
func sortPods(list []*corev1.Pod) {
	slices.SortStableFunc(list, func(a, b *corev1.Pod) int {
		if (a.Spec.NodeName == "") != (b.Spec.NodeName == "") {
			if a.Spec.NodeName != "" {
				return -1
			}
			return 1
		}
		return cmp.Or(a.CreationTimestamp.Time.Compare(b.CreationTimestamp.Time), cmp.Compare(a.Name, b.Name))
	})
}

func (d *syncState) updated(p *corev1.Pod) bool {
	return p.Labels[appsv1.ControllerRevisionHashLabelKey] == d.hash
}

func (d *syncState) available(p *corev1.Pod) bool {
	return pods.IsAvailable(p, d.set.Spec.MinReadySeconds, d.now)
}

// deleteSurplus keeps at most one new and one old pod on a node, and deletes the old one when it is
// no longer needed.
func (d *syncState) deleteSurplus(running []*corev1.Pod) {
	var newest, oldest *corev1.Pod
	for _, p := range running {
		switch {
		case d.updated(p) && newest == nil:
			newest = p
		case !d.updated(p) && oldest == nil:
			oldest = p
		default:
			d.delete = append(d.delete, p)
		}
	}
	if newest != nil && oldest != nil && (!pods.IsReady(oldest) || d.available(newest)) {
		d.delete = append(d.delete, oldest)
	}
}

// syncNodes creates and deletes the selected pods.
func (d *syncState) syncNodes(ctx context.Context) error {
	err := d.createPods(ctx)
	derr := pods.ForEach(d.delete[:min(len(d.delete), burst)], func(p *corev1.Pod) error {
		_, err := d.control.Delete(ctx, d.key, p, d.set)
		return err
	})
	return cmp.Or(err, derr)
}

// createPods creates as many missing pods as the limiter allows. The limit is never below one per
// node, so that a pod that fits on its node does not have to wait for others that do not.
func (d *syncState) createPods(ctx context.Context) error {
	if len(d.create) == 0 {
		return nil
	}
	room, err := d.limiter.Allowed(d.set, d.set, len(d.create), pods.Weight(&d.set.Spec.Template), max(pods.MaxIdle, 2*len(d.nodes)))
	if err != nil {
		return err
	}
	_, err = pods.SlowStartBatch(room, func(i int) error {
		_, err := d.control.Create(ctx, d.key, d.newPod(d.create[i]), d.set, d.set.Spec.Selector)
		return err
	})
	return err
}

// status computes the DaemonSet's status, counting the oldest pod of each node.
func (d *syncState) status() appsv1.DaemonSetStatus {
	s := appsv1.DaemonSetStatus{ObservedGeneration: d.set.Generation, Conditions: d.set.Status.Conditions}
	for _, n := range d.nodes {
		list := slices.Clone(d.byNode[n.Name])
		if !nodeShouldRunDaemonPod(d.set, n).shouldRun {
			if len(list) > 0 {
				s.NumberMisscheduled++
			}
			continue
		}
		s.DesiredNumberScheduled++
		if len(list) == 0 {
			continue
		}
		s.CurrentNumberScheduled++
		sortPods(list)
		if pods.IsReady(list[0]) {
			s.NumberReady++
			if d.available(list[0]) {
				s.NumberAvailable++
			}
		}
		if d.updated(list[0]) {
			s.UpdatedNumberScheduled++
		}
	}
	s.NumberUnavailable = s.DesiredNumberScheduled - s.NumberAvailable
	return s
}
