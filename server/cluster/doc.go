// Package cluster has no code. The packages below it implement what servers and nodes do among themselves: joining, membership,
// tunnels, CA rotation, and relaying images and network policies.
package cluster
