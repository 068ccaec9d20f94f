// Package tracing exports traces of runs to an OpenTelemetry collector, using OTLP over HTTP.
//
// Each operator command, batch and step attempt has a root span with the attribute run.id. Spans are built from commits, so no
// tracing state has to be passed to the next leader.
//
// Trace and span IDs are derived from the traced object, so every replica computes the same IDs. An action's command receives the
// IDs in TRACEPARENT, and can continue the trace before the span is sent.
package tracing

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

// errorLogInterval is the minimum time between two log lines about export errors.
const errorLogInterval = 10 * time.Minute

// Tracer creates spans. A nil Tracer does nothing.
type Tracer struct {
	provider *sdk.TracerProvider
	tracer   trace.Tracer

	mu   sync.Mutex
	term int64
	runs map[string]*runSpans
}

// FromEnvironment creates a Tracer from the environment. It returns nil if neither OTEL_EXPORTER_OTLP_ENDPOINT nor
// OTEL_EXPORTER_OTLP_TRACES_ENDPOINT is set, or if traces are switched off. The SDK reads its other settings from the environment
// itself.
func FromEnvironment(ctx context.Context, name, version string, log hclog.Logger) (*Tracer, error) {
	if os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT") == "" && os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") == "" {
		return nil, nil
	}
	if strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") || strings.EqualFold(os.Getenv("OTEL_TRACES_EXPORTER"), "none") {
		return nil, nil
	}
	exporter, err := otlptracehttp.New(ctx)
	if err != nil {
		return nil, fmt.Errorf("set up tracing from the OTEL_… variables: %w", err)
	}
	from, err := resource.New(ctx, resource.WithAttributes(attribute.String("service.name", "replicore"), attribute.String("service.version", version),
		attribute.String("service.instance.id", name)), resource.WithFromEnv(), resource.WithTelemetrySDK())
	if err != nil {
		return nil, fmt.Errorf("read OTEL_RESOURCE_ATTRIBUTES: %w", err)
	}
	otel.SetErrorHandler(&errorLog{log: log})
	provider := sdk.NewTracerProvider(sdk.WithBatcher(exporter), sdk.WithResource(from), sdk.WithIDGenerator(ids{}))
	return &Tracer{provider: provider, tracer: provider.Tracer("github.com/replicante-io/playbooks"), runs: map[string]*runSpans{}}, nil
}

// Close flushes the remaining spans. It gives up when ctx ends.
func (t *Tracer) Close(ctx context.Context) error {
	if t == nil {
		return nil
	}
	return t.provider.Shutdown(ctx)
}

// Parent returns the W3C traceparent for an action's command, including the sampled flag. It returns "" if tracing is off.
func (t *Tracer) Parent(actionID string) string {
	if t == nil {
		return ""
	}
	_, span := t.tracer.Start(identified(attemptID(actionID)), "attempt", trace.WithNewRoot()) // this span is never ended, so it is never sent
	of := span.SpanContext()
	return "00-" + of.TraceID().String() + "-" + of.SpanID().String() + "-" + of.TraceFlags().String()
}

// span sends a span that has ended.
func (t *Tracer) span(id spanID, name string, start, end time.Time, kind trace.SpanKind, failure string, attributes ...attribute.KeyValue) {
	_, span := t.tracer.Start(identified(id), name, trace.WithNewRoot(), trace.WithTimestamp(start),
		trace.WithSpanKind(kind), trace.WithAttributes(attributes...))
	if failure != "" {
		span.SetStatus(codes.Error, failure)
	}
	span.End(trace.WithTimestamp(end))
}

// spanID is a trace ID followed by a span ID. It is a hash rather than a UUID, because samplers assume that all bits of a trace ID
// are random.
type spanID [24]byte

// idOf derives the trace ID and span ID from the strings that identify a span.
func idOf(parts ...string) spanID {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return spanID(sum[:24])
}

func attemptID(actionID string) spanID { return idOf("attempt", actionID) }

type idKey struct{}

func identified(id spanID) context.Context {
	return context.WithValue(context.Background(), idKey{}, id)
}

// ids is an ID generator that takes a span's IDs from its context.
type ids struct{}

func (ids) NewIDs(ctx context.Context) (trace.TraceID, trace.SpanID) {
	id, ok := ctx.Value(idKey{}).(spanID)
	if !ok {
		_, _ = rand.Read(id[:]) // it never fails
	}
	return trace.TraceID(id[:16]), trace.SpanID(id[16:])
}

func (g ids) NewSpanID(ctx context.Context, _ trace.TraceID) trace.SpanID {
	_, span := g.NewIDs(ctx)
	return span
}

// errorLog logs export errors, at most once per errorLogInterval.
type errorLog struct {
	log  hclog.Logger
	mu   sync.Mutex
	last time.Time
}

func (c *errorLog) Handle(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); c.last.IsZero() || now.Sub(c.last) > errorLogInterval {
		c.last = now
		c.log.Warn("traces cannot be sent; runs continue without them", "error", err)
	}
}
