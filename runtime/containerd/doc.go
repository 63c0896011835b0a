// Package containerd runs the containerd daemon inside this process. containerd's plugins are
// goroutines, and its CRI services are called directly, without a gRPC socket.
//
// The node uses it through runtime/cri:
//
//	d, err := containerd.New(containerd.Config{Layout: containerd.LayoutFor(dataDir), ...})
//	defer d.Close() // containers keep running
//	kubelet.New(cfg, kubelet.Deps{Runtime: d.Runtime(), Images: d.Images()})
//
// containerd's plugin registry is global to the process, and its CRI service cannot be stopped and
// created again. A process can therefore start only one daemon.
//
// # Directories
//
//	<data-dir>/containerd      images, snapshots, metadata (persistent)
//	/run/skiff/<hash>/         working copies of the metadata, statuses, task state, shim sockets, network namespaces (volatile)
//
// <hash> is derived from the data directory's path, so instances with different data directories
// share nothing.
//
// # After a restart
//
// Containers outlive the daemon, and so do their parents: monitors for those of the embedded runc
// (package tasks), shims for other runtimes. New connects to both, and recovers the exit codes of
// containers that have exited in the meantime. Purge removes everything; no daemon may be running.
package containerd
