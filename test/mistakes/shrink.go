package mistakes

import "slices"

// Shrink returns a part of a failing sequence that still fails, and no longer does without any one
// of its steps. As each call of fails runs a cluster, it removes long stretches first, leaves out the steps
// that are no longer possible, and asks about no sequence twice.
func Shrink(steps Sequence, fails func(Sequence) bool) Sequence {
	passed := map[string]bool{"": true}
	for size := max(len(steps)/2, 1); size > 0; {
		before := len(steps)
		for start := 0; start < len(steps); {
			less := possible(slices.Delete(slices.Clone(steps), start, min(start+size, len(steps))))
			if !passed[less.String()] && fails(less) {
				steps = less
				continue
			}
			passed[less.String()] = true
			start += size
		}
		if size > 1 || len(steps) == before {
			size /= 2
		}
	}
	return steps
}

// possible returns the steps that are not skipped.
func possible(steps Sequence) Sequence {
	w := NewWorld()
	return slices.DeleteFunc(steps, func(s Step) bool {
		next, ok := w.After(s)
		if ok {
			w = next
		}
		return !ok
	})
}
