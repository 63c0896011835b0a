package helm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/client-go/tools/cache"

	"skiff/internal/protocol/helmchart"
	"skiff/server/controllers/reconcile"
)

// finalizer keeps a chart until its release is removed.
const finalizer = "skiff.io/helm-release"

type reconciler struct {
	Config
	charts   cache.SharedIndexInformer
	failures failures
}

// Reconcile implements reconcile.Reconciler.
func (r *reconciler) Reconcile(ctx context.Context, key string) (reconcile.Result, error) {
	chart := &helmchart.Chart{}
	if found, err := r.get(ctx, helmchart.Charts, key, chart); err != nil {
		return reconcile.Result{}, err
	} else if !found {
		r.failures.Delete(key)
		return reconcile.Result{}, nil
	}
	if !helmchart.IsManaged(chart) || !r.HasOwnDefinition(ctx) {
		return reconcile.Result{}, r.letGo(ctx, chart)
	}
	work := r.deploy
	if chart.DeletionTimestamp != nil {
		work = r.remove
	} else if err := r.claim(ctx, chart); err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	wait, err := work(ctx, chart)
	if failure, ok := errors.AsType[*helmchart.Failure](err); ok {
		err = r.reportFailure(ctx, chart, failure)
	}
	return reconcile.Result{RequeueAfter: wait}, reconcile.IgnoreNotFound(err)
}

// deploy brings the release up to date. It returns when to look again. A *helmchart.Failure is for the user.
func (r *reconciler) deploy(ctx context.Context, chart *helmchart.Chart) (time.Duration, error) {
	if owner := r.earlierOwner(chart); owner != nil {
		return 0, helmchart.Fail("Conflict", "the release %s belongs to the HelmChart %s: delete one of them", releaseKey(chart), reconcile.Key(owner))
	}
	var config helmchart.Config
	if _, err := r.get(ctx, helmchart.Configs, reconcile.Key(chart), &config); err != nil {
		return 0, err
	}
	objects := r.objects(ctx, chart.Namespace)
	release, err := helmchart.NewRelease(chart, config.Spec, objects)
	if err != nil {
		return invalid(err)
	}
	last, err := r.lastRevision(ctx, release)
	if err != nil {
		return 0, err
	}
	known := chart.Status.Release
	current := last.status == "deployed" && last.hash == release.Hash()
	if current && known != nil && known.Namespace == release.Namespace && known.Revision == last.number {
		r.failures.Delete(reconcile.Key(chart))
		return 0, r.reportDeployed(ctx, chart, known)
	}
	if err := release.Source.ReadCredentials(&chart.Spec, objects); err != nil && !current {
		return invalid(err)
	}
	request := helmchart.Request{Deploy: release}
	if wait, ok := r.failures.wait(chart, request, last); ok {
		return wait, nil
	}
	if wait := r.foreignWork(chart, release, last); wait > 0 {
		return wait, r.reportProgress(ctx, chart, reasonWaiting, "the release is "+last.status+", so someone else may be running Helm")
	}
	if !current {
		if err := r.reportProgress(ctx, chart, reasonDeploying, "Helm is running"); err != nil {
			return 0, err
		}
	}
	result, wait, err := r.run(ctx, chart, release, request)
	if err != nil {
		return wait, err
	}
	if known != nil && known.Namespace != release.Namespace {
		r.event(chart, corev1.EventTypeWarning, "ReleaseLeft", fmt.Sprintf("The earlier release in the namespace %s is still installed; `helm uninstall` removes it, and deletes the PVCs in its templates", known.Namespace))
	}
	return 0, r.reportDeployed(ctx, chart, result.Revision)
}

// invalid returns the result for settings that cannot be read. Not all of their objects trigger the controller.
func invalid(err error) (time.Duration, error) {
	if _, ok := errors.AsType[*apierrors.StatusError](err); ok {
		return 0, err
	}
	return time.Minute, helmchart.Fail("InvalidSettings", "%v", err)
}

