// Package web pins the referees for the ingress proxy: the conformance suite of Gateway API with its backend, and Pebble, the
// ACME server for tests. The tests in test/e2e build them with scripts/cached-binary, and run them on their hosts.
package web
