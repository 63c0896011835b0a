// Package cluster has no code. The packages below it implement what servers and nodes do among themselves: joining, membership,
// moving in from k3s, tunnels, CA rotation, and relaying images and network policies.
package cluster
