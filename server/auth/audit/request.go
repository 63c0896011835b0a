package audit

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/uuid"
	"k8s.io/apiserver/pkg/apis/audit"
	upstream "k8s.io/apiserver/pkg/audit"
	"k8s.io/apiserver/pkg/authorization/authorizer"
)

// Request is a request to the API server, after authentication has succeeded or failed.
type Request struct {
	// Attributes describe the request and its user, who is nil if authentication has failed.
	authorizer.Attributes
	HTTP     *http.Request
	ID       string
	Received time.Time
	// Long is set for long-running requests, for which the start of the response is logged as well.
	Long bool
	// DryRun is set for dry runs.
	DryRun bool
	// Proxied is set if the request came through a front proxy.
	Proxied bool
}

// ID returns the request's ID for the log and the response: the client's Audit-ID header, or a
// random one if that is missing or invalid.
func ID(r *http.Request) string {
	id := r.Header.Get(audit.HeaderAuditID)
	if id == "" || len(id) > maxID || strings.ContainsFunc(id, notInID) {
		return string(uuid.NewUUID())
	}
	return id
}

const maxID = 64

func notInID(c rune) bool {
	return (c < '0' || c > '9') && (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && !strings.ContainsRune("-_.:/", c)
}

// Begin returns a context for annotations and the request's Record, nil if the policy omits the
// request.
func (l *Log) Begin(ctx context.Context, r Request) (context.Context, *Record) {
	if l == nil {
		return ctx, nil
	}
	return l.begin(ctx, &r, l.policy.Load().evaluate(&r))
}

// Refused returns a Record for a request without one that was rejected with 401, 403 or 429. The
// built-in policy always logs such requests.
func (l *Log) Refused(ctx context.Context, r Request) *Record {
	if l == nil {
		return nil
	}
	_, record := l.begin(ctx, &r, l.policy.Load().evaluateRefused())
	return record
}

func (l *Log) begin(ctx context.Context, r *Request, config upstream.RequestAuditConfig) (context.Context, *Record) {
	if config.Level == audit.LevelNone {
		return ctx, nil
	}
	ctx = upstream.WithAuditContext(ctx)
	record := &Record{log: l, ctx: ctx, context: upstream.AuditContextFrom(ctx), long: r.Long, omitManagedFields: config.OmitManagedFields}
	if r.GetUser() == nil {
		record.attempted = attempted(r.HTTP)
	}
	if err := record.context.Init(config, record); err != nil {
		return ctx, nil // the context belongs to another request, which has its own record
	}
	upstream.WithAuditID(ctx, types.UID(r.ID))
	upstream.LogRequestMetadata(ctx, described(r), r.Received, r)
	record.context.ProcessEventStage(ctx, audit.StageRequestReceived)
	return ctx, record
}

// described returns the request with only the data that the event may contain. X-Forwarded-For is
// only trusted if the request came through a front proxy. The query of requests to the API's proxy
// is omitted, because it is meant for the target and often contains tokens.
func described(r *Request) *http.Request {
	url, header := *r.HTTP.URL, http.Header{"User-Agent": r.HTTP.Header["User-Agent"]}
	if r.GetSubresource() == "proxy" || r.GetVerb() == "proxy" {
		url.RawQuery = ""
	}
	if r.Proxied {
		header["X-Forwarded-For"], header["X-Real-Ip"] = r.HTTP.Header["X-Forwarded-For"], r.HTTP.Header["X-Real-Ip"]
	}
	return &http.Request{URL: &url, RemoteAddr: r.HTTP.RemoteAddr, Header: header}
}

// attempted returns upstream's description of the credentials that a client has sent.
func attempted(r *http.Request) string {
	var methods []string
	if _, _, ok := r.BasicAuth(); ok {
		methods = append(methods, "basic")
	}
	if scheme, _, ok := strings.Cut(strings.TrimSpace(r.Header.Get("Authorization")), " "); ok && strings.EqualFold(scheme, "bearer") {
		methods = append(methods, "bearer")
	}
	if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
		methods = append(methods, "x509")
	}
	if len(methods) == 0 {
		return "Authentication failed, no credentials provided"
	}
	return fmt.Sprintf("Authentication failed, attempted: %s", strings.Join(methods, ", "))
}
