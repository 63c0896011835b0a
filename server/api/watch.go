package api

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"skiff/internal/kube/seconds"
	"skiff/server/api/flowcontrol"
	"skiff/server/api/websocket"
	"skiff/server/auth/audit"
	"skiff/server/registry"
)

// watchTimeout is the minimum duration of a watch if the client sets no timeout. The maximum is
// twice as long.
const watchTimeout = 30 * time.Minute

// watch starts a watch. The stream continues it after the call has returned.
func (c *call) watch() error {
	o, err := c.negotiate(c.endpoint.serves)
	if err != nil {
		return err
	}
	if o.media == mediaYAML {
		return notAcceptable("only the following media types are accepted: application/json;stream=watch, application/vnd.kubernetes.protobuf;stream=watch")
	}
	opts, err := c.listOptions(true)
	if err != nil {
		return err
	}
	if c.remote && c.s.draining.Load() { // after a watch that ends at once, clients would list everything again
		return errShuttingDown()
	}
	if err := c.reserveLasting(watchSize + selectorSize(c.r, &opts)); err != nil {
		return err
	}
	s := &stream{s: c.s, ep: c.endpoint, o: o, w: c.rec.ResponseWriter, ctx: c.r.Context(), remote: c.remote}
	if o.shape == table {
		if s.table, err = c.tableOptions(); err != nil {
			return err
		}
	}
	s.until = time.Now().Add(c.watchTime(opts))
	ctx, cancel := context.WithDeadline(c.ctx, s.until)
	defer cancel()
	if err := c.openEvents(ctx, s, &opts); err != nil {
		return c.refuseWatch(ctx, s, err)
	}
	// Count the stream before the client gets a response.
	s.key, s.longKey, s.start, s.record = c.key(), c.longKey(), c.start, c.record
	s.record.Respond(http.StatusOK)
	s.lasting, c.lasting = c.lasting, reservation{}
	if c.remote && c.r.ProtoMajor == 1 { // close the connection even if the client does not read
		_ = http.NewResponseController(s.w).SetWriteDeadline(s.until.Add(answerTimeout))
	}
	c.s.metrics.requests.addLongRunning(s.longKey, 1)
	c.stream = s
	return nil
}

// openEvents starts the stream's watch on the store. The memory for initial events is limited as
// for a list.
func (c *call) openEvents(ctx context.Context, s *stream, opts *listOptions) (err error) {
	initial := opts.SendInitialEvents != nil && *opts.SendInitialEvents
	listed, whole := &c.endpoint.listed[c.listScope()], initial && opts.selector == (registry.Selector{})
	if whole && !c.transient.add(listed.Load()) { // before reading, reserve the size of the last list
		return c.tooMany()
	}
	if initial && c.endpoint.res.Heavy {
		c.spike()
	}
	var refused bool
	s.events, err = c.endpoint.store.Watch(ctx, registry.WatchOptions{
		Namespace: c.info.Namespace, Selector: opts.selector, ResourceVersion: opts.ResourceVersion,
		SendInitialEvents: initial, Bookmarks: opts.AllowWatchBookmarks, Quiet: c.isOwnInformer(opts), Afford: c.transient.follow(&refused),
	})
	if err != nil || !initial {
		return err
	}
	size, largest := s.events.Initial()
	if whole && !refused {
		listed.Store(size)
	}
	if refused || !c.transient.resize(size+eventCopies*largest) {
		s.events.Close()
		return c.tooMany()
	}
	if s.o.shape != partial && s.o.shape != partialList {
		if err := s.events.Prepare(ctx); err != nil {
			s.events.Close()
			return err
		}
	}
	s.initial = &initialList{flow: c.flow, memory: c.transient, endSpike: c.endSpike}
	c.transient, c.endSpike = reservation{}, nil
	return nil
}

// isOwnInformer reports whether a watch is that of an informer in this process. Informers ask for a timeout and for
// bookmarks in case their connection dies, and these have none.
func (c *call) isOwnInformer(opts *listOptions) bool {
	return !c.remote && opts.AllowWatchBookmarks && opts.TimeoutSeconds != nil && *opts.TimeoutSeconds >= 5*60
}

