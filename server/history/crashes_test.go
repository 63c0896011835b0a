package history

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
)

// TestLogsOfRestartedContainer checks that an entry gets the log of the container that has crashed, whenever the next one starts.
func TestLogsOfRestartedContainer(t *testing.T) {
	for restartAfter := range 3 {
		requests := 0
		j := NewJournal(Config{Request: func(_ context.Context, _, _, path string, _ []byte) (*http.Response, error) {
			requests++
			text := "last words"
			switch previous, restarted := strings.HasSuffix(path, "previous=true"), requests > restartAfter; {
			case previous && !restarted:
				return nil, errors.New("no previous container")
			case !previous && restarted:
				text = "starting"
			}
			return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(text))}, nil
		}})
		j.pending = make([]Entry, 1)
		j.pending[0].logs.node = "box"
		if j.readLogs(t.Context()); j.pending[0].Log != "last words" {
			t.Errorf("with a restart after %d requests, the log is %q", restartAfter, j.pending[0].Log)
		}
	}
}
