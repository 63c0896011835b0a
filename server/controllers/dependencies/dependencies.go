// Package dependencies tells nodes when the Jobs and pods that a pod depends on are there; see podoptions.DependenciesMet.
package dependencies

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"
	batchlisters "k8s.io/client-go/listers/batch/v1"
	corelisters "k8s.io/client-go/listers/core/v1"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/kube/informers"
	"skiff/internal/kube/podoptions"
	"skiff/internal/protocol/containeroptions"
	"skiff/server/controllers/reconcile"
	"skiff/server/controllers/reconcile/jobs"
	"skiff/server/controllers/reconcile/pods"
)

// byWaiting is the index of the pods that lack the condition, by namespace.
const byWaiting = "dependencies"

// New returns the controller. Its keys are namespaces.
func New(client kubernetes.Interface, f informers.Factory) (reconcile.Controller, error) {
	informer := f.Pods().Informer()
	r := &reconciler{client: client, index: informer.GetIndexer(), pods: f.Pods().Lister(), jobs: f.Jobs().Lister()}
	if r.index.GetIndexers()[byWaiting] == nil {
		if err := informer.AddIndexers(cache.Indexers{byWaiting: waitingKeys}); err != nil {
			return reconcile.Controller{}, fmt.Errorf("index pods: %w", err)
		}
	}
	keys := func(old, new any, enqueue func(string)) {
		if o, ok := cmp.Or(new, old).(metav1.Object); ok {
			if waiting, _ := r.index.IndexKeys(byWaiting, o.GetNamespace()); len(waiting) > 0 {
				enqueue(o.GetNamespace())
			}
		}
	}
	return reconcile.Controller{
		Name: "dependencies", Reconciler: r,
		Sources: []reconcile.Source{{Informer: informer, Keys: keys}, {Informer: f.Jobs().Informer(), Keys: keys}},
	}, nil
}

func waitingKeys(obj any) ([]string, error) {
	if pod, ok := obj.(*corev1.Pod); ok && pods.IsActive(pod) && !podoptions.HasCondition(pod, podoptions.DependenciesMet) && len(outside(pod)) > 0 {
		return []string{pod.Namespace}, nil
	}
	return nil, nil
}

// outside leaves out the pod's own containers, which its node sees.
func outside(pod *corev1.Pod) (list []containeroptions.Dependency) {
	for _, o := range podoptions.All(pod) {
		list = append(list, o.DependsOn...)
	}
	return slices.DeleteFunc(list, func(d containeroptions.Dependency) bool {
		return d.Job == "" && d.App == pod.Labels[podoptions.AppLabel]
	})
}

type reconciler struct {
	client kubernetes.Interface
	index  cache.Indexer
	pods   corelisters.PodLister
	jobs   batchlisters.JobLister
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, namespace string) (reconcile.Result, error) {
	waiting, _ := r.index.ByIndex(byWaiting, namespace) // the index exists
	all, _ := r.pods.Pods(namespace).List(labels.Everything())
	apps := map[string][]*corev1.Pod{}
	for _, pod := range all {
		app := pod.Labels[podoptions.AppLabel]
		apps[app] = append(apps[app], pod)
	}
	known := map[containeroptions.Dependency]bool{}
	isMissing := func(d containeroptions.Dependency) bool {
		if _, ok := known[d]; !ok {
			known[d] = d.Job != "" && r.isComplete(namespace, d.Job) || d.Job == "" && podoptions.IsMet(d, apps[d.App])
		}
		return !known[d]
	}
	var errs []error
	for _, obj := range waiting {
		if pod := obj.(*corev1.Pod); !slices.ContainsFunc(outside(pod), isMissing) {
			patch := fmt.Appendf(nil, `{"metadata":{"uid":%q},"status":{"conditions":[{"type":%q,"status":"True"}]}}`, pod.UID, podoptions.DependenciesMet)
			_, err := r.client.CoreV1().Pods(namespace).Patch(ctx, pod.Name, types.StrategicMergePatchType, patch, metav1.PatchOptions{}, "status")
			errs = append(errs, reconcile.IgnoreNotFound(err))
		}
	}
	return reconcile.Result{}, errors.Join(errs...)
}

func (r *reconciler) isComplete(namespace, name string) bool {
	job, err := r.jobs.Jobs(namespace).Get(name)
	return err == nil && jobs.IsFinished(job) && jobs.FinishedCondition(job).Type == batchv1.JobComplete
}
