package problems

import (
	"cmp"
	"context"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/server/registry"
	"skiff/store"
)

// These limit the events that one report reads: about an object, in a namespace, and in all.
const maxEventsOfObject, maxEventsOfNamespace, maxEvents = 8, 400, 2000

// warnings returns the function for rules.Cluster.Warning. The names of events begin with that of their object and end with
// their time, so the store finds the latest ones without an informer.
func (e *Engine) warnings(ctx context.Context) func(metav1.Object) corev1.Event {
	resource, used := corev1.Resource("events"), map[string]int{}
	return func(o metav1.Object) (latest corev1.Event) {
		if used[o.GetNamespace()] >= maxEventsOfNamespace || used[""] >= maxEvents {
			return latest
		}
		var items []store.Item
		_ = eachKey(ctx, e.Raw, registry.Key(resource, o.GetNamespace(), o.GetName()+"."), func(key string, revision int64) { // the snapshot has the error
			items = append(items, store.Item{Key: strings.Clone(key), Revision: revision})
		})
		slices.SortFunc(items, func(a, b store.Item) int { return cmp.Compare(b.Revision, a.Revision) })
		for _, item := range items[:min(len(items), maxEventsOfObject)] {
			used[o.GetNamespace()]++
			used[""]++
			switch event, ok := e.read(ctx, resource, item.Key).(*corev1.Event); {
			case !ok || event.InvolvedObject.UID != o.GetUID():
			case event.Reason == "SuccessfulCreate" || event.Reason == "SawCompletedJob" || event.Reason == "WaitForFirstConsumer":
				return latest // what went wrong before is over
			case event.Type == corev1.EventTypeWarning && event.Reason != "BackOff":
				return *event
			}
		}
		return latest
	}
}