func (c *call) watchTime(opts listOptions) time.Duration {
	// If they watched anew during a burst of work, their objects would keep the pages of that burst in use.
	if c.isOwnInformer(&opts) {
		return 100 * 365 * 24 * time.Hour
	}
	if t := opts.TimeoutSeconds; t != nil && *t > 0 {
		return seconds.Duration(*t)
	}
	return watchTimeout + rand.N(watchTimeout)
}

// endsStream reports whether clients expect this error as an event of the stream.
func endsStream(err error) bool {
	return apierrors.IsResourceExpired(err) || apierrors.IsGone(err) || apierrors.IsTimeout(err)
}

// refuseWatch responds to a watch that cannot start. If the watch timed out while it waited for its
// resourceVersion, the response is an empty stream.
func (c *call) refuseWatch(ctx context.Context, s *stream, err error) error {
	over := ctx.Err() != nil
	if !over && !endsStream(err) || websocket.Requested(c.r) {
		return err
	}
	c.rec.code = http.StatusOK
	defer s.stopStallTimer()
	s.begin()
	if !over {
		s.end(err)
	}
	return nil
}

// stream is the response of a watch. A server has thousands of idle ones, about seven per node. To
// save memory, a stream does not keep the request, and its goroutine waits in run with a shallow
// stack.
type stream struct {
	s      *Server
	ep     *endpoint
	o      output
	w      http.ResponseWriter
	ctx    context.Context // the request's
	events *registry.Watch
	until  time.Time // the watch's timeout
	table  tableOptions
	headed bool // the column definitions of a Table have been sent
	// remote is set for clients outside this process.
	remote bool
	// conn is the connection if other streams share it, else nil.
	conn *connection
	// stall aborts writes that take too long. Nil if no write is active.
	stall *stallTimer

	// initial is set while the stream sends the initial list.
	initial *initialList
	// lasting is the memory that the stream reserves until it ends.
	lasting reservation

	// Used for the audit log and metrics when the stream ends. longKey is for the number of long-running calls.
	key, longKey seriesKey
	start        time.Time
	record       *audit.Record
}

// initialList holds the resources that a stream needs only while it sends the initial list.
type initialList struct {
	flow   flowcontrol.Request
	memory reservation
	// endSpike may be nil.
	endSpike func()
}

func (s *stream) begin() {
	typ := string(s.o.media)
	switch s.o.media {
	case mediaProtobuf:
		typ += ";stream=watch"
	case mediaCBOR:
		typ += "-seq" // RFC 8742
	}
	s.w.Header().Set("Content-Type", typ)
	s.w.WriteHeader(http.StatusOK)
	s.flush()
}

func (s *stream) flush() {
	if f, ok := s.w.(http.Flusher); ok {
		f.Flush()
	}
}

// run writes events until the client, the timeout or the server ends the stream. It drops the
// request's data after the response has started, because a watch can last for an hour.
func (s *stream) run(r *http.Request) {
	defer s.finish()
	if websocket.Requested(r) {
		websocket.Serve(s.w, r, s.protocols(), func(ctx context.Context, out io.Writer) {
			s.w, s.ctx = eventMessages{out}, ctx
			s.follow()
		})
		return
	}
	s.begin()
	r.Header, r.URL, r.RequestURI, r.Host, r.Trailer = nil, nil, "", "", nil
	s.follow()
}

// protocols returns the supported WebSocket subprotocols. Events have the same encoding in all of
// them, which is that of an HTTP response.
func (s *stream) protocols() websocket.Protocols {
	encoding := websocket.Text
	if s.o.media != mediaJSON {
		encoding = websocket.Binary
	}
	return websocket.Protocols{"": encoding, "binary.k8s.io": encoding, "base64.binary.k8s.io": encoding}
}

// eventMessages is the ResponseWriter of a watch over a WebSocket. Each event is a message, and
// there are no headers.
type eventMessages struct{ io.Writer }

// SetWriteDeadline is called by http.ResponseController.
func (e eventMessages) SetWriteDeadline(t time.Time) error {
	if conn, ok := e.Writer.(interface{ SetWriteDeadline(time.Time) error }); ok {
		return conn.SetWriteDeadline(t)
	}
	return http.ErrNotSupported
}

func (eventMessages) Header() http.Header { return http.Header{} }
func (eventMessages) WriteHeader(int)     {}

