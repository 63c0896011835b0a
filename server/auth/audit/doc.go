// Package audit writes the audit log of all API requests, as events of audit.k8s.io/v1, one line of
// JSON each.
//
//	log, err := audit.Open(audit.Config{Path: "/var/lib/skiff/audit/audit.log", MaxSize: 100})
//	ctx, record := log.Begin(ctx, audit.Request{...}) // nil if the policy leaves the request out
//	record.Respond(http.StatusOK)
//	record.End(http.StatusOK)
//
// A policy (Policy) selects the requests to log and the level of detail. It comes from a file, or
// is the built-in one. Upstream's k8s.io/apiserver/pkg/audit creates the events, so authorizers and
// admission plugins add annotations as in upstream, by calling AddAuditAnnotation with the
// request's context.
//
// Logging never delays a request. Events wait in a bounded queue until a file or webhook, which may
// be slow, has accepted them. Events that exceed the limit are dropped, and the server's own log
// reports their number. When idle, the package has no goroutine and no timer.
package audit
