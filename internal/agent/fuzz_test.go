package agent

import (
	"bufio"
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
)

// FuzzRequestsToAnAgent checks that the agent responds to any request, and never with an internal error.
func FuzzRequestsToAnAgent(f *testing.F) {
	a := New(Config{NodeID: "n", ClusterID: "c", Log: hclog.NewNullLogger()})
	if err := a.Open(f.Context()); err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { _ = a.Close() })
	handler := a.Handler()
	const id = "0b8f6c9e-8a52-4c34-9a4e-3f0c7be3f001"
	for _, request := range []string{
		"POST /api/unstable/action?wait=1ms\n\n" + `{"id": "` + id + `", "kind": "agent.replicante.io/test.success", "args": {"a": 1}, "metadata": {"replicante.io/term": "3"}}`,
		"POST /api/unstable/action/" + id + "/cancel\n\n" + `{"kill": true, "metadata": {"replicante.io/term": "-1"}}`,
		"GET /api/unstable/action/" + id + "?wait=1h\n\n",
		"GET /api/unstable/actions/finished?limit=2\n\n",
		"GET /api/unstable/info/shards\n\n",
	} {
		f.Add(request)
	}
	f.Fuzz(func(t *testing.T, text string) {
		line, body, _ := strings.Cut(text, "\n\n")
		r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(line + " HTTP/1.0\r\n\r\n")))
		if err != nil {
			return
		}
		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		r.Body = http.NoBody
		if body != "" {
			r.Body = httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body)).Body
		}
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r.WithContext(ctx))
		if w.Code == http.StatusInternalServerError || w.Header().Get("Content-Type") == "application/json" && !json.Valid(w.Body.Bytes()) {
			t.Errorf("%q: %d %s", text, w.Code, w.Body)
		}
	})
}

func FuzzOutputOfProbes(f *testing.F) {
	f.Add([]byte("\uFEFFwarning\n{\"status\": \"HEALTHY\", \"role\": 1, \"shards\": [{\"id\": 1, \"lag\": {\"value\": 1e3, \"unit\": \"s\"}}]} rest"))
	f.Add([]byte(`{"attributes": {"a": [null, {"b": 1e400}]}, "shards": null}`))
	f.Fuzz(func(t *testing.T, output []byte) {
		info, err := parseInfo(output)
		if err != nil {
			return
		}
		if _, err := json.Marshal(info); err != nil {
			t.Errorf("%q: %v", output, err)
		}
	})
}
