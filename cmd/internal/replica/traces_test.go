package replica_test

import (
	"compress/gzip"
	"encoding/hex"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// span is a span that the collector has received, with its attributes as strings.
type span struct {
	name, trace, parent string
	failed              bool
	took                uint64
	attributes          map[string]string
}

// collect starts a trace collector. It returns the collector's URL, and a function that lists the received spans.
func collect(t *testing.T) (url string, spans func() []span) {
	t.Helper()
	var mu sync.Mutex
	var got []span
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body := io.Reader(r.Body)
		if r.Header.Get("Content-Encoding") == "gzip" {
			unpacked, err := gzip.NewReader(r.Body)
			if err != nil {
				t.Error(err)
				return
			}
			body = unpacked
		}
		data, err := io.ReadAll(body)
		var request collector.ExportTraceServiceRequest
		if err == nil {
			err = proto.Unmarshal(data, &request)
		}
		if err != nil || r.URL.Path != "/v1/traces" {
			t.Errorf("%s: %v", r.URL, err)
		}
		mu.Lock()
		defer mu.Unlock()
		for _, of := range request.ResourceSpans {
			for _, scope := range of.ScopeSpans {
				for _, s := range scope.Spans {
					attributes := map[string]string{}
					for _, a := range s.Attributes {
						attributes[a.Key] = a.Value.GetStringValue()
					}
					got = append(got, span{s.Name, hex.EncodeToString(s.TraceId), hex.EncodeToString(s.ParentSpanId), s.GetStatus().GetCode() == 2, s.EndTimeUnixNano - s.StartTimeUnixNano, attributes})
				}
			}
		}
	}))
	t.Cleanup(server.Close)
	return server.URL, func() []span {
		mu.Lock()
		defer mu.Unlock()
		return got
	}
}

func traces(t *testing.T, i *installation) {
	url, spans := collect(t)
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", url)
	t.Setenv("OTEL_BSP_SCHEDULE_DELAY", "50")
	i.agent("a")
	i.agent("b")
	leader := i.start(i.config("core-1", i.sqlite()), nil)
	leader.ready()
	apply(t, leader.plane)
	run := ping(t, leader.plane, 2)
	nodes, err := leader.plane.RunNodes(t.Context(), run.ID, nil, 0)
	if err != nil || len(nodes) != 2 {
		t.Fatalf("%d nodes: %v", len(nodes), err)
	}
	count := func(kind string, of map[string]string) int {
		found := 0
		for _, s := range spans() {
			matches := strings.HasPrefix(s.name, kind+" ") && s.parent == "" && !s.failed
			for key, value := range of {
				matches = matches && s.attributes[key] == value
			}
			if matches {
				found++
			}
		}
		return found
	}
	defer func() {
		if t.Failed() {
			t.Logf("spans: %+v", spans())
		}
	}()
	wait.Until(t, "all spans have arrived", func() bool {
		return count("command", map[string]string{"run.id": run.ID}) == 1 && count("batch", map[string]string{"run.id": run.ID}) == 2 &&
			count("attempt", map[string]string{"run.id": run.ID}) == 2
	})
	for _, node := range nodes {
		if id := node.Actions[0].ID; count("attempt", map[string]string{"node": node.Node, "action.id": id}) != 1 {
			t.Errorf("no trace of action %s of %s: %+v", id, node.Node, spans())
		}
	}
	if run.State != record.RunDone {
		t.Errorf("the run ended %s", run.State)
	}
}
