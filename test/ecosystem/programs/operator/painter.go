package main

import (
	"context"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1ac "k8s.io/client-go/applyconfigurations/core/v1"
	metav1ac "k8s.io/client-go/applyconfigurations/meta/v1"
	"k8s.io/client-go/tools/events"
	ctrl "sigs.k8s.io/controller-runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"
)

const finalizer = "skiff.example/take-down"

// painter reconciles signs. It writes in all the ways that operators do: update, patch and apply.
type painter struct {
	client.Client
	events events.EventRecorder
	pod    string
}

func (p *painter) Reconcile(ctx context.Context, request ctrl.Request) (ctrl.Result, error) {
	s := &signV1{}
	if err := p.Get(ctx, request.NamespacedName, s); err != nil {
		return ctrl.Result{}, client.IgnoreNotFound(err)
	}
	if s.DeletionTimestamp != nil {
		return ctrl.Result{}, p.takeDown(ctx, s)
	}
	return ctrl.Result{}, p.paint(ctx, s)
}

func (p *painter) paint(ctx context.Context, s *signV1) error {
	if controllerutil.AddFinalizer(s, finalizer) {
		if err := p.Update(ctx, s); err != nil {
			return err
		}
	}
	owner := metav1ac.OwnerReference().WithAPIVersion(v1.String()).WithKind("Sign").WithName(s.Name).WithUID(s.UID).WithController(true).WithBlockOwnerDeletion(true)
	board := corev1ac.ConfigMap(s.Name, s.Namespace).WithOwnerReferences(owner).WithData(map[string]string{"text": s.Spec.Text, "color": s.Spec.Color})
	if err := p.Apply(ctx, board, client.FieldOwner("painter"), client.ForceOwnership); err != nil {
		return err
	}
	before := s.DeepCopyObject().(*signV1)
	s.Status.Painter = p.pod
	meta.SetStatusCondition(&s.Status.Conditions, metav1.Condition{Type: "Ready", Status: metav1.ConditionTrue, Reason: "Painted", ObservedGeneration: s.Generation})
	return p.Status().Patch(ctx, s, client.MergeFrom(before))
}

// takeDown leaves the config map to the garbage collector.
func (p *painter) takeDown(ctx context.Context, s *signV1) error {
	if !controllerutil.RemoveFinalizer(s, finalizer) {
		return nil
	}
	p.events.Eventf(s, nil, corev1.EventTypeNormal, "TakenDown", "TakeDown", "took down %q", s.Spec.Text)
	return p.Update(ctx, s)
}
