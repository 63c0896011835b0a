// Package runstate publishes how far the start of a server or an agent has got, whether it is
// ready, and why it failed. Other processes on the box, such as `skiff status` and `skiff install`,
// read it without the API server, which may not be running.
//
//	w, err := runstate.Open(dir, runstate.State{Role: datadir.Server}) // in the server; dir is the instance's RunDir
//	w.Step("store", took)
//	w.Ready(runstate.Summary{URL: url, Node: node})
//	w.End(err)
//
//	state, err := runstate.Read(dir)	// in any other process
//	state, err = runstate.Wait(ctx, dir, func(s *runstate.State) bool { return s.Phase == runstate.Ready })
//
// # Files
//
//	state.json   the State; replaced atomically
//	state.lock   locked by the process that writes the state, for as long as it runs
//
// The directory is on a tmpfs, so nothing is written to flash, and the state of an earlier boot is
// gone. Everybody may read the state, which has no secrets. Only root may open the lock, because anybody
// who can lock it could prevent a start.
package runstate
