// Package server runs the control plane of a cluster and, unless disabled, a node: Config is the
// configuration, and Run runs everything until its context ends.
//
// Its files only wire the packages below it together. components.go has the list of everything that runs.
package server
