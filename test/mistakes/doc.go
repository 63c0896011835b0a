// Package mistakes is a model of what administrators do to a cluster, and of what must be true
// afterwards: every volume still exists, and the desired state is what they last asked for. It draws
// sequences of steps from a seed, and shrinks those that fail. It has no I/O; test/e2e/mistakes runs
// the sequences on real servers.
//
//	steps := mistakes.Draw(seed, 12, nil)
//	w := mistakes.NewWorld()
//	for _, s := range steps {
//		if next, ok := w.After(s); ok {
//			// take the step, and compare the cluster with next
//			w = next
//		}
//	}
//
// A step that is not possible in the current state is skipped, so each part of a sequence is a
// sequence as well.
package mistakes
