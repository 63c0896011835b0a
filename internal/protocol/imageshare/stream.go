package imageshare

import (
	"context"
	"fmt"
	"io"
	"time"
)

const (
	// queueTimeout is how long a download may wait at a server that is busy with others.
	queueTimeout = 2 * time.Minute
	// maxTransfer is how long a node may take for one layer if there is another source.
	maxTransfer = 10 * time.Minute
)

// pace is the least that a node has to send in each period.
type pace struct {
	bytes  int
	period time.Duration
}

var (
	// usualPace applies if there is another source. Thirty downloads at once keep it on a link with 100 Mbit/s.
	usualPace = pace{2 << 20, 10 * time.Second}
	lastPace  = pace{64 << 10, time.Minute}
)

// stream requests content from a holder. last is true if there is no other source.
func (p *Pull) stream(ctx context.Context, req Request, last bool) (io.ReadCloser, error) {
	select {
	case p.downloads <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	op := OpBlob
	if req.Proof == "" {
		op = OpManifest
	}
	ctx, cancel := context.WithCancel(ctx)
	s := &stream{cancel: cancel, downloads: p.downloads, pace: usualPace, last: last}
	if last {
		s.pace = lastPace
	}
	var err error
	if s.body, err = p.client.call(ctx, op, queueTimeout, req); err != nil {
		s.release()
		return nil, err
	}
	return s, nil
}

// stream is content from a node. It fails if the node is too slow.
type stream struct {
	body      io.ReadCloser
	cancel    context.CancelFunc
	downloads <-chan struct{}
	pace      pace
	last      bool
	// got and waited are those of the current period. Only the time in Read counts: a slow disk is not the node's fault.
	got           int
	waited, total time.Duration
}

// Read implements io.Reader.
func (s *stream) Read(p []byte) (int, error) {
	begin := time.Now()
	timer := time.AfterFunc(s.pace.period-s.waited, s.cancel)
	n, err := s.body.Read(p)
	if !timer.Stop() {
		return n, fmt.Errorf("it sent less than %d KiB in %v", s.pace.bytes>>10, s.pace.period)
	}
	took := time.Since(begin)
	s.got, s.waited, s.total = s.got+n, s.waited+took, s.total+took
	if s.got >= s.pace.bytes {
		s.got, s.waited = 0, 0
	}
	if !s.last && s.total > maxTransfer {
		return n, fmt.Errorf("it needed more than %v for a layer", maxTransfer)
	}
	return n, err
}

// Close implements io.Closer. It must be called only once.
func (s *stream) Close() error {
	defer s.release()
	return s.body.Close()
}

func (s *stream) release() {
	s.cancel()
	<-s.downloads
}
