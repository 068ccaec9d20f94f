// Package tracing sends spans of what runs do to a collector, by OpenTelemetry's protocol (OTLP over HTTP).
//
// There is a root span for each command of an operator, each batch and each attempt of a step; their attribute run.id is the run. They are made of what
// is committed, so that nothing about them has to be remembered for the next leader. The ids of a span follow from what it is about, so every replica
// gives it the same ones: the command of an action gets them as TRACEPARENT, and continues the trace before the span is sent.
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

// complainEvery is how often it is logged that spans cannot be sent.
const complainEvery = 10 * time.Minute

// Tracer makes spans. A nil Tracer makes none.
type Tracer struct {
	provider *sdk.TracerProvider
	tracer   trace.Tracer

	mu   sync.Mutex
	term int64
	runs map[string]*runSpans
}

// FromEnvironment returns nil if neither OTEL_EXPORTER_OTLP_ENDPOINT nor OTEL_EXPORTER_OTLP_TRACES_ENDPOINT is set, or if traces are switched off.
// The SDK reads its other settings from the environment itself.
func FromEnvironment(ctx context.Context, name, version string, log hclog.Logger) (*Tracer, error) {
	if os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT") == "" && os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT") == "" {
		return nil, nil
	}
	if strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") || strings.EqualFold(os.Getenv("OTEL_TRACES_EXPORTER"), "none") {
		return nil, nil
	}
	exporter, err := otlptracehttp.New(ctx)
	if err != nil {
		return nil, fmt.Errorf("send traces as the OTEL_… variables say: %w", err)
	}
	from, err := resource.New(ctx, resource.WithAttributes(attribute.String("service.name", "replicore"), attribute.String("service.version", version),
		attribute.String("service.instance.id", name)), resource.WithFromEnv(), resource.WithTelemetrySDK())
	if err != nil {
		return nil, fmt.Errorf("read OTEL_RESOURCE_ATTRIBUTES: %w", err)
	}
	otel.SetErrorHandler(&complaints{log: log})
	provider := sdk.NewTracerProvider(sdk.WithBatcher(exporter), sdk.WithResource(from), sdk.WithIDGenerator(ids{}))
	return &Tracer{provider: provider, tracer: provider.Tracer("github.com/replicante-io/playbooks"), runs: map[string]*runSpans{}}, nil
}

// Close sends what is left, until ctx ends.
func (t *Tracer) Close(ctx context.Context) error {
	if t == nil {
		return nil
	}
	return t.provider.Shutdown(ctx)
}

// Parent is the traceparent (W3C Trace Context) for what an action starts; "" if there are no traces. It says whether the attempt's span is sampled.
func (t *Tracer) Parent(actionID string) string {
	if t == nil {
		return ""
	}
	_, span := t.tracer.Start(identified(attemptID(actionID)), "attempt", trace.WithNewRoot()) // it never ends, so it is never sent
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

// spanID has the ids of a root span: of its trace, and then its own. Samplers take the bits of a trace id for random, which those of a UUID are not.
type spanID [24]byte

// idOf makes the ids of a span of what identifies it.
func idOf(parts ...string) spanID {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return spanID(sum[:24])
}

func attemptID(actionID string) spanID { return idOf("attempt", actionID) }

type idKey struct{}

func identified(id spanID) context.Context {
	return context.WithValue(context.Background(), idKey{}, id)
}

// ids takes the ids of a span from its context.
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

// complaints logs that spans cannot be sent, now and then.
type complaints struct {
	log  hclog.Logger
	mu   sync.Mutex
	last time.Time
}

func (c *complaints) Handle(err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); c.last.IsZero() || now.Sub(c.last) > complainEvery {
		c.last = now
		c.log.Warn("traces cannot be sent; runs continue without them", "error", err)
	}
}
