package tracing_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"
	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/replicante-io/playbooks/internal/tracing"
	"github.com/replicante-io/playbooks/record"
)

// tracer returns a Tracer that exports to collector.
func tracer(t *testing.T, collector http.HandlerFunc) *tracing.Tracer {
	t.Helper()
	server := httptest.NewServer(collector)
	t.Cleanup(server.Close)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", server.URL)
	made, err := tracing.FromEnvironment(t.Context(), "core-1", "test", hclog.NewNullLogger())
	if err != nil {
		t.Fatal(err)
	}
	return made
}

func TestTracesCanBeSwitchedOffBesideTheirEndpoint(t *testing.T) {
	for name, value := range map[string]string{"OTEL_SDK_DISABLED": "TRUE", "OTEL_TRACES_EXPORTER": "none"} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(name, value)
			if tracer(t, func(http.ResponseWriter, *http.Request) {}) != nil {
				t.Error("there is a tracer")
			}
		})
	}
}

// ended returns a commit that completes an action.
func ended(run string) *record.Commit {
	now := record.Now()
	const private = "a-text-that-may-be-private"
	return &record.Commit{
		Run: record.Run{ID: run, Cluster: "orders", Playbook: record.PlaybookCopy{Name: "restart"}, UpdateTS: now, Reason: private,
			Params: record.Document{"p": private}},
		Nodes: []record.RunNode{{RunID: run, Node: "db-1", Actions: []record.Action{{
			ID: uuid.NewString(), Stage: "s", Step: "act", Kind: "k", State: record.ActionFailed, StartTS: now, FinishTS: &now,
			Args: record.Document{"a": private}, Payload: record.Document{"p": private}, StdoutTail: private, StderrTail: private,
			Error: &record.Error{Code: "exit", Message: private},
		}}}},
	}
}

func TestACollectorThatHangsHoldsUpNothing(t *testing.T) {
	over := make(chan struct{})
	traces := tracer(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-over
	})
	defer close(over)
	for i := range 10_000 { // several times the size of the export queue
		traces.Committed(ended(fmt.Sprint("run-", i)))
	}
	stopping, cancel := context.WithCancel(t.Context())
	cancel()
	if err := traces.Close(stopping); !errors.Is(err, context.Canceled) {
		t.Errorf("it was closed with %v", err)
	}
}

func TestSpansHaveNoTextsOfActionsAndRuns(t *testing.T) {
	got := make(chan []byte, 1)
	traces := tracer(t, func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		got <- body
	})
	traces.Committed(ended("run-1"))
	if err := traces.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if sent := <-got; !bytes.Contains(sent, []byte("attempt s.act")) || bytes.Contains(sent, []byte("private")) {
		t.Errorf("it was sent %q", sent)
	}
}

// TestASamplerTakesItsShareOfTheTraces checks that trace IDs are random enough for a sampler. It also checks that an action's
// command learns whether its trace is sampled.
func TestASamplerTakesItsShareOfTheTraces(t *testing.T) {
	t.Setenv("OTEL_TRACES_SAMPLER", "traceidratio")
	t.Setenv("OTEL_TRACES_SAMPLER_ARG", "0.25")
	got := make(chan []byte, 1)
	collect := func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		got <- body
	}
	traces, other := tracer(t, collect), tracer(t, collect)
	const actions = 400 // fits into one export batch
	want := map[string]bool{}
	for i := range actions {
		commit := ended("run-1")
		action := &commit.Nodes[0].Actions[0]
		action.ID = uuid.NewSHA1(uuid.NameSpaceOID, []byte{byte(i), byte(i >> 8)}).String()
		parent := traces.Parent(action.ID)
		if parent != other.Parent(action.ID) {
			t.Fatalf("another replica gives action %s another trace", action.ID)
		}
		if traces.Committed(commit); strings.HasSuffix(parent, "-01") {
			want[parent] = true
		}
	}
	if err := errors.Join(traces.Close(t.Context()), other.Close(t.Context())); err != nil {
		t.Fatal(err)
	}
	if share := float64(len(want)) / actions; share < 0.15 || share > 0.35 {
		t.Errorf("of %d traces, %d are sampled", actions, len(want))
	}
	var request collector.ExportTraceServiceRequest
	if err := proto.Unmarshal(<-got, &request); err != nil {
		t.Fatal(err)
	}
	for _, span := range request.ResourceSpans[0].ScopeSpans[0].Spans {
		delete(want, fmt.Sprintf("00-%x-%x-01", span.TraceId, span.SpanId))
	}
	if len(want) > 0 {
		t.Errorf("not sent were %v", want)
	}
}

// TestABatchThatFailedHasASpanThatSaysSo checks that the span reports the failure, whichever leader sends it.
func TestABatchThatFailedHasASpanThatSaysSo(t *testing.T) {
	got := make(chan []byte, 1)
	traces := tracer(t, func(_ http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			t.Error(err)
		}
		got <- body
	})
	now := record.Now()
	traces.Committed(&record.Commit{Run: record.Run{ID: "run-1", UpdateTS: now}, Events: []record.Event{
		{TS: now, Type: record.EventBatchFinished, Stage: "s", Data: record.Document{"batch": int64(1), "state": "FAILED"}}}})
	if err := traces.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	var request collector.ExportTraceServiceRequest
	if err := proto.Unmarshal(<-got, &request); err != nil {
		t.Fatal(err)
	}
	if span := request.ResourceSpans[0].ScopeSpans[0].Spans[0]; span.Name != "batch s" || span.Status.GetMessage() != "FAILED" {
		t.Errorf("the span is %v", span)
	}
}
