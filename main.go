// Command skiff runs a Kubernetes cluster in one small process. Package cli implements its commands.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"skiff/internal/cli"
)

func main() { os.Exit(run()) }

// run cancels the context on the first signal, so that everything stops in order. After that, Ctrl-C
// ends the process immediately. SIGTERM does not, because at a shutdown several programs may send it.
func run() int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, func() { signal.Reset(syscall.SIGINT) })
	return cli.Main(ctx, cli.Arguments(), os.Stdout, os.Stderr)
}
