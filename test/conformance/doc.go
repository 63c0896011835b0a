// Package conformance runs the specs of upstream's end-to-end suite with the label [Conformance] on
// a new cluster of two nodes, with real containers, and records the results in docs/reference/conformance.md.
//
// It is a separate module. Only it, test/oracle and test/peers may import k8s.io/kubernetes.
package conformance
