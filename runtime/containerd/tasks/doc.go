// Package tasks runs CRI's containers with runc, but without containerd's shims, which cost 4 MiB per
// pod (docs/internals/adr/0033-a-monitor-per-container.md). It implements containerd's task runtime in this
// process, and passes all other tasks on to the one that uses shims: those of other runtimes, and
// those that clients of containerd's socket create.
//
// A container's process is started by one call of runc, and its parent is a monitor (runtime/monitor).
// It writes directly into the FIFOs that CRI reads. A sandbox has no process, unless its containers
// share a PID namespace or a user namespace: its namespaces are mounted on files.
//
// # Bundles
//
// Each task has a directory, from which New loads it again:
//
//	task.json           the record; without it, the rest is garbage
//	config.json rootfs  the OCI bundle
//	state, pid, ...     the files of the monitor
//	exec/ID/            the same files for each further process
//	ipc uts             the namespaces of a sandbox without a process
package tasks
