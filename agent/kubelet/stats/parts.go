package stats

import (
	goruntime "runtime"

	"golang.org/x/sync/errgroup"
)

// minPart is the smallest number of pods for which a further thread is worthwhile.
const minPart = 16

// inParts divides the indexes of n pods into ranges, and calls work for all of them at once. Nearly all
// the time that statistics take is spent in system calls, of which each processor can make its own.
func inParts(n int, work func(from, to int) error) error {
	parts := max(1, min(goruntime.GOMAXPROCS(0), n/minPart))
	var group errgroup.Group
	for i := range parts {
		group.Go(func() error { return work(i*n/parts, (i+1)*n/parts) })
	}
	return group.Wait()
}
