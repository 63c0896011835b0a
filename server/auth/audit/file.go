package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"gopkg.in/natefinch/lumberjack.v2"
	"k8s.io/apiserver/pkg/apis/audit"
	upstream "k8s.io/apiserver/pkg/audit"

	"skiff/internal/host/mounts"
)

const (
	// fileWait combines the events of a second into one write. The kernel writes them to the disk
	// within half a minute; nothing waits for that.
	fileWait  = time.Second
	fileBatch = 100
	// maxWrite is less than the smallest file, of 1 MB. A longer write would fail for good.
	maxWrite  = 512 << 10
	fileRetry = 5 * time.Second
	// waitingEvents and waitingBytes limit the events that wait for a full or slow disk.
	waitingEvents = 10_000
	waitingBytes  = 4 << 20
)

// Formats are the formats of the log: events as JSON, or upstream's former text format.
var Formats = []string{formatJSON, formatLegacy}

const (
	formatJSON   = "json"
	formatLegacy = "legacy"
)

// legacy returns an event as text without a newline.
func legacy(ev *audit.Event) ([]byte, error) {
	line := upstream.EventString(ev)
	if len(line) > maxMetadata {
		line = upstream.EventString(shorten(ev))
	}
	return []byte(line), nil
}

// file is the log file or standard output.
type file struct {
	out io.Writer
	// torn is set if the last line is incomplete, because of a crash or a full disk.
	torn bool
}

func (f *file) queue(name, format string) *queue {
	return (&queue{
		name: name, legacy: format == formatLegacy, send: f.send, wait: fileWait, batch: fileBatch, retry: fileRetry, maxEvents: waitingEvents, maxBytes: waitingBytes,
	}).start()
}

// openFile opens the log file for appending, or standard output if the path is "-".
func openFile(c Config) (*file, error) {
	if c.Path == "-" {
		return &file{out: os.Stdout}, nil
	}
	if err := mounts.CheckPresent(filepath.Dir(c.Path)); err != nil {
		return nil, fmt.Errorf("audit-log-path: %w", err)
	}
	if err := os.MkdirAll(filepath.Dir(c.Path), 0o700); err != nil {
		return nil, fmt.Errorf("audit-log-path: %w", err)
	}
	f, err := os.OpenFile(c.Path, os.O_CREATE|os.O_APPEND|os.O_RDWR, 0o600)
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return &file{out: c.rotating()}, nil // created once there is space again
	}
	if err != nil {
		return nil, fmt.Errorf("audit-log-path: %w", err)
	}
	torn := endsTorn(f)
	if c.MaxSize == 0 {
		return &file{f, torn}, nil
	}
	return &file{c.rotating(), torn}, f.Close()
}

func (c *Config) rotating() io.Writer {
	return &lumberjack.Logger{Filename: c.Path, MaxAge: c.MaxAge, MaxBackups: c.MaxBackups, MaxSize: c.MaxSize, Compress: c.Compress}
}

func endsTorn(f *os.File) bool {
	info, err := f.Stat()
	if err != nil || info.Size() == 0 {
		return false
	}
	last := make([]byte, 1)
	_, err = f.ReadAt(last, info.Size()-1)
	return err == nil && last[0] != '\n'
}

// send appends the first lines to the file in a single write.
func (f *file) send(_ context.Context, batch [][]byte) (int, error) {
	var buf bytes.Buffer
	if f.torn {
		buf.WriteByte('\n')
	}
	for i, line := range batch {
		if buf.Len() > maxWrite {
			batch = batch[:i]
			break
		}
		buf.Write(line)
		buf.WriteByte('\n')
	}
	all := buf.Bytes()
	n, err := f.out.Write(all)
	if err == nil {
		f.torn = false
		return len(batch), nil
	}
	if n > 0 {
		f.torn = all[n-1] != '\n'
	}
	written := bytes.Count(all[:n], []byte{'\n'})
	if len(all) > 0 && all[0] == '\n' && n > 0 {
		written-- // the newline that ends the torn line
	}
	return written, fmt.Errorf("write the audit log: %w", err)
}

// close closes the file, but not standard output. f may be nil.
func (f *file) close() error {
	if f == nil {
		return nil
	}
	if c, ok := f.out.(io.Closer); ok && f.out != os.Stdout {
		return c.Close()
	}
	return nil
}
