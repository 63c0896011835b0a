package helmchart

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

const (
	// Program is the name under which the embedded kubectl is Helm.
	Program = "skiff-helm"
	// StaticURL is how the URL of a file in a server's directory static begins.
	StaticURL = "https://%{KUBERNETES_API}%/static/"
)

// Request is a task for Helm. One of the first three fields is set.
type Request struct {
	Deploy, Uninstall *Release
	Images            *ImageSearch
	// Memory limits the process, in bytes.
	Memory int64
}

// ImageSearch asks for the images that manifests and charts use.
type ImageSearch struct {
	// Sources are files, directories, and URLs of charts.
	Sources []string
	// ValuesFiles are for the charts among them.
	ValuesFiles []string
	// StaticDir has the files of StaticURL.
	StaticDir string
	// DockerConfig has the credentials for charts without their own.
	DockerConfig []byte
}

// Result is the answer to a Request.
type Result struct {
	Failure  *Failure
	Revision *Revision
	Images   []string
	// Warnings are those of the API server.
	Warnings []string
	// Kept says why objects stay that Helm would have deleted. The keys are like "Secret shop/password".
	Kept map[string]string
}

// Failure says why Helm could not do its task.
type Failure struct {
	// Reason is a word in camel case, as in conditions and events.
	Reason, Message string
}

// Error implements error.
func (f *Failure) Error() string { return f.Message }

// Fail returns a Failure.
func Fail(reason, format string, args ...any) *Failure {
	return &Failure{reason, fmt.Sprintf(format, args...)}
}

// Run runs the executable kubectl as Helm, and kills it when ctx ends. api is a connection on which the caller
// serves the API with HTTP/2; it is nil for Images. Errors of Helm and of its limits are a *Failure.
func Run(ctx context.Context, kubectl string, request Request, api *os.File) (result Result, err error) {
	stdout, stderr := &head{room: 4 << 20}, &head{room: 4 << 10}
	cmd := exec.CommandContext(ctx, kubectl)
	cmd.Args, cmd.Env, cmd.Stdout, cmd.Stderr = []string{Program}, environment(), stdout, stderr
	if api != nil {
		cmd.ExtraFiles, cmd.Dir = []*os.File{api}, "/"
	}
	// The pipe stays open. Helm exits when it is closed, which includes the death of this process.
	stdin, err := cmd.StdinPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return result, fmt.Errorf("start Helm: %w", err)
	}
	_ = json.NewEncoder(stdin).Encode(request) // Wait says why Helm did not read it
	switch err := cmd.Wait(); {
	case err != nil && ctx.Err() != nil:
		return result, context.Cause(ctx)
	case err != nil && (bytes.Contains(stderr.data, []byte("out of memory")) || bytes.Contains(stderr.data, []byte("cannot allocate memory"))):
		return result, Fail("OutOfMemory", "the chart needs more than the %d MiB of memory that Helm gets on this box: check its templates, or run Helm on another machine", request.Memory>>20)
	case err != nil:
		line, _, _ := bytes.Cut(stderr.data, []byte("\n"))
		return result, Fail("Crashed", "Helm exited unexpectedly (%v) %s", err, line)
	}
	if err := json.Unmarshal(stdout.data, &result); err != nil {
		return result, fmt.Errorf("read the answer of Helm: %w", err)
	}
	if result.Failure != nil {
		return result, result.Failure
	}
	return result, nil
}

// environment returns the variables that downloads depend on. Others may contain secrets.
func environment() []string {
	kept := slices.DeleteFunc(os.Environ(), func(e string) bool {
		name, _, _ := strings.Cut(strings.ToUpper(e), "=")
		return !strings.HasSuffix(name, "_PROXY") && !strings.HasPrefix(name, "SSL_CERT_")
	})
	return append(kept, "GOMAXPROCS=1")
}

// head keeps the beginning of what is written to it.
type head struct {
	data []byte
	room int
}

// Write implements io.Writer.
func (h *head) Write(p []byte) (int, error) {
	h.data = append(h.data, p[:min(len(p), h.room-len(h.data))]...)
	return len(p), nil
}
