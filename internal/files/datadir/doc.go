// Package datadir provides the lock of a data directory, which allows one process at a time to use
// it, and its marker. The marker records which version used the directory last, which node and
// cluster it belongs to, and which files outside of it were created for it.
//
//	dir, err := datadir.Open("/var/lib/skiff", datadir.Server) // before anything else in the directory
//	defer dir.Close()
//	err = dir.Update(func(m *datadir.Marker) { m.Node = "box" })
//
//	owner, err := datadir.OwnerOf("/var/lib/skiff") // from any other process
//	err = owner.Stop(ctx)
//
// # Files
//
//	lock      held (flock) by the process that works in the directory; says which one
//	version   the Marker, JSON
//
// Both have mode 0600. entries.go has the table of everything else that Skiff makes in the directory; only
// that is ever deleted.
package datadir
