// Package protocol has no code. The packages below it define what Skiff's processes say to each other outside of the
// Kubernetes API: servers and agents, and these and their child processes. Both ends import the same package.
package protocol
