package compose

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"skiff/internal/files/podfile"
)

// Limits of a conversion.
const (
	// MaxFileSize is what fits into a Secret, in bytes.
	MaxFileSize = 1 << 20
	// MaxMemory is in bytes.
	MaxMemory = 128 << 20

	maxFiles  = 500
	maxInput  = 8 << 20
	maxOutput = 16 << 20
	timeout   = time.Minute
)

// Error implements error.
func (r *Refusal) Error() string { return strings.Join(r.Reasons, "\n") }

func refuse(format string, args ...any) error {
	return &Refusal{Reasons: []string{fmt.Sprintf(format, args...)}}
}

// Reader returns the content of a file, given its clean, absolute path. It decides what a project may read. For a file
// that does not exist, the error is fs.ErrNotExist.
type Reader func(path string) ([]byte, error)

// Below reads the regular files in a directory and below it. It does not follow links out of it.
func Below(dir string) Reader {
	return func(path string) ([]byte, error) {
		name, err := filepath.Rel(dir, path)
		if err != nil || !filepath.IsLocal(name) {
			return nil, errors.New("it is outside of the project's folder: move it there")
		}
		content, err := podfile.Read(dir, name, MaxFileSize)
		if errors.Is(err, syscall.EXDEV) {
			err = errors.New("it is a link that is absolute, or leads out of the project's folder: put the file itself there")
		}
		return content, err
	}
}

// InMemory reads from a map. Its keys are relative to dir.
func InMemory(dir string, files map[string][]byte) Reader {
	return func(path string) ([]byte, error) {
		name, _ := filepath.Rel(dir, path)
		if content, ok := files[name]; ok {
			return content, nil
		}
		return nil, fs.ErrNotExist
	}
}

// Message is what the converter writes, as JSON, after it has read a Request. One field is set.
type Message struct {
	// Read asks for a File.
	Read    string   `json:",omitempty"`
	Result  *Result  `json:",omitempty"`
	Refusal *Refusal `json:",omitempty"`
}

// File answers Message.Read.
type File struct {
	Content []byte
	Missing bool
	Error   string
}

// Run converts a project in a process of the executable program. The process ends with ctx, or with the caller. If the
// input is at fault, the error is a *Refusal.
func Run(ctx context.Context, program string, request Request, read Reader) (*Result, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, refuse("the conversion takes more than %v: simplify the file", timeout))
	defer cancel()
	cmd := exec.CommandContext(ctx, program)
	cmd.Env, cmd.Dir = []string{"GOMAXPROCS=1", "GOTRACEBACK=none"}, "/"
	var stderr bytes.Buffer // only gets the runtime's last words
	cmd.Stderr = &stderr
	stdin, errIn := cmd.StdinPipe()
	stdout, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		return nil, fmt.Errorf("start the converter for Compose files: %w", err)
	}
	result, err := converse(json.NewEncoder(stdin), json.NewDecoder(io.LimitReader(stdout, maxOutput)), request, read)
	stopped := context.Cause(ctx)
	cancel()
	_ = cmd.Wait() // it has answered, or stderr says why not
	_, refused := errors.AsType[*Refusal](err)
	switch lastWords, _, _ := strings.Cut(stderr.String(), "\n"); {
	case err == nil || refused:
		return result, err
	case stopped != nil:
		return nil, stopped
	case lastWords == "":
		return nil, fmt.Errorf("the converter for Compose files has not answered: %w", err)
	case strings.Contains(lastWords, "memory") || strings.Contains(lastWords, "stack"):
		return nil, refuse("the conversion needs more than %d MiB of memory: look for anchors or variables that repeat one another", MaxMemory>>20)
	default:
		return nil, fmt.Errorf("the converter for Compose files has failed: %.200s", lastWords)
	}
}

func converse(out *json.Encoder, in *json.Decoder, request Request, read Reader) (*Result, error) {
	var next any = request
	for files, size := 0, 0; files <= maxFiles && size <= maxInput; files++ {
		var m Message
		if err := errors.Join(out.Encode(next), in.Decode(&m)); err != nil {
			return nil, err
		}
		if m.Refusal != nil {
			return nil, m.Refusal
		} else if m.Result != nil {
			return m.Result, nil
		}
		file := answer(read, m.Read)
		next, size = file, size+len(file.Content)
	}
	return nil, refuse("the project reads more than %d files or %d MiB: mount large files as volumes", maxFiles, maxInput>>20)
}

func answer(read Reader, path string) File {
	content, err := read(filepath.Join("/", path))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return File{Missing: true}
	case errors.Is(err, podfile.ErrTooLarge) || len(content) > MaxFileSize:
		return File{Error: "it is larger than 1 MiB: mount it as a volume"}
	case err != nil:
		return File{Error: err.Error()}
	}
	return File{Content: content}
}
