package migration

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"skiff/internal/protocol/handover"
	"skiff/internal/texts"
)

// maxNames limits the lists in a refusal.
const maxNames = 10

// takeBack holds a node again, so that its box may start k3s. It holds first and checks then, so that no pod leaves in between.
func (s *Service) takeBack(ctx context.Context, n *corev1.Node) error {
	if handover.PhaseOf(n) == handover.Waiting {
		return nil
	}
	plan, err := handover.PlanOf(n)
	if err != nil {
		return err
	}
	if err := s.setPhase(ctx, n, handover.Joining); err != nil {
		return err
	}
	refused := s.checkDisplaced(ctx, n.Name, plan)
	if refused == nil {
		return nil
	}
	if n, err = s.node(ctx, n.Name); err == nil {
		err = s.setPhase(ctx, n, handover.Moved)
	}
	return cmp.Or(err, refused)
}

// checkDisplaced refuses if k3s would run more pods of a workload on the node than Skiff has there, and others have taken their place.
func (s *Service) checkDisplaced(ctx context.Context, node string, plan handover.Plan) error {
	list, err := s.Client.CoreV1().Pods("").List(ctx, metav1.ListOptions{})
	if err != nil {
		return fmt.Errorf("list the pods: %w", err)
	}
	missing, elsewhere := maps.Clone(plan.Pods), map[string]bool{}
	for i := range list.Items {
		p := &list.Items[i]
		switch workload := handover.Workload(p); {
		case plan.Pods[workload] == 0 || !handover.IsActive(p):
		case p.Spec.NodeName != node:
			elsewhere[workload] = true
		case p.DeletionTimestamp == nil:
			missing[workload]--
		}
	}
	maps.DeleteFunc(missing, func(workload string, n int) bool { return n <= 0 || !elsewhere[workload] })
	if len(missing) == 0 {
		return nil
	}
	return refuse("k3s would run %s on this box, while Skiff runs it on another: scale it to 0 in Skiff (k3s keeps its own number), and try again",
		texts.Some(slices.Sorted(maps.Keys(missing)), maxNames))
}

// returned records that Skiff no longer runs on a box.
func (s *Service) returned(ctx context.Context, n *corev1.Node) error {
	if s.IsServer(n.Name) {
		return refuse("%s still counts as a server: run `skiff node remove %s` on another one", n.Name, n.Name)
	}
	if err := s.setPhase(ctx, n, handover.Waiting); err != nil {
		return err
	}
	return s.setNotReady(ctx, n.Name)
}

// setNotReady takes the node's pods out of their Services at once, and lets the box try again.
func (s *Service) setNotReady(ctx context.Context, node string) error {
	patch := `{"status":{"conditions":[{"type":"Ready","status":"False","reason":"KubeletNotReady","message":"the box has gone back to k3s"}]}}`
	_, err := s.Client.CoreV1().Nodes().PatchStatus(ctx, node, []byte(patch))
	return err
}

// checkUndo refuses the undo of the first box, which thaws k3s, while Skiff can run pods on another.
func (s *Service) checkUndo(ctx context.Context, q handover.Request) error {
	nodes, err := s.nodes(ctx)
	if err != nil {
		return err
	}
	if others := names(nodes, q.Node, func(n *corev1.Node) bool { return handover.PhaseOf(n) == "" }); len(others) > 0 {
		if q.OtherBoxes && !slices.ContainsFunc(nodes, func(n *corev1.Node) bool { return handover.PhaseOf(n) != "" }) {
			return refuse("%s", handover.ErrFinished)
		}
		return refuse("Skiff also runs on %s, with no way back to k3s, so applications would run twice: run `skiff uninstall` there first", texts.Some(others, maxNames))
	}
	if others := names(nodes, q.Node, func(n *corev1.Node) bool { return handover.PhaseOf(n) != handover.Waiting }); len(others) > 0 {
		return refuse("this box must go back last, or applications would run twice: first run `skiff migrate undo` on %s", texts.Some(others, maxNames))
	}
	return nil
}

// finish removes the records of the move. Without one box, k3s is no longer a cluster to go back to.
func (s *Service) finish(ctx context.Context, q handover.Request) error {
	nodes, err := s.nodes(ctx)
	if err != nil {
		return err
	}
	if held := names(nodes, "", handover.IsHeld); len(held) > 0 {
		return refuse("not all boxes have moved yet: `skiff status` on a server says how to move or give up %s", texts.Some(held, maxNames))
	}
	if q.Action == handover.CheckFinish {
		return nil
	}
	for _, n := range nodes {
		if handover.PhaseOf(n) == "" {
			continue
		}
		if err := s.annotate(ctx, n, map[string]any{handover.PhaseAnnotation: nil, handover.PlanAnnotation: nil, handover.SecretAnnotation: nil}); err != nil {
			return err
		}
	}
	return nil
}
