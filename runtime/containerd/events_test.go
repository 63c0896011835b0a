package containerd

import (
	"context"
	"errors"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// silentCRI sends no events.
type silentCRI struct{ criService }

func (silentCRI) GetContainerEvents(*runtimeapi.GetEventsRequest, runtimeapi.RuntimeService_GetContainerEventsServer) error {
	return nil
}

func TestEventHub(t *testing.T) {
	h := newEventHub(silentCRI{}, func() {})
	event := func(id string) *runtimeapi.ContainerEventResponse {
		return &runtimeapi.ContainerEventResponse{ContainerId: id}
	}
	h.publish(event("before")) // dropped, because there are no subscribers

	got := make(chan string, 10)
	ended := make(chan error, 2)
	ready := make(chan struct{})
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		ended <- h.subscribe(ctx, func() { close(ready) }, func(e *runtimeapi.ContainerEventResponse) { got <- e.ContainerId })
	}()
	<-ready
	for _, id := range []string{"a", "b"} {
		h.publish(event(id))
	}
	if a, b := <-got, <-got; a != "a" || b != "b" {
		t.Errorf("events %s, %s; want a, b", a, b)
	}
	cancel()
	if err := <-ended; !errors.Is(err, context.Canceled) {
		t.Errorf("ended with %v", err)
	}

	// A subscriber that is too slow is disconnected with an error.
	block, slow := make(chan struct{}), make(chan struct{})
	go func() {
		ended <- h.subscribe(context.Background(), func() { close(slow) }, func(*runtimeapi.ContainerEventResponse) { <-block })
	}()
	<-slow
	for range eventBacklog + 2 {
		h.publish(event("x"))
	}
	close(block)
	if err := <-ended; status.Code(err) != codes.ResourceExhausted {
		t.Errorf("slow subscriber ended with %v", err)
	}

	h.close()
	if err := h.subscribe(context.Background(), nil, nil); status.Code(err) != codes.Unavailable {
		t.Errorf("after close: %v", err)
	}
}
