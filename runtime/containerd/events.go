package containerd

import (
	"context"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"
)

// eventBacklog is the number of events that a subscriber may lag behind. A slower subscriber is
// disconnected and must list again.
const eventBacklog = 1024

var (
	errHubClosed = status.Error(codes.Unavailable, "container runtime is stopping")
	errTooSlow   = status.Error(codes.ResourceExhausted, "container events: subscriber is too slow")
)

// eventHub distributes CRI's events to any number of subscribers through a single CRI subscription.
// CRI replays old events to new subscribers, and can lose events when a subscriber leaves.
type eventHub struct {
	mu     sync.Mutex
	subs   map[*eventSub]struct{}
	closed chan struct{}
	once   sync.Once
}

type eventSub struct {
	c   chan *runtimeapi.ContainerEventResponse
	cut chan struct{}
}

// newEventHub returns a hub that also calls stopped whenever a container or a sandbox has stopped.
func newEventHub(cri criService, stopped func()) *eventHub {
	h := &eventHub{subs: map[*eventSub]struct{}{}, closed: make(chan struct{})}
	// The call ends only when Send fails: at the first event after close, or never.
	go cri.GetContainerEvents(&runtimeapi.GetEventsRequest{}, &eventStream{hub: h, stopped: stopped})
	return h
}

func (h *eventHub) close() {
	h.once.Do(func() { close(h.closed) })
}

func (h *eventHub) publish(e *runtimeapi.ContainerEventResponse) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for s := range h.subs {
		select {
		case s.c <- e:
		default:
			delete(h.subs, s)
			close(s.cut)
		}
	}
}

// subscribe calls handle for each event until ctx is done or the hub is closed.
func (h *eventHub) subscribe(ctx context.Context, subscribed func(), handle func(*runtimeapi.ContainerEventResponse)) error {
	s := &eventSub{c: make(chan *runtimeapi.ContainerEventResponse, eventBacklog), cut: make(chan struct{})}
	h.mu.Lock()
	h.subs[s] = struct{}{}
	h.mu.Unlock()
	defer func() {
		h.mu.Lock()
		delete(h.subs, s)
		h.mu.Unlock()
	}()
	if subscribed != nil {
		subscribed()
	}
	for {
		select {
		case e := <-s.c:
			handle(e)
		case <-s.cut:
			return errTooSlow
		case <-ctx.Done():
			return ctx.Err()
		case <-h.closed:
			return errHubClosed
		}
	}
}

// eventStream implements the server side of GetContainerEvents without a network.
type eventStream struct {
	grpc.ServerStream
	hub     *eventHub
	stopped func()
}

func (s *eventStream) Send(e *runtimeapi.ContainerEventResponse) error {
	select {
	case <-s.hub.closed:
		return errHubClosed
	default:
		if e.ContainerEventType == runtimeapi.ContainerEventType_CONTAINER_STOPPED_EVENT {
			s.stopped()
		}
		s.hub.publish(e)
		return nil
	}
}

func (s *eventStream) Context() context.Context { return context.Background() }
