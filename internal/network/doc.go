// Package network has no code. The packages below it are what Skiff's HTTP servers and clients share: limits on connections,
// TLS settings, and protection against requests from other sites. The network of pods and services is in package proxy.
package network
