// Package helm is the mode of the embedded kubectl that runs Helm's library for one helmchart.Request.
//
// Its tests are in test/helm and test/e2e, and use the built executable: its templates can only call the
// methods that scripts/overlay lists.
package helm

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"

	"k8s.io/klog/v2"

	"skiff/internal/protocol/helmchart"
)

const (
	// nobody is the user and the group without any files.
	nobody = 65534
	// maxMessage limits the message of a failure, in bytes.
	maxMessage = 1000
)

// Main reads a request from standard input, and writes the result to standard output.
func Main() {
	// Standard error only tells why the process has crashed.
	slog.SetDefault(slog.New(slog.DiscardHandler))
	klog.SetSlogLogger(slog.Default())
	var result helmchart.Result
	if err := run(context.Background(), &result); err != nil {
		failure := failed("Failed", err)
		if len(failure.Message) > maxMessage {
			failure.Message = strings.ToValidUTF8(failure.Message[:maxMessage], "") + "..."
		}
		result.Failure = failure
	}
	if json.NewEncoder(os.Stdout).Encode(result) != nil {
		os.Exit(1)
	}
}

// failed gives an error a reason, unless it has one.
func failed(reason string, err error) *helmchart.Failure {
	if failure, ok := errors.AsType[*helmchart.Failure](err); ok {
		reason = failure.Reason
	}
	return helmchart.Fail(reason, "%s", strings.Join(strings.Fields(err.Error()), " "))
}

func run(ctx context.Context, result *helmchart.Result) (err error) {
	var request helmchart.Request
	if err := json.NewDecoder(os.Stdin).Decode(&request); err != nil {
		return fmt.Errorf("read the request: %w", err)
	}
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		os.Exit(1) // the parent is gone
	}()
	if err := limitMemory(request.Memory); err != nil {
		return fmt.Errorf("limit the memory of Helm: %w", err)
	}
	if request.Images != nil {
		result.Images, err = findImages(ctx, request.Images)
		return err
	}
	if err := stepBack(); err != nil {
		return fmt.Errorf("drop the privileges of Helm: %w", err)
	}
	c, err := connect(os.NewFile(3, "api"), cmp.Or(request.Deploy, request.Uninstall))
	if err != nil {
		return err
	}
	defer func() { result.Warnings, result.Kept = c.warnings.list(), c.kept }()
	if request.Uninstall != nil {
		return c.uninstall()
	}
	result.Revision, err = c.deploy(ctx)
	return err
}

// limitMemory makes allocations fail beyond a number of bytes.
func limitMemory(bytes int64) error {
	// The kernel also counts the runtime's tables, which stay almost untouched.
	limit := uint64(bytes) + (strconv.IntSize-32)<<20 + 16<<20
	debug.SetMemoryLimit(bytes * 2 / 3)
	return syscall.Setrlimit(syscall.RLIMIT_DATA, &syscall.Rlimit{Cur: limit, Max: limit})
}

// stepBack leaves processors and memory to the server, and loses access to its files.
func stepBack() error {
	threads, _ := os.ReadDir("/proc/self/task") // later threads inherit the priority
	for _, thread := range threads {
		id, _ := strconv.Atoi(thread.Name())
		_ = syscall.Setpriority(syscall.PRIO_PROCESS, id, 10) // it may be lower already
	}
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("1000"), 0) // the limit holds without it
	if os.Geteuid() != 0 {
		return nil
	}
	return errors.Join(syscall.Setgroups(nil), syscall.Setgid(nobody), syscall.Setuid(nobody))
}
