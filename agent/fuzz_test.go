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

// FuzzNoOutputShowsASecret prints a secret between other text, both verbatim and JSON-escaped.
func FuzzNoOutputShowsASecret(f *testing.F) {
	f.Add("pä\"ss\\wörd\n🔋", "before \\", "after", uint8(1))
	f.Add("aaaa", "a", "aaa\\u0061", uint8(2))
	f.Add("12345", "1", "e5", uint8(0))
	f.Add("\\\\\\\\", "\\", "n", uint8(2))
	f.Fuzz(func(t *testing.T, secretText, before, after string, escapes uint8) {
		if checkSecret(secretText) != nil || strings.Contains(secretText, "*") {
			return
		}
		hide := newMask(secrets{"s": {value: secretText}})
		printed := secretText
		for range escapes % maxEscapes {
			quoted, _ := json.Marshal(printed)
			printed = string(quoted[1 : len(quoted)-1])
		}
		text := before + printed + after
		if shown := hide.text(text); strings.Contains(shown, secretText) || strings.Contains(shown, printed) {
			t.Errorf("the text %q becomes %q", text, shown)
		}
		if shown := string(hide.tail([]byte(text))); strings.Contains(shown, secretText) {
			t.Errorf("the log %q becomes %q", text, shown)
		}
		payload, _ := json.Marshal(map[string]any{text: []any{text, 12345}})
		shown := hide.payload(payload)
		var read map[string][]any
		if err := json.Unmarshal(shown, &read); err != nil {
			t.Fatalf("the payload %s becomes %s: %v", payload, shown, err)
		}
		for key, values := range read {
			if strings.Contains(key, secretText) || strings.Contains(values[0].(string), secretText) {
				t.Errorf("the payload %s becomes %s", payload, shown)
			}
		}
	})
}
