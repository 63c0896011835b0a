package daemonset

import (
	"maps"

	corev1 "k8s.io/api/core/v1"
)

// findUpdatedPods returns a node's live pods of the latest and of an older revision. It returns
// false if there are several of either; manage deletes the surplus.
func (d *syncState) findUpdatedPods(list []*corev1.Pod) (latest, older *corev1.Pod, ok bool) {
	for _, p := range list {
		if p.DeletionTimestamp != nil {
			continue
		}
		place := &older
		if d.updated(p) {
			place = &latest
		}
		if *place != nil {
			return nil, nil, false
		}
		*place = p
	}
	return latest, older, true
}

// rollingUpdate selects old pods to delete, or nodes on which a new pod starts before the old one
// is deleted.
func (d *syncState) rollingUpdate() {
	lists := map[string][]*corev1.Pod{}
	fits := map[string]nodeFit{}
	desired := 0
	maps.Copy(lists, d.byNode)
	for _, n := range d.nodes {
		f := nodeShouldRunDaemonPod(d.set, n)
		fits[n.Name] = f
		if f.shouldRun {
			desired++
			if _, ok := lists[n.Name]; !ok {
				lists[n.Name] = nil
			}
		}
	}
	if surge, unavailable := d.limits(desired); surge == 0 {
		d.rollWithMaxUnavailable(lists, unavailable)
	} else {
		d.rollWithMaxSurge(lists, fits, desired, surge)
	}
}

// rollWithMaxUnavailable deletes old pods before their replacements are created, within
// maxUnavailable. Old pods that are not available are always deleted.
func (d *syncState) rollWithMaxUnavailable(lists map[string][]*corev1.Pod, maxUnavailable int) {
	var candidates []*corev1.Pod
	missing := 0
	for _, list := range lists {
		latest, older, ok := d.findUpdatedPods(list)
		switch {
		case !ok, latest == nil && older == nil, latest != nil && older != nil:
			missing++
		case latest != nil:
			if !d.available(latest) {
				missing++
			}
		case !d.available(older):
			d.delete = append(d.delete, older)
			missing++
		default:
			candidates = append(candidates, older)
		}
	}
	sortPods(candidates)
	d.delete = append(d.delete, candidates[:max(0, min(len(candidates), maxUnavailable-missing))]...)
}

// rollWithMaxSurge creates new pods next to old ones, within maxSurge, and deletes the old ones
// when the new ones are available. On nodes where no new pod may start, it deletes old pods only
// while enough others are available.
func (d *syncState) rollWithMaxSurge(lists map[string][]*corev1.Pod, fits map[string]nodeFit, desired, maxSurge int) {
	var candidates []string
	var unfit []*corev1.Pod
	surging, available := 0, 0
	for name, list := range lists {
		latest, older, ok := d.findUpdatedPods(list)
		if !ok {
			surging++
			continue
		}
		if older != nil && d.available(older) || older == nil && latest != nil && d.available(latest) {
			available++
		}
		switch {
		case older == nil:
		case latest != nil && d.available(latest):
			d.delete = append(d.delete, older)
		case latest != nil:
			surging++
		case !d.available(older) && !fits[name].shouldRun:
			d.delete = append(d.delete, older)
		case !d.available(older):
			d.create = append(d.create, name)
		case !fits[name].shouldRun:
			unfit = append(unfit, older)
		default:
			candidates = append(candidates, name)
		}
	}
	d.create = append(d.create, candidates[:max(0, min(len(candidates), maxSurge-surging))]...)
	d.delete = append(d.delete, unfit[:max(0, min(len(unfit), available-desired))]...)
}
