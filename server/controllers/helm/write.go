package helm

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"skiff/internal/printable"
	"skiff/internal/protocol/helmchart"
	"skiff/server/controllers/reconcile"
)

const (
	conditionDeployed = "Deployed"
	// conditionFailed is that of k3s. It stays true during further attempts.
	conditionFailed = "Failed"

	reasonDeployed     = "Deployed"
	reasonDeploying    = "Deploying"
	reasonUninstalling = "Uninstalling"
	reasonWaiting      = "Waiting"
)

type object = map[string]any

// patch sends a merge patch. It updates the chart's resourceVersion only together with the finalizers, which it guards.
func (r *reconciler) patch(ctx context.Context, chart *helmchart.Chart, patch object, subresource ...string) error {
	text, err := json.Marshal(patch)
	if err != nil {
		return err
	}
	now, err := r.Dynamic.Resource(helmchart.Charts).Namespace(chart.Namespace).
		Patch(ctx, chart.Name, types.MergePatchType, text, metav1.PatchOptions{FieldManager: "skiff"}, subresource...)
	if err == nil {
		chart.ResourceVersion, chart.Finalizers = now.GetResourceVersion(), now.GetFinalizers()
	}
	return err
}

// claim adds the finalizer, and the annotation that keeps other controllers away.
func (r *reconciler) claim(ctx context.Context, chart *helmchart.Chart) error {
	if reconcile.NeedsFinalizer(chart, finalizer) {
		reconcile.ToggleFinalizer(chart, finalizer)
	} else if chart.Annotations[helmchart.ManagedByAnnotation] != "" {
		return nil
	}
	return r.patch(ctx, chart, object{"metadata": object{
		"resourceVersion": chart.ResourceVersion, "finalizers": chart.Finalizers, "annotations": object{helmchart.ManagedByAnnotation: helmchart.Manager},
	}})
}

// letGo removes the finalizer, and the conditions, which nothing would keep true.
func (r *reconciler) letGo(ctx context.Context, chart *helmchart.Chart) error {
	if !slices.Contains(chart.Finalizers, finalizer) {
		return nil
	}
	if chart.DeletionTimestamp == nil && meta.FindStatusCondition(chart.Status.Conditions, conditionDeployed) != nil {
		return r.patch(ctx, chart, object{"status": object{"conditions": nil}}, "status") // this triggers the next step
	}
	reconcile.ToggleFinalizer(chart, finalizer)
	return reconcile.IgnoreNotFound(r.patch(ctx, chart, object{"metadata": object{"resourceVersion": chart.ResourceVersion, "finalizers": chart.Finalizers}}))
}

// report sets conditions and the deployed revision, which may be nil, and reports whether that has changed anything.
func (r *reconciler) report(ctx context.Context, chart *helmchart.Chart, deployed *helmchart.Revision, conditions ...metav1.Condition) (bool, error) {
	status := &chart.Status
	changed := deployed != nil && (status.Release == nil || *status.Release != *deployed)
	status.Release = cmp.Or(deployed, status.Release)
	for _, c := range conditions {
		c.ObservedGeneration = chart.Generation
		changed = meta.SetStatusCondition(&status.Conditions, c) || changed
	}
	if !changed {
		return false, nil
	}
	return true, r.patch(ctx, chart, object{"status": status}, "status")
}

func (r *reconciler) reportProgress(ctx context.Context, chart *helmchart.Chart, reason, message string) error {
	_, err := r.report(ctx, chart, nil, metav1.Condition{Type: conditionDeployed, Status: metav1.ConditionFalse, Reason: reason, Message: message})
	return err
}

func (r *reconciler) reportDeployed(ctx context.Context, chart *helmchart.Chart, d *helmchart.Revision) error {
	message := fmt.Sprintf("%s %s is revision %d of the release %s", d.Chart, d.Version, d.Revision, releaseKey(chart))
	changed, err := r.report(ctx, chart, d,
		metav1.Condition{Type: conditionDeployed, Status: metav1.ConditionTrue, Reason: reasonDeployed, Message: message},
		metav1.Condition{Type: conditionFailed, Status: metav1.ConditionFalse, Reason: reasonDeployed})
	if changed && err == nil {
		r.event(chart, corev1.EventTypeNormal, reasonDeployed, message)
	}
	return err
}

func (r *reconciler) reportFailure(ctx context.Context, chart *helmchart.Chart, f *helmchart.Failure) error {
	message := printable.Text(f.Message) // it can come from a chart or a repository
	changed, err := r.report(ctx, chart, nil,
		metav1.Condition{Type: conditionDeployed, Status: metav1.ConditionFalse, Reason: f.Reason, Message: message},
		metav1.Condition{Type: conditionFailed, Status: metav1.ConditionTrue, Reason: f.Reason, Message: message})
	if changed && err == nil {
		r.event(chart, corev1.EventTypeWarning, f.Reason, message)
	}
	return err
}

// maxKept limits the objects that an event names.
const maxKept = 20

// reportKept records a single event, because further ones about the same chart may be dropped.
func (r *reconciler) reportKept(chart *helmchart.Chart, kept map[string]string) {
	if len(kept) == 0 {
		return
	}
	var list []string
	for _, name := range slices.Sorted(maps.Keys(kept)) {
		list = append(list, name+" ("+kept[name]+")")
	}
	if more := len(list) - maxKept; more > 0 {
		list = append(list[:maxKept], fmt.Sprintf("and %d more", more))
	}
	r.event(chart, corev1.EventTypeWarning, "ObjectsKept", printable.Text("Not deleted: "+strings.Join(list, ", ")+". Delete them yourself if you no longer need them"))
}

func (r *reconciler) event(chart *helmchart.Chart, eventType, reason, message string) {
	r.Events.Event(&corev1.ObjectReference{
		APIVersion: helmchart.Charts.GroupVersion().String(), Kind: "HelmChart", Namespace: chart.Namespace, Name: chart.Name, UID: chart.UID,
	}, eventType, reason, message)
}
