// Package upgrade replaces the executable of a running server or agent, a member of the cluster, when the
// leader asks for it. The old executable stays in place, and watches the new one, until the cluster has accepted
// that (docs/internals/adr/0048-the-old-version-tries-the-new-one.md):
//
//	        Prepare             Start             Accept              Finish
//	(none) ────────► Prepared ────────► Trying ──────────► Accepted ──────────► (none), the new version
//	                                       │ it exits, or the time is up
//	                                       ▼
//	                                    Failed, the old version
//
// In the process of a server or an agent:
//
//	m := upgrade.New(cfg)
//	stopped, err := m.Resume(ctx, watching)   // first; runs the trial, if one is due
//	m.Serve(ctx, conn, ready)                 // for each connection of the leader
//	err = m.Restart()                         // last, if m.Restarting()
//
// On the leader:
//
//	state, err := upgrade.Call(ctx, conn, upgrade.Request{Verb: upgrade.Get}, nil)
//
// # Files
//
//	<data-dir>/upgrade.json                          the phase, while there is one
//	<data-dir>/releases/VERSION/skiff-ARCH.tar.gz    on servers, the archives for all members
//	.skiff.new, next to the executable               the new executable, until it is accepted
//
// Each version must keep the protocol and these files compatible with the minor version before it.
package upgrade
