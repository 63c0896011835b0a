// Command containerd-shim-runc-v2 is containerd's shim for runc, built from the version in go.mod,
// for embedding into skiff. One shim runs per pod or group of pods, and outlives the daemon.
// Compared to upstream's main it uses less memory, and works around an upstream bug that causes a
// busy loop on cgroup v1.
package main

import (
	"context"
	"runtime"
	"runtime/debug"

	"github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/manager"
	_ "github.com/containerd/containerd/v2/cmd/containerd-shim-runc-v2/task/plugin"
	"github.com/containerd/containerd/v2/pkg/shim"
	"github.com/containerd/log"
	"github.com/sirupsen/logrus"
)

// gcPercent reduces the heap by about a third. The additional CPU time does not matter, because the
// process is almost always idle; see docs/internals/adr.
const gcPercent = 20

func main() {
	debug.SetGCPercent(gcPercent)
	logger := logrus.New()
	logger.SetLevel(logrus.WarnLevel)
	logger.SetFormatter(&formatter{logrus.TextFormatter{TimestampFormat: log.RFC3339NanoFixed, FullTimestamp: true}})
	ctx := log.WithLogger(context.Background(), logrus.NewEntry(logger))
	shim.RunShim(ctx, manager.NewShimManager("io.containerd.runc.v2"))
}

// formatter is upstream's formatter with a workaround. On cgroup v1, the goroutine that watches for
// OOM events mistakes the shim's shutdown for an error of epoll, and logs it in a loop until the
// process exits. formatter ends the goroutine instead.
type formatter struct{ logrus.TextFormatter }

func (f *formatter) Format(e *logrus.Entry) ([]byte, error) {
	if err, ok := e.Data[logrus.ErrorKey].(error); ok && e.Message == "cgroups: epoll wait" && err.Error() == "shutdown" {
		runtime.Goexit()
	}
	return f.TextFormatter.Format(e)
}