func (s *stream) follow() {
	timer := time.NewTimer(s.untilNextStep())
	defer timer.Stop()
	rang := false
	for wake := s.step(); wake != nil; wake = s.step() {
		s.releaseInitial()
		if rang {
			rang = false
			timer.Reset(s.untilNextStep())
		}
		select {
		case <-wake:
		case <-timer.C:
			rang = true
		case <-s.ctx.Done():
		case <-s.s.ended:
		case <-s.ep.res.Lifetime.Done():
		}
	}
}

// untilNextStep returns the time until the next bookmark or the timeout. It is never 0, to avoid a
// busy loop if the clock is set back.
func (s *stream) untilNextStep() time.Duration {
	next := s.until
	if due := s.events.Due(); !due.IsZero() && due.Before(next) {
		next = due
	}
	return max(time.Until(next), time.Millisecond)
}

// eventBuffers are buffers for events to be written. Idle watches hold none.
var eventBuffers = sync.Pool{New: func() any { return new([]registry.WatchEvent) }}

// step writes the pending events. It returns a channel that is closed when there may be more, or
// nil if the stream has ended.
func (s *stream) step() <-chan struct{} {
	buffer := eventBuffers.Get().(*[]registry.WatchEvent)
	defer eventBuffers.Put(buffer)
	defer s.stopStallTimer()
	for !s.isOver() {
		events, wake, err := s.events.Poll((*buffer)[:0])
		if err != nil {
			s.end(err)
			return nil
		}
		if len(events) == 0 {
			return wake
		}
		err = s.write(events)
		clear(events)
		*buffer = events
		if err != nil {
			return nil // the client is gone, or has received the error
		}
	}
	if last := s.events.LastBookmark(nil); len(last) > 0 && s.remote && s.ctx.Err() == nil {
		_ = s.write(last) // the client may be gone
	}
	return nil
}

func (s *stream) isOver() bool {
	select {
	case <-s.s.ended:
		return true
	default:
		return s.ctx.Err() != nil || !time.Now().Before(s.until)
	}
}

func (s *stream) write(events []registry.WatchEvent) error {
	for i := range events {
		err := s.writeEvent(&events[i])
		if err != nil {
			return err
		}
	}
	s.flush()
	return nil
}

func (s *stream) writeEvent(e *registry.WatchEvent) error {
	if e.View != nil {
		release, ok := s.reserveEvent(e.View)
		if !ok {
			err := apierrors.NewTooManyRequests("unread watch events of this user take too much memory: read watches faster, or open fewer", 1)
			s.end(err)
			return err
		}
		defer release()
		if s.conn != nil {
			s.conn.noteEvent(e.View.Revision)
		}
	}
	frame, err := s.frame(e)
	if err != nil {
		s.end(apierrors.NewInternalError(err))
		return err
	}
	*e = registry.WatchEvent{} // release the object: only the frame is needed from here
	return s.send(frame)
}

// send writes to the client. Like responseBody.send, it releases the seats meanwhile.
func (s *stream) send(frame []byte) error {
	s.startStallTimer()
	seated := s.initial != nil && s.initial.flow.Leave()
	_, err := s.w.Write(frame)
	if seated {
		s.initial.flow.Resume()
	}
	return err
}

// releaseInitial releases the resources that were held for the initial list.
func (s *stream) releaseInitial() {
	if s.initial != nil {
		s.initial.flow.Leave()
		s.initial.memory.release()
		if s.initial.endSpike != nil {
			s.initial.endSpike()
		}
		s.initial = nil
	}
}

// end writes the error as the stream's last event, unless the client or the timeout ended the
// stream.
func (s *stream) end(err error) {
	if errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return
	}
	status := s.s.statusOf(err, "verb", "watch", "resource", s.ep.gvr.GroupResource())
	status.TypeMeta = metav1.TypeMeta{APIVersion: "v1", Kind: "Status"}
	obj, err := appendAny(nil, output{media: s.o.media}, status)
	if err == nil {
		_ = s.send(appendFrame(nil, s.o.media, watch.Error, obj)) // the client may be gone
		s.flush()
	}
}

// finish ends every stream, even if it panicked.
func (s *stream) finish() {
	if p := recover(); p != nil {
		s.s.logPanic(p, "verb", "watch", "resource", s.ep.gvr.GroupResource())
	}
	s.stopStallTimer()
	s.releaseInitial()
	s.lasting.release()
	s.events.Close()
	s.record.End(http.StatusOK)
	s.s.metrics.streamed(s)
}
