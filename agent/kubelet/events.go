package kubelet

import (
	"sync"
	"sync/atomic"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/kubernetes/scheme"
	typedv1 "k8s.io/client-go/kubernetes/typed/core/v1"
	"k8s.io/client-go/tools/record"

	"skiff/internal/host/memory"
)

// events records the events of the node and its pods.
type events struct {
	recorder record.EventRecorder
	ref      atomic.Pointer[corev1.ObjectReference]
	deps     Deps

	mu          sync.Mutex
	broadcaster record.EventBroadcaster
	recording   watch.Interface
}

func newEvents(cfg Config, deps Deps) *events {
	e := &events{recorder: deps.Recorder, deps: deps}
	// Like upstream, use the node's name in place of its UID until that is known.
	e.setNodeRef(cfg.NodeName, types.UID(cfg.NodeName))
	if e.recorder == nil {
		// The caches of similar events have room for this node's pods, not for 4,096.
		e.broadcaster = record.NewBroadcaster(record.WithCorrelatorOptions(record.CorrelatorOptions{LRUCacheSize: 4 * cfg.Options.MaxPods}))
		e.recorder = e.broadcaster.NewRecorder(scheme.Scheme, corev1.EventSource{Component: "kubelet", Host: cfg.NodeName})
	}
	return e
}

// start writes events with the client until stop is called.
func (e *events) start() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.broadcaster == nil {
		return
	}
	sink := &eventSink{EventSink: &typedv1.EventSinkImpl{Interface: e.deps.Client.CoreV1().Events("")}}
	earlier := e.recording
	// Only a new recording forgets earlier events.
	sink.burst.Size, sink.burst.Over = 128, e.start
	if e.recording = e.broadcaster.StartRecordingToSink(sink); earlier != nil {
		earlier.Stop()
	}
}

// eventSink counts new events.
type eventSink struct {
	record.EventSink
	burst memory.Burst
}

func (s *eventSink) Create(event *corev1.Event) (*corev1.Event, error) {
	s.burst.Add(1)
	return s.EventSink.Create(event)
}

// stop ends recording. It must be called after everything that records events has stopped.
func (e *events) stop() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.broadcaster != nil {
		e.broadcaster.Shutdown()
		e.broadcaster = nil
	}
}

// setNodeRef sets the object reference for events about the node.
func (e *events) setNodeRef(node string, uid types.UID) {
	e.ref.Store(&corev1.ObjectReference{Kind: "Node", APIVersion: "v1", Name: node, UID: uid})
}

// nodeStatus records that the node's status has changed.
func (e *events) nodeStatus(reason string) {
	e.node(corev1.EventTypeNormal, reason, "Node "+e.ref.Load().Name+" status is now: "+reason)
}

// node records an event about the node.
func (e *events) node(kind, reason, message string) {
	e.recorder.Event(e.ref.Load(), kind, reason, message)
}

// Recorder returns the recorder of the kubelet's events, for other components of its node.
func (k *Kubelet) Recorder() record.EventRecorder { return k.events.recorder }
