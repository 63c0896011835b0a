package eviction

import (
	"testing"
	"time"

	"skiff/internal/files/diskusage"
)

func TestUnfreed(t *testing.T) {
	run(t, Config{}, func(w *world) {
		for _, step := range []struct {
			name                  string
			after                 time.Duration
			signal                Signal
			used, available, want int64
		}{
			{"the first measurement", 0, NodeFsAvailable, 900, 10, 0},
			{"files are deleted", time.Hour, NodeFsAvailable, 500, 10, 400},
			{"another signal about the same disk", 0, ImageFsAvailable, 500, 10, 400},
			{"its inodes", 0, NodeFsInodesFree, 100, 10, 0},
			{"a part is free", diskusage.FreeTimeout / 2, NodeFsAvailable, 500, 40, 370},
			{"the rest does not come", diskusage.FreeTimeout, NodeFsAvailable, 500, 40, 0},
			{"a tree that counts as huge", 0, NodeFsAvailable, 1 << 40, 40, 0},
			{"it brings no more than is in use", 0, NodeFsAvailable, 500, 40, 460},
		} {
			sleep(step.after)
			if got := w.m.unfreed(t.Context(), step.signal, step.used, observation{step.available, 1000}); got != step.want {
				t.Errorf("%s: %d, want %d", step.name, got, step.want)
			}
		}
	})
}