// foreignWork returns how long a pending revision may still belong to a user's Helm. It is 0 if this
// controller has left the revision, when it was interrupted or when it ended Helm.
func (r *reconciler) foreignWork(chart *helmchart.Chart, release *helmchart.Release, last revision) time.Duration {
	deployed := meta.FindStatusCondition(chart.Status.Conditions, conditionDeployed)
	if !strings.HasPrefix(last.status, "pending-") || deployed != nil && deployed.Reason == reasonDeploying || r.failures.hasLeft(chart, last) {
		return 0
	}
	if age := time.Since(last.created); age >= 0 { // otherwise a clock was wrong
		return release.Timeout - age
	}
	return 0
}

// remove uninstalls the release of a chart that is being deleted. Its results are those of deploy.
func (r *reconciler) remove(ctx context.Context, chart *helmchart.Chart) (time.Duration, error) {
	if !slices.Contains(chart.Finalizers, finalizer) {
		return 0, nil
	}
	release := helmchart.NewTarget(chart)
	last, err := r.lastRevision(ctx, release)
	if err != nil {
		return 0, err
	}
	if last.number == 0 || r.earlierOwner(chart) != nil {
		return 0, r.letGo(ctx, chart)
	}
	request := helmchart.Request{Uninstall: release}
	if wait, ok := r.failures.wait(chart, request, last); ok {
		return wait, nil
	}
	if err := r.reportProgress(ctx, chart, reasonUninstalling, "Helm is running"); err != nil {
		return 0, err
	}
	if _, wait, err := r.run(ctx, chart, release, request); err != nil {
		return wait, err
	}
	r.event(chart, corev1.EventTypeNormal, "Uninstalled", "Uninstalled the release "+releaseKey(chart))
	return 0, r.letGo(ctx, chart)
}

// run runs Helm for a limited time. After a failure, it returns the time until the next attempt.
func (r *reconciler) run(ctx context.Context, chart *helmchart.Chart, release *helmchart.Release, request helmchart.Request) (helmchart.Result, time.Duration, error) {
	limit := 3 * release.Timeout // hooks before and after, and the rest
	limited, cancel := context.WithTimeoutCause(ctx, limit,
		helmchart.Fail("TimedOut", "Helm did not finish within %v: check the chart's hooks and templates, or raise spec.timeout", limit))
	defer cancel()
	result, err := r.Helm.Run(limited, chart, request)
	for _, warning := range result.Warnings {
		r.event(chart, corev1.EventTypeWarning, "Warning", warning)
	}
	r.reportKept(chart, result.Kept)
	if err == nil || ctx.Err() != nil {
		r.failures.Delete(reconcile.Key(chart))
		return result, 0, ctx.Err()
	}
	failure, ok := errors.AsType[*helmchart.Failure](err)
	if !ok {
		failure = helmchart.Fail("Failed", "%v", err)
	}
	left, _ := r.lastRevision(ctx, release) // if it is not known, the next attempt is only sooner
	wait := r.failures.add(chart, request, left)
	switch {
	case request.Uninstall != nil:
		failure = helmchart.Fail(failure.Reason, "%s (to delete the HelmChart without its release, annotate it with %s)", failure, helmchart.UnmanagedAnnotation)
	case wait == 0:
		failure = helmchart.Fail(failure.Reason, "%s (spec.backOffLimit is reached, so the next attempt needs a change)", failure)
	}
	return result, wait, failure
}

// earlierOwner returns an older chart for the same release, or nil.
func (r *reconciler) earlierOwner(chart *helmchart.Chart) *helmchart.Chart {
	for _, other := range reconcile.ByIndex[helmchart.Chart](r.charts, byRelease, releaseKey(chart)) {
		// Creation times only have seconds, so first see who has the release.
		order := cmp.Or(cmp.Compare(rank(other), rank(chart)), other.CreationTimestamp.Compare(chart.CreationTimestamp.Time), cmp.Compare(other.Namespace, chart.Namespace))
		if other.Namespace != chart.Namespace && helmchart.IsManaged(other) && order < 0 {
			return other
		}
	}
	return nil
}

// rank is lower for a chart that has deployed its release.
func rank(c *helmchart.Chart) int {
	if known := c.Status.Release; known != nil && known.Namespace == c.ReleaseNamespace() {
		return 0
	}
	return 1
}
