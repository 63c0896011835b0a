package logs

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"skiff/internal/chans"
	"skiff/internal/files/podfile"
	"skiff/internal/host/userlimit"

	"github.com/fsnotify/fsnotify"
)

// Options select what Read returns.
type Options struct {
	// Since, if not zero, skips earlier lines.
	Since time.Time
	// Tail is the number of lines to return from the end of the log. A negative number means all.
	Tail int64
	// LimitBytes limits the size of the output in bytes. 0 or less means no limit.
	LimitBytes int64
	Timestamps bool
	// Follow waits for new lines until Running returns false.
	Follow bool
	// Running reports whether the container is still running.
	Running func() bool
}

// Read writes a container's log to stdout and stderr. If a writer is nil, its stream is skipped.
func Read(ctx context.Context, path string, opts Options, stdout, stderr io.Writer) error {
	w := &writer{opts: opts, stdout: stdout, stderr: stderr, left: opts.LimitBytes}
	all := files(path)
	if len(all) == 0 && !opts.Follow {
		return fmt.Errorf("open log: %w", &fs.PathError{Op: "open", Path: path, Err: fs.ErrNotExist})
	}
	from := 0
	skip := int64(0)
	if opts.Tail >= 0 {
		var err error
		if from, skip, err = tailStart(all, opts.Tail); err != nil {
			return err
		}
	}
	var last *follower
	for i := from; i < len(all); i++ {
		if all[i] == path && opts.Follow {
			break
		}
		if err := w.copyFile(all[i], &skip); err != nil {
			return ignoreLimit(err)
		}
	}
	if opts.Follow {
		last = &follower{path: path, w: w, skip: skip, running: opts.Running}
		return ignoreLimit(last.run(ctx))
	}
	return nil
}

// errLimit is returned once LimitBytes have been written.
var errLimit = errors.New("limit of bytes reached")

func ignoreLimit(err error) error {
	if errors.Is(err, errLimit) {
		return nil
	}
	return err
}

// tailStart returns the file in which the last n lines start, and the number of lines to skip in
// it.
func tailStart(all []string, n int64) (file int, skip int64, err error) {
	if n == 0 {
		if len(all) == 0 {
			return 0, 0, nil
		}
		lines, err := countLines(all[len(all)-1])
		return len(all) - 1, lines, err
	}
	for i, a := range slices.Backward(all) {
		lines, err := countLines(a)
		if err != nil {
			return 0, 0, err
		}
		if lines >= n {
			return i, lines - n, nil
		}
		n -= lines
	}
	return 0, 0, nil
}

// countLines counts the lines in a file. Each part of a split line counts as a line.
func countLines(name string) (int64, error) {
	f, err := open(name)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var n int64
	buf := make([]byte, 32<<10)
	for {
		c, err := f.Read(buf)
		n += int64(bytes.Count(buf[:c], []byte{'\n'}))
		if errors.Is(err, io.EOF) {
			return n, nil
		}
		if err != nil {
			return 0, err
		}
	}
}

// open opens a log file and decompresses it if needed.
func open(name string) (io.ReadCloser, error) {
	f, err := podfile.Open(name)
	if err != nil {
		return nil, fmt.Errorf("open log: %w", err)
	}
	if !strings.HasSuffix(name, ".gz") {
		return f, nil
	}
	z, err := gzip.NewReader(f)
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("open log: %w", err)
	}
	return struct {
		io.Reader
		io.Closer
	}{z, f}, nil
}

// writer writes the selected entries to the two streams.
type writer struct {
	opts           Options
	stdout, stderr io.Writer
	left           int64
	// partial is true for a stream whose last entry did not end with a line break.
	partial map[string]bool
}

