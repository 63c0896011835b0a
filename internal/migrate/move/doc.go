// Package move hands a box over from k3s to Skiff, and back, so that a power cut at any moment leaves it to one of them.
//
//	moving ── commit ──► verifying ──► moved ──► finishing ──► (no journal)
//	   └────────────────────┴────────────┴─────► undoing ────► (no journal)
//
// A Journal on disk names each step before it begins, and forgets it once it is undone. Skiff's service is enabled by the
// first step and removed by the last one of an undo, so whatever was interrupted is continued when the box boots.
//
//	m := move.Migration{Journal: j, Box: box, Show: progress}
//	err := m.Run(ctx)	// undoes everything if a step fails
//	err = m.Resume(ctx)	// after an interruption
//	err = m.Undo(ctx)
//
// This package has the order of the steps and all that they do with files. The Box does the rest.
// docs/internals/adr/0081-moving-in-from-k3s.md gives the reasons.
package move
