// Package monitor runs the processes of containers so that they outlive skiff, and finds them again
// after a restart, with their exit codes.
//
// Each process has a monitor, a small C program (runtime/monitor) that runs the OCI runtime
// and then is the process's parent (docs/internals/adr/0033-a-monitor-per-container.md):
//
//	skiff ◄── socket ──► standby monitor
//	                       └─ active monitor
//	                            ├─ runc run --detach    exits when the process runs
//	                            └─ the process
//
// If one of the two is killed, nothing changes. If both are, the process keeps running and this
// package watches it through a pidfd. Its exit code is then only certain on Linux 6.15 or newer, and
// only while skiff runs.
//
// # Protocol
//
// The monitor records what happens in the file "state" of the process's directory. It sends a byte
// to its client when that has changed, and one when a client connects to "monitor.sock", together
// with the terminal if it keeps one, and else with Command.KeepStdin. A request is a byte as well,
// and is carried out even if the client exits at once. The monitor exits after the process, but not
// while no client is connected and output is unread. After SIGTERM, it discards such output.
package monitor
