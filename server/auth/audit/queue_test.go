package audit

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// receiver receives the batches of a queue.
type receiver struct {
	got     []string
	batches int
	err     error
}

func (r *receiver) queue() *queue {
	return (&queue{
		name: "test",
		send: func(_ context.Context, batch [][]byte) (int, error) {
			r.batches++
			if r.err != nil {
				return 0, r.err
			}
			for _, line := range batch {
				r.got = append(r.got, string(line))
			}
			return len(batch), nil
		},
		wait: time.Second, batch: 3, retry: 5 * time.Second, maxEvents: 10, maxBytes: 100,
	}).start()
}

func TestBatches(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &receiver{}
		q := r.queue()
		q.add(nil, []byte("a"))
		synctest.Wait()
		if len(r.got) != 0 {
			t.Fatalf("sent immediately: %q", r.got)
		}
		q.add(nil, []byte("b"))
		synctest.Sleep(time.Second)
		if strings.Join(r.got, "") != "ab" || r.batches != 1 {
			t.Fatalf("%q in %d batches", r.got, r.batches)
		}
		for _, id := range []string{"c", "d", "e"} { // a full batch waits no longer
			q.add(nil, []byte(id))
		}
		synctest.Wait()
		if strings.Join(r.got, "") != "abcde" {
			t.Fatalf("%q", r.got)
		}
		q.add(nil, []byte("f"))
		q.close(t.Context())
		q.add(nil, []byte("g"))
		if strings.Join(r.got, "") != "abcdef" || q.lost != 1 {
			t.Fatalf("at the end %q, %d lost", r.got, q.lost)
		}
	})
}

// TestFullDisk checks that events wait up to the limit while writing fails, without blocking.
func TestFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &receiver{err: errors.New("no space left on device")}
		q := r.queue()
		for range 15 {
			q.add(nil, []byte("x"))
			time.Sleep(10 * time.Second)
		}
		if len(r.got) != 0 || len(q.pending) != 10 || q.lost != 5 {
			t.Fatalf("%d sent, %d waiting, %d lost", len(r.got), len(q.pending), q.lost)
		}
		r.err = nil
		synctest.Sleep(maxRetry)
		if len(r.got) != 10 || len(q.pending) != 0 || q.bytes != 0 || q.timer != nil {
			t.Fatalf("%d sent, %d waiting with %d bytes", len(r.got), len(q.pending), q.bytes)
		}
		q.close(t.Context())
	})
}

// TestHangingDisk checks that closing respects the context's deadline.
func TestHangingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		q := (&receiver{}).queue()
		free := make(chan struct{})
		q.send = func(_ context.Context, batch [][]byte) (int, error) { <-free; return len(batch), nil }
		q.add(nil, []byte("x"))
		time.Sleep(2 * time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		begin := time.Now()
		q.close(ctx)
		if took := time.Since(begin); took != 2*time.Second {
			t.Errorf("closed after %s", took)
		}
		close(free)
	})
}
