package pod

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/record"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/runtime/cri"
)

// TestCanceledStartIsNoFailure checks that a pod that is deleted while its container starts shows no error.
func TestCanceledStartIsNoFailure(t *testing.T) {
	events := record.NewFakeRecorder(1)
	m := &Manager{cfg: Config{Events: events}}
	ctx, cancel := context.WithCancel(t.Context())
	r := startRequest{pod: &corev1.Pod{}, container: &corev1.Container{Name: "main"}}
	if err := m.failedStart(ctx, r, reasonRunError, errors.New("no such file")); err.reason != reasonRunError || len(events.Events) != 1 {
		t.Errorf("a failure: %v, %d events", err, len(events.Events))
	}
	<-events.Events
	cancel()
	if err := m.failedStart(ctx, r, reasonRunError, context.Canceled); err.reason != "" || len(events.Events) != 0 {
		t.Errorf("a canceled start: %v, %d events", err, len(events.Events))
	}
}

// slowRuntime takes some time to start a container.
type slowRuntime struct {
	cri.Runtime
	delay time.Duration
}

func (r slowRuntime) StartContainer(ctx context.Context, _ *runtimeapi.StartContainerRequest) (*runtimeapi.StartContainerResponse, error) {
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-time.After(r.delay):
		return &runtimeapi.StartContainerResponse{}, nil
	}
}

// TestStartIsCompleted checks that the runtime completes the start of a container if the pod is deleted or
// the kubelet stops meanwhile.
func TestStartIsCompleted(t *testing.T) {
	for _, test := range []struct {
		name   string
		delay  time.Duration
		stops  bool // the kubelet stops, which also cancels all starts
		before bool // the pod is deleted before the start
		want   error
	}{
		{name: "deleted", delay: time.Minute},
		{name: "deleted, but the runtime hangs", delay: time.Hour, want: context.Canceled},
		{name: "stopped", delay: stopDelay / 2, stops: true},
		{name: "stopped, but the runtime hangs", delay: time.Minute, stops: true, want: context.Canceled},
		{name: "deleted before", before: true, want: context.Canceled},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				running, stop := context.WithCancel(t.Context())
				defer stop()
				ctx, remove := context.WithCancel(running)
				defer remove()
				m := &Manager{cfg: Config{Runtime: slowRuntime{delay: test.delay}}, ctx: running}
				switch {
				case test.before:
					remove()
				case test.stops:
					time.AfterFunc(time.Millisecond, stop)
				default:
					time.AfterFunc(time.Millisecond, remove)
				}
				if err := m.runContainer(ctx, running, "c"); !errors.Is(err, test.want) {
					t.Errorf("got %v, want %v", err, test.want)
				}
			})
		})
	}
}
