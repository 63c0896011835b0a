// Package bench measures the built skiff from a user's point of view: the time for a start, for a
// pod, and for many of them. `make bench` runs it, as root.
//
// Each benchmark starts the executable on a separate host, see package host, and reports
// percentiles in milliseconds. These are not meaningful on a busy machine: compare cpu-ms there,
// which is the CPU time of the server's process without its monitors and containers.
package bench
