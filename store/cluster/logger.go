package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
)

// newLogger returns an hclog.Logger that writes to log. Raft's info messages are logged at the
// debug level, because a healthy system logs nothing.
func newLogger(log *slog.Logger) hclog.Logger {
	l := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Off, Output: io.Discard})
	l.RegisterSink(logSink{log})
	return l
}

// logSink is an hclog.SinkAdapter.
type logSink struct{ log *slog.Logger }

// Accept implements hclog.SinkAdapter.
func (l logSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	lvl := slog.LevelDebug
	switch {
	case isRoutine(msg), isExpected(msg, args):
	case level >= hclog.Error:
		lvl = slog.LevelError
	case level == hclog.Warn:
		lvl = slog.LevelWarn
	}
	if !l.log.Enabled(context.Background(), lvl) {
		return
	}
	for i, a := range args {
		if k, ok := a.(string); ok && i%2 == 0 && k == "error" {
			args[i] = "err"
		}
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			args[i] = fmt.Sprintf(f[0].(string), f[1:]...)
		}
	}
	l.log.Log(context.Background(), lvl, "raft: "+msg, args...)
}

// isExpected reports whether a message is routine because of its error.
func isExpected(msg string, args []any) bool {
	with := func(known error) bool {
		return slices.ContainsFunc(args, func(a any) bool {
			err, ok := a.(error)
			return ok && errors.Is(err, known)
		})
	}
	switch msg {
	case messageAccept: // the store is closed
		return with(net.ErrClosed)
	case messageFollowerDisk, messageLeaderDisk: // the store itself logs a full disk, once (see replenish)
		return with(syscall.ENOSPC)
	}
	return with(raft.ErrLogNotFound) // raft sends a snapshot instead
}
