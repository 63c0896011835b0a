// Package tracing sends OpenTelemetry spans to a collector, as --tracing-config-file asks.
//
//	traces, err := tracing.Load(path)                // nil without a file
//	tracer := traces.Tracer("kubelet", node)         // nil then, too
//	ctx, root := tracer.Root(ctx, "pod start", now)  // where work begins; this decides on sampling
//	ctx, span := tracing.Start(ctx, "pull image")    // anywhere below it
//	span.End(err)
//
// Nothing here allocates or runs while tracing is off, and Start does not for work that was not sampled.
package tracing

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/exporters/otlp/otlptrace"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/keepalive"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apiserver/pkg/apis/apiserver"
	"k8s.io/apiserver/pkg/apis/apiserver/install"
	tracingv1 "k8s.io/component-base/tracing/api/v1"
	"k8s.io/utils/ptr"

	"skiff/internal/kube/configfile"
	"skiff/internal/protocol/health"
	"skiff/internal/version"
)

const (
	// defaultEndpoint is upstream's.
	defaultEndpoint = "localhost:4317"
	// maxQueued limits the spans that wait to be sent. Further ones are dropped.
	maxQueued = 2048
	// sendTimeout limits an attempt to send spans. There is no second one.
	sendTimeout = 5 * time.Second
	// probeAfter is the age at which the outcome of the last attempt no longer counts. It is also the longest pause
	// between attempts to connect.
	probeAfter = 10 * time.Second
	// hurry limits what others wait for: a probe, and the last spans at the end of the process.
	hurry = 2 * time.Second
)

// Exporter sends the spans of a process. A nil Exporter stands for tracing that is off.
type Exporter struct {
	endpoint string
	// share is the part of all traces that is sampled, from 0 to 1.
	share float64
	// dialOptions are for tests.
	dialOptions []grpc.DialOption

	// start sets the other fields. Commands that only read the configuration never call it.
	start sync.Once
	link  *link
	queue sdk.SpanProcessor
}

// Load reads a TracingConfiguration of apiserver.config.k8s.io. It returns nil if path is empty.
func Load(path string) (*Exporter, error) {
	if path == "" {
		return nil, nil
	}
	text, err := configfile.Read(path)
	if err != nil {
		return nil, err
	}
	scheme, cfg := runtime.NewScheme(), &apiserver.TracingConfiguration{}
	install.Install(scheme)
	if err = configfile.Decode(scheme, text, cfg); err == nil {
		err = tracingv1.ValidateTracingConfiguration(&cfg.TracingConfiguration, nil, nil).ToAggregate()
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return &Exporter{endpoint: ptr.Deref(cfg.Endpoint, defaultEndpoint), share: float64(ptr.Deref(cfg.SamplingRatePerMillion, 0)) / 1e6}, nil
}

func (e *Exporter) connect() {
	pauses := backoff.DefaultConfig
	pauses.MaxDelay = probeAfter
	e.link = &link{Client: otlptracegrpc.NewClient(
		otlptracegrpc.WithEndpoint(e.endpoint), otlptracegrpc.WithInsecure(), // as upstream
		otlptracegrpc.WithTimeout(sendTimeout), otlptracegrpc.WithRetry(otlptracegrpc.RetryConfig{}),
		otlptracegrpc.WithDialOption(append(e.dialOptions,
			grpc.WithNoProxy(), grpc.WithConnectParams(grpc.ConnectParams{Backoff: pauses, MinConnectTimeout: sendTimeout}),
			// A collector that loses power does not close the connection, and TCP takes 15 minutes to give up.
			grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: probeAfter, Timeout: sendTimeout}),
		)...),
	)}
	exporter, err := otlptrace.New(context.Background(), e.link) // does not wait for the collector
	if err != nil {
		e.link.unusable, exporter = err, otlptrace.NewUnstarted(e.link)
	}
	e.queue = sdk.NewBatchSpanProcessor(exporter, sdk.WithMaxQueueSize(maxQueued))
}

// Tracer returns the tracer for a component, such as "apiserver", on the box with that name.
func (e *Exporter) Tracer(service, box string) *Tracer {
	if e == nil {
		return nil
	}
	e.start.Do(e.connect)
	return &Tracer{sdk.NewTracerProvider(
		sdk.WithSampler(sdk.ParentBased(sdk.TraceIDRatioBased(e.share))), sdk.WithSpanProcessor(e.queue),
		sdk.WithResource(resource.NewSchemaless(
			text("service.name", service), text("service.instance.id", box), text("service.version", version.Skiff), text("host.name", box),
		)),
	).Tracer(scope)}
}

// Problems reports a collector that does not accept spans. It is a vitals.Check.
func (e *Exporter) Problems(ctx context.Context) []health.Problem {
	if e == nil {
		return nil
	}
	e.start.Do(e.connect)
	err := e.link.check(ctx)
	if err == nil {
		return nil
	}
	return []health.Problem{health.Warning.Problem("TracingFailing", fmt.Sprintf("traces are lost, because the collector at %s does not accept them", e.endpoint),
		"start the collector, or correct the endpoint in the tracing-config-file; it must accept OTLP over gRPC without TLS").Quoting(err.Error())}
}

// Close sends the remaining spans, if that is quick.
func (e *Exporter) Close() {
	if e == nil {
		return
	}
	e.start.Do(e.connect)
	ctx, cancel := context.WithTimeout(context.Background(), hurry)
	defer cancel()
	_ = e.queue.Shutdown(ctx) // the process ends
}

// link is the connection to the collector. It remembers the outcome of the last attempt to send.
type link struct {
	otlptrace.Client
	// unusable is set if the client could not be started.
	unusable error
	last     atomic.Pointer[attempt]
}

type attempt struct {
	at  time.Time
	err error
}

// UploadTraces implements otlptrace.Client. It returns no error, which the library would log every few seconds.
func (l *link) UploadTraces(ctx context.Context, spans []*otlp.ResourceSpans) error {
	err := l.unusable
	if err == nil {
		err = l.Client.UploadTraces(ctx, spans)
	}
	l.last.Store(&attempt{time.Now(), err})
	return nil
}

// check returns the outcome of a recent attempt. If there is none, it sends an empty batch.
func (l *link) check(ctx context.Context) error {
	if last := l.last.Load(); last == nil || time.Since(last.at) > probeAfter {
		ctx, cancel := context.WithTimeout(ctx, hurry)
		defer cancel()
		_ = l.UploadTraces(ctx, nil) // always nil
	}
	return l.last.Load().err
}
