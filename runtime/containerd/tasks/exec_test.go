package tasks

import (
	"context"
	"strconv"
	"testing"

	"github.com/containerd/containerd/v2/core/events"
	"github.com/containerd/containerd/v2/core/runtime"
	"github.com/containerd/containerd/v2/pkg/protobuf/types"
	"github.com/containerd/errdefs"
)

type noEvents struct{}

func (noEvents) Publish(context.Context, string, events.Event) error { return nil }

// TestExecLimit checks that a container with many execs does not keep others from running theirs.
func TestExecLimit(t *testing.T) {
	r := &Runtime{cfg: Config{Dir: t.TempDir(), Events: noEvents{}}}
	fill := func(id string) (c *container, n int) {
		c = r.newContainer(r.bundle(id), record{})
		close(c.started)
		for ; n <= maxExecs(); n++ {
			_, err := c.Exec(t.Context(), strconv.Itoa(n), runtime.ExecOpts{Spec: &types.Any{Value: []byte("{}")}})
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
	if _, n := fill("late"); n != maxExecs()-fewExecs+1 {
		t.Errorf("after the others have ended, a container has %d execs", n)
	}
}
