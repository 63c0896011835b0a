// Package host has no code. The packages below it handle what Linux provides on a box: addresses, mounts, processes, memory,
// clocks and init systems.
package host
