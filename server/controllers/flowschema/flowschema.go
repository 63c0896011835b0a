// Package flowschema maintains the default FlowSchemas and PriorityLevelConfigurations. It also
// reports in each FlowSchema's status whether its priority level exists. Package flowcontrol
// implements their effect.
package flowschema

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	flowcontrolv1 "k8s.io/api/flowcontrol/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apiserver/pkg/apis/flowcontrol/bootstrap"
	"k8s.io/client-go/kubernetes"
	flowcontrollisters "k8s.io/client-go/listers/flowcontrol/v1"
	"k8s.io/utils/clock"

	"skiff/internal/kube/informers"
	"skiff/server/controllers/reconcile"
)

// New returns the controllers of both kinds. Their keys are object names.
func New(client kubernetes.Interface, f informers.Factory, clk clock.PassiveClock) []reconcile.Controller {
	schemas, levels := f.FlowSchemas(), f.PriorityLevelConfigurations()
	r := &reconciler{client: client, schemas: schemas.Lister(), levels: levels.Lister(), clock: clk}
	return []reconcile.Controller{
		{
			Name: "priority-level-configuration", Reconciler: reconcile.Func(r.reconcileLevel),
			Sources: []reconcile.Source{reconcile.For(levels.Informer())}, Keys: names(defaultLevels),
		},
		{
			Name: "flow-schema", Reconciler: reconcile.Func(r.reconcileSchema), Keys: names(defaultSchemas),
			Sources: []reconcile.Source{
				reconcile.For(schemas.Informer()),
				reconcile.Watch(levels.Informer(), func(old, new *flowcontrolv1.PriorityLevelConfiguration, enqueue func(string)) {
					if old != nil && new != nil {
						return
					}
					all, err := r.schemas.List(labels.Everything())
					if err != nil {
						return
					}
					for _, s := range all {
						enqueue(s.Name)
					}
				}),
			},
		},
	}
}

var (
	defaultSchemas = slices.Concat(bootstrap.MandatoryFlowSchemas, bootstrap.SuggestedFlowSchemas)
	defaultLevels  = slices.Concat(bootstrap.MandatoryPriorityLevelConfigurations, bootstrap.SuggestedPriorityLevelConfigurations)
)

func names[T metav1.Object](list []T) []string {
	out := make([]string, len(list))
	for i, o := range list {
		out[i] = o.GetName()
	}
	return out
}

func find[T metav1.Object](list []T, name string) (o T, ok bool) {
	i := slices.IndexFunc(list, func(o T) bool { return o.GetName() == name })
	if i < 0 {
		return o, false
	}
	return list[i], true
}

type reconciler struct {
	client  kubernetes.Interface
	schemas flowcontrollisters.FlowSchemaLister
	levels  flowcontrollisters.PriorityLevelConfigurationLister
	clock   clock.PassiveClock
}

// reconcileLevel creates and updates a default priority level.
func (r *reconciler) reconcileLevel(ctx context.Context, name string) (reconcile.Result, error) {
	want, ok := find(defaultLevels, name)
	if !ok {
		return reconcile.Result{}, nil
	}
	client := r.client.FlowcontrolV1().PriorityLevelConfigurations()
	have, err := r.levels.Get(name)
	if apierrors.IsNotFound(err) {
		_, err = client.Create(ctx, want.DeepCopy(), metav1.CreateOptions{})
		return reconcile.Result{}, ignoreAlreadyExists(err)
	}
	if err != nil || !managed(have, bootstrap.MandatoryPriorityLevelConfigurations) || apiequality.Semantic.DeepEqual(have.Spec, want.Spec) {
		return reconcile.Result{}, err
	}
	update := have.DeepCopy()
	update.Spec = *want.Spec.DeepCopy()
	_, err = client.Update(ctx, update, metav1.UpdateOptions{})
	return reconcile.Result{}, err
}

// reconcileSchema creates and updates a default FlowSchema, and updates the status of all of them.
func (r *reconciler) reconcileSchema(ctx context.Context, name string) (reconcile.Result, error) {
	want, ours := find(defaultSchemas, name)
	client := r.client.FlowcontrolV1().FlowSchemas()
	have, err := r.schemas.Get(name)
	if apierrors.IsNotFound(err) && ours {
		_, err = client.Create(ctx, want.DeepCopy(), metav1.CreateOptions{})
		return reconcile.Result{}, ignoreAlreadyExists(err)
	}
	if err != nil {
		return reconcile.Result{}, reconcile.IgnoreNotFound(err)
	}
	if ours && managed(have, bootstrap.MandatoryFlowSchemas) && !apiequality.Semantic.DeepEqual(have.Spec, want.Spec) {
		update := have.DeepCopy()
		update.Spec = *want.Spec.DeepCopy()
		_, err = client.Update(ctx, update, metav1.UpdateOptions{})
		return reconcile.Result{}, err // the update triggers another reconcile
	}
	return reconcile.Result{}, r.updateStatus(ctx, have)
}

// managed reports whether changes to a default object are reverted. This is always true for
// mandatory objects. For others it depends on the auto-update annotation; without it, they are
// managed until somebody changes them.
func managed[T metav1.Object](have metav1.Object, mandatory []T) bool {
	if _, ok := find(mandatory, have.GetName()); ok {
		return true
	}
	auto, err := strconv.ParseBool(have.GetAnnotations()[flowcontrolv1.AutoUpdateAnnotationKey])
	if err != nil {
		return have.GetGeneration() == 1
	}
	return auto
}

// updateStatus updates the condition that reports whether the priority level is missing.
func (r *reconciler) updateStatus(ctx context.Context, s *flowcontrolv1.FlowSchema) error {
	level := s.Spec.PriorityLevelConfiguration.Name
	want := flowcontrolv1.FlowSchemaCondition{
		Type: flowcontrolv1.FlowSchemaConditionDangling, Status: flowcontrolv1.ConditionFalse, Reason: "Found",
		Message: fmt.Sprintf("This FlowSchema references the PriorityLevelConfiguration object named %q and it exists", level),
	}
	if _, err := r.levels.Get(level); apierrors.IsNotFound(err) {
		want.Status, want.Reason = flowcontrolv1.ConditionTrue, "NotFound"
		want.Message = fmt.Sprintf("This FlowSchema references the PriorityLevelConfiguration object named %q but there is no such object", level)
	} else if err != nil {
		return err
	}
	update := s.DeepCopy()
	i := slices.IndexFunc(s.Status.Conditions, func(c flowcontrolv1.FlowSchemaCondition) bool { return c.Type == want.Type })
	if i < 0 {
		i = len(s.Status.Conditions)
		update.Status.Conditions = append(update.Status.Conditions, flowcontrolv1.FlowSchemaCondition{})
	}
	have := &update.Status.Conditions[i]
	want.LastTransitionTime = have.LastTransitionTime
	if *have == want {
		return nil
	}
	want.LastTransitionTime = metav1.NewTime(r.clock.Now())
	*have = want
	_, err := r.client.FlowcontrolV1().FlowSchemas().UpdateStatus(ctx, update, metav1.UpdateOptions{})
	return reconcile.IgnoreNotFound(err)
}

// ignoreAlreadyExists returns nil if err means that the object exists, because another server or an
// earlier run may have created it.
func ignoreAlreadyExists(err error) error {
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	return err
}
