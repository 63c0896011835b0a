package containerd

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	client "github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/pkg/cio"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/containerd/errdefs/pkg/errgrpc"
	runtimeapi "k8s.io/cri-api/pkg/apis/runtime/v1"

	"skiff/internal/protocol/containeroptions"
)

const (
	// maxExecOutput limits the bytes that ExecSync returns of each stream.
	maxExecOutput = 16 << 10
	// outputTimeout is how long ExecSync waits for output after the command has exited, if another
	// process keeps the streams open.
	outputTimeout = 5 * time.Second
	// killTimeout limits how long ExecSync waits for a command to be killed.
	killTimeout = 10 * time.Second
)

// ExecSync runs a command for a probe or a hook. CRI's implementation buffers up to 16 MiB of each
// stream in this process, so that a pod with many verbose probes could exhaust the node's memory.
func (r *runtimeService) ExecSync(ctx context.Context, req *runtimeapi.ExecSyncRequest) (*runtimeapi.ExecSyncResponse, error) {
	r.d.cfg.trimRuncLog(req.ContainerId)
	var stdout, stderr limitedBuffer
	code, err := r.d.exec(namespaces.WithNamespace(ctx, namespace), req, &stdout, &stderr)
	if err != nil && !errors.Is(err, errNoHealthCheck) {
		return nil, errgrpc.ToGRPC(fmt.Errorf("failed to exec in container: %w", err))
	}
	return &runtimeapi.ExecSyncResponse{Stdout: stdout.bytes(), Stderr: stderr.bytes(), ExitCode: int32(code)}, nil
}

func (d *Daemon) exec(ctx context.Context, req *runtimeapi.ExecSyncRequest, stdout, stderr io.Writer) (code uint32, err error) {
	process, err := d.prepareExec(ctx, req, stdout, stderr)
	if err != nil {
		return 0, err
	}
	defer func() {
		// Kill the command if it is still running, and close its streams.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), killTimeout)
		defer cancel()
		if _, failed := process.Delete(ctx, client.WithProcessKill); failed != nil && err == nil {
			d.log.Warn("cannot clean up after a command", "container", req.ContainerId, "err", failed)
		}
	}()
	exited, err := process.Wait(ctx)
	if err != nil {
		return 0, fmt.Errorf("wait for the command: %w", err)
	}
	if err := process.Start(ctx); err != nil {
		return 0, fmt.Errorf("failed to start exec: %w", err)
	}
	limited, cancel := ctx, context.CancelFunc(func() {})
	if req.Timeout > 0 {
		limited, cancel = context.WithTimeout(ctx, time.Duration(req.Timeout)*time.Second)
	}
	defer cancel()
	var status client.ExitStatus
	select {
	case status = <-exited:
	case <-limited.Done():
	}
	if limited.Err() != nil {
		return 0, fmt.Errorf("timeout %ds exceeded: %w", req.Timeout, limited.Err())
	}
	code, _, err = status.Result()
	if err == nil {
		awaitOutput(ctx, process.IO())
	}
	return code, err
}

// prepareExec creates a process in the container with the same settings as the container's main
// process, except for the command.
func (d *Daemon) prepareExec(ctx context.Context, req *runtimeapi.ExecSyncRequest, stdout, stderr io.Writer) (client.Process, error) {
	container, err := d.services.client.LoadContainer(ctx, req.ContainerId)
	if err != nil {
		return nil, err
	}
	spec, err := container.Spec(ctx)
	if err != nil {
		return nil, err
	}
	if spec.Process == nil {
		return nil, errors.New("the container has no process")
	}
	task, err := container.Task(ctx, nil)
	if err != nil {
		return nil, err
	}
	spec.Process.Terminal, spec.Process.Args = false, req.Cmd
	if slices.Equal(req.Cmd, []string{containeroptions.ImageHealthCheck}) {
		if spec.Process.Args, err = healthCheckOf(ctx, container); err != nil {
			return nil, err
		}
	}
	pipes := d.cfg.execPipes(req.ContainerId)
	return task.Exec(ctx, rand.Text(), spec.Process, cio.NewCreator(cio.WithStreams(nil, stdout, stderr), cio.WithFIFODir(pipes)))
}

func awaitOutput(ctx context.Context, output cio.IO) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		output.Wait()
	}()
	timer := time.NewTimer(outputTimeout)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	case <-ctx.Done():
	}
}

// limitedBuffer keeps only the first maxExecOutput bytes written to it.
type limitedBuffer struct {
	mu   sync.Mutex
	kept []byte
}

func (l *limitedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.kept = append(l.kept, p[:min(len(p), maxExecOutput-len(l.kept))]...)
	return len(p), nil
}

func (l *limitedBuffer) bytes() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.kept
}