func (w *writer) copyFile(name string, skip *int64) error {
	f, err := open(name)
	if err != nil {
		return err
	}
	defer f.Close()
	r := bufio.NewReader(f)
	for {
		line, err := r.ReadBytes('\n')
		if len(line) > 0 {
			if *skip > 0 {
				*skip--
			} else if werr := w.line(bytes.TrimSuffix(line, []byte("\n"))); werr != nil {
				return werr
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read log: %w", err)
		}
	}
}

// line writes one line of the file. Invalid lines are skipped, because a crash may have truncated
// one.
func (w *writer) line(raw []byte) error {
	e, err := parse(raw)
	if err != nil {
		return nil
	}
	if !w.opts.Since.IsZero() && e.before(w.opts.Since) {
		return nil
	}
	out := w.stdout
	if e.stream == "stderr" {
		out = w.stderr
	}
	if out == nil {
		return nil
	}
	text := e.text
	if w.opts.Timestamps && !w.partial[e.stream] {
		text = append(append(append([]byte{}, e.time...), ' '), e.text...)
	}
	if w.partial == nil {
		w.partial = map[string]bool{}
	}
	w.partial[e.stream] = !bytes.HasSuffix(text, []byte("\n"))
	if w.opts.LimitBytes > 0 && int64(len(text)) > w.left {
		text = text[:w.left]
	}
	w.left -= int64(len(text))
	if _, err := out.Write(text); err != nil {
		return err
	}
	if w.opts.LimitBytes > 0 && w.left <= 0 {
		return errLimit
	}
	return nil
}

// follower reads a log file as it grows. After a rotation, it continues with the new file.
type follower struct {
	path    string
	w       *writer
	skip    int64
	running func() bool
}

// settle is how long the log may still grow after the container has ended.
const settle = 100 * time.Millisecond

func (f *follower) run(ctx context.Context) error {
	_ = userlimit.Ensure() // NewWatcher returns the error
	watch, err := fsnotify.NewWatcher()
	if err != nil {
		return fmt.Errorf("watch log: %w", err)
	}
	defer watch.Close()
	if err := watch.Add(filepath.Dir(f.path)); err != nil {
		return fmt.Errorf("watch log: %w", err)
	}
	var file *os.File
	var reader *bufio.Reader
	var pending []byte
	defer func() {
		if file != nil {
			file.Close()
		}
	}()
	idle := time.NewTicker(time.Second)
	defer idle.Stop()
	closing := false
	for {
		if file == nil {
			if file, err = podfile.Open(f.path); err == nil {
				reader = bufio.NewReader(file)
			} else if !errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("open log: %w", err)
			}
		}
		if file != nil {
			if pending, err = f.drain(reader, pending); err != nil {
				return err
			}
			if f.rotated(file) {
				// Read what was written between the last read and the rotation.
				if pending, err = f.drain(reader, pending); err != nil {
					return err
				}
				file.Close()
				file = nil
				continue
			}
		}
		if closing {
			return nil
		}
		select {
		case <-ctx.Done():
			return nil
		case <-watch.Events:
		case err := <-watch.Errors:
			return fmt.Errorf("watch log: %w", err)
		case <-idle.C:
			if f.running != nil && !f.running() {
				closing = true
				chans.Sleep(ctx, settle)
			}
		}
	}
}

// drain writes all complete lines and returns the incomplete rest.
func (f *follower) drain(r *bufio.Reader, pending []byte) ([]byte, error) {
	for {
		line, err := r.ReadBytes('\n')
		pending = append(pending, line...)
		if errors.Is(err, io.EOF) {
			return pending, nil
		}
		if err != nil {
			return nil, fmt.Errorf("read log: %w", err)
		}
		if f.skip > 0 {
			f.skip--
		} else if err := f.w.line(bytes.TrimSuffix(pending, []byte("\n"))); err != nil {
			return nil, err
		}
		pending = pending[:0]
	}
}

// rotated reports whether path now refers to another file.
func (f *follower) rotated(file *os.File) bool {
	have, err := file.Stat()
	if err != nil {
		return false
	}
	now, err := os.Stat(f.path)
	return err == nil && !os.SameFile(have, now)
}
