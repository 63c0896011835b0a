package pod

import (
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"

	"skiff/internal/tracing"
)

// maxTracedSteps ends the trace of a pod that keeps trying to start.
const maxTracedSteps = 100

// startTrace is the trace of a pod's start: from when the node sees the pod until it is no longer Pending.
type startTrace struct {
	root  tracing.Span
	steps int
	// inStep is true if the latest operation has a span.
	inStep bool
}

// traceStep begins the span of an operation, if it is part of a start that is sampled.
func (w *worker) traceStep(ctx context.Context, op, containerName string) (context.Context, tracing.Span) {
	t := &w.trace
	if t.inStep = w.termination == nil && w.shutdown == nil; !t.inStep {
		return ctx, tracing.Span{}
	}
	// A pod with a sandbox was started by an earlier process.
	if t.steps++; t.steps == 1 && w.pod != nil && len(w.runtime.sandboxes) == 0 {
		_, t.root = w.m.cfg.Tracer.Root(ctx, "pod start", w.seen)
		t.root.Set("k8s.pod.uid", string(w.uid))
		t.root.Set("k8s.pod.name", w.pod.Name)
		t.root.Set("k8s.namespace.name", w.pod.Namespace)
	}
	name := op
	switch op {
	case opSetup:
		name = "set up volumes"
	case opSandbox:
		name = "create sandbox"
	case opStart:
		name = "start container"
	case opClaims, opDevices:
		name = "prepare devices"
	}
	ctx, span := t.root.Child(ctx, name)
	span.Set("k8s.container.name", containerName)
	return ctx, span
}

// endTrace ends the trace if the start is over. It waits for a step in progress, because a span that outlasts its parent
// looks like a wrong clock to a collector.
func (w *worker) endTrace() {
	var err error
	switch t := &w.trace; {
	case !t.root.IsOn(), t.inStep && w.op != nil:
		return
	case w.status.Phase == corev1.PodRunning || w.status.Phase == corev1.PodSucceeded:
	case w.termination != nil || w.shutdown != nil:
		err = errors.New("the pod has failed or was stopped")
	case t.steps >= maxTracedSteps:
		err = errors.New("the pod has not started after many attempts")
	default:
		return
	}
	w.trace.root.End(err)
	w.trace.root = tracing.Span{}
}
