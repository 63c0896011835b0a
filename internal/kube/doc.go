// Package kube has no code. The packages below it are helpers for the Kubernetes API that several components share: clients,
// informers, defaults, and the rules that the API server, controllers and nodes must apply in the same way.
package kube
