package tasks

import (
	"context"
	"errors"
	"io"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/containerd/containerd/v2/core/events"
	"github.com/containerd/containerd/v2/core/runtime"
	"github.com/containerd/containerd/v2/pkg/protobuf/types"
	"github.com/containerd/errdefs"
)

type noEvents struct{}

func (noEvents) Publish(context.Context, string, events.Event) error { return nil }

// TestExecThatHangs checks that a runc that does not get to start its process is ended.
func TestExecThatHangs(t *testing.T) {
	for _, cause := range []string{"canceled", "container deleted"} {
		t.Run(cause, func(t *testing.T) {
			f := newFixture(t)
			f.compileMonitor()
			task, _ := f.create("web", "exec cat")
			f.must(task.Start(f.ctx))
			c := f.prepare("hang")
			p, err := task.Exec(f.ctx, "shell", runtime.ExecOpts{Spec: &types.Any{Value: []byte("{}")}, IO: c.IO})
			f.must(err)
			ctx, cancel := context.WithTimeout(f.ctx, execStartTimeout/2)
			defer cancel()
			result := make(chan error)
			go func() { result <- p.Start(ctx) }()
			_, err = io.ReadFull(c.out, make([]byte, len("hanging\n")))
			if f.must(err); cause == "canceled" {
				cancel()
			} else {
				f.must(task.Kill(f.ctx, uint32(syscall.SIGKILL), false))
				f.expectExit(task, 137)
				f.delete("web")
			}
			if err := <-result; err == nil || errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("start: %v", err)
			}
			f.expectExit(p, startFailure)
		})
	}
}

// TestExecLimit checks that a container with many execs does not keep others from running theirs.
func TestExecLimit(t *testing.T) {
	r := &Runtime{cfg: Config{Dir: t.TempDir(), Events: noEvents{}}}
	spec := "{}"
	fill := func(id string) (c *container, n int) {
		c = r.newContainer(r.bundle(id), record{})
		close(c.started)
		for ; n <= maxExecs(); n++ {
			_, err := c.Exec(t.Context(), strconv.Itoa(n), runtime.ExecOpts{Spec: &types.Any{Value: []byte(spec)}})
			if errdefs.IsResourceExhausted(err) {
				break
			} else if err != nil {
				t.Fatal(err)
			}
		}
		return c, n
	}
	greedy, many := fill("greedy")
	modest, few := fill("modest")
	if many != maxExecs() || few != fewExecs {
		t.Errorf("the first container has %d execs, the second %d", many, few)
	}
	greedy.closeExecs()
	if _, err := modest.execs["0"].Delete(t.Context()); err != nil {
		t.Fatal(err)
	}
	late, n := fill("late")
	if n != maxExecs()-fewExecs+1 {
		t.Errorf("after the others have ended, a container has %d execs", n)
	}
	late.closeExecs()
	spec += strings.Repeat(" ", execMemory)
	if _, n := fill("large"); n > maxExecs()/4 {
		t.Errorf("a container with large variables has %d execs", n)
	}
}
