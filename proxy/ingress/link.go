package ingress

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/time/rate"

	"skiff/internal/printable"
)

// errHung means that the process has not read a command, or not answered it, in time.
var errHung = errors.New("it is not responding")

// link is Skiff's end of the connection to the proxy's process. It trusts nothing that it reads.
type link struct {
	conn *net.UnixConn
	// patience is the time for each command, and for all replies to it.
	patience time.Duration
	replies  chan received
	// broken is closed when nothing is read any more. err says why.
	broken chan struct{}
	err    error
	cancel func()
}

type received struct {
	reply
	socket *os.File
}

// newLink uses a connection until ctx ends or close is called.
func newLink(ctx context.Context, conn *net.UnixConn, patience time.Duration, log *childLog) *link {
	ctx, cancel := context.WithCancel(ctx)
	l := &link{conn: conn, patience: patience, replies: make(chan received), broken: make(chan struct{}), cancel: cancel}
	context.AfterFunc(ctx, func() { conn.Close() })
	go func() {
		defer close(l.broken)
		l.err = l.read(ctx, log)
	}()
	return l
}

func (l *link) close() {
	l.cancel()
	<-l.broken
}

func (l *link) read(ctx context.Context, log *childLog) error {
	// In bytes, with an addition for each message. A flood takes a few percent of a core.
	const perSecond, burst, each = 2 << 20, 16 << 20, 512
	budget := rate.NewLimiter(perSecond, burst)
	for {
		var r received
		size, socket, err := receive(l.conn, &r.reply, maxReply)
		if err != nil {
			return err
		}
		if r.Log != nil {
			socket.Close() // nil is fine
			log.write(ctx, r.Log)
		} else {
			r.socket = socket
			select {
			case l.replies <- r:
			case <-ctx.Done():
				socket.Close()
			}
		}
		if err := budget.WaitN(ctx, size+each); err != nil {
			return err
		}
	}
}

// send sends a command. socket may be nil.
func (l *link) send(o command, socket *os.File) error {
	_ = l.conn.SetWriteDeadline(time.Now().Add(l.patience)) // fails only if it is closed
	err := send(l.conn, o, socket)
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return errHung
	}
	return err
}

// call sends a command, and waits until it is done.
func (l *link) call(o command) error {
	if err := l.send(o, nil); err != nil {
		return err
	}
	return l.await(func(received) bool { return false })
}

// await passes the replies before Done to use, which reports whether it has taken the socket.
func (l *link) await(use func(received) bool) error {
	timeout := time.NewTimer(l.patience)
	defer timeout.Stop()
	for {
		select {
		case r := <-l.replies:
			if r.Done || !use(r) {
				r.socket.Close() // nil is fine
			}
			if r.Done {
				return nil
			}
		case <-l.broken:
			return l.err
		case <-timeout.C:
			return errHung
		}
	}
}

// childLog passes the log of the proxy's processes to Skiff's, within limits.
type childLog struct {
	to *slog.Logger
	// budget is for the lines above the level debug, of which a healthy process has hardly any.
	budget *rate.Limiter
}

func newChildLog(to *slog.Logger) *childLog {
	return &childLog{to: to.With("process", ProcessName), budget: rate.NewLimiter(rate.Every(10*time.Second), 30)}
}

func (c *childLog) write(ctx context.Context, line []byte) {
	const maxAttributes = 10
	var fields map[string]any
	var level slog.Level
	if json.Unmarshal(line, &fields) != nil || level.UnmarshalText(fmt.Append(nil, fields[slog.LevelKey])) != nil {
		return
	}
	if level = min(level, slog.LevelError); !c.to.Enabled(ctx, level) || level > slog.LevelDebug && !c.budget.Allow() {
		return
	}
	var attributes []any
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		if !slices.Contains([]string{slog.TimeKey, slog.LevelKey, slog.MessageKey, "process"}, key) && len(attributes) < maxAttributes {
			attributes = append(attributes, slog.String(oneLine(key, 32), oneLine(fmt.Sprint(fields[key]), 256)))
		}
	}
	c.to.Log(ctx, level, oneLine(fmt.Sprint(fields[slog.MessageKey]), 256), attributes...)
}

// oneLine returns at most size bytes of a text of the process, without line breaks and control characters.
func oneLine(text string, size int) string {
	return printable.Text(strings.Join(strings.Fields(strings.ToValidUTF8(text[:min(len(text), size)], "")), " "))
}
