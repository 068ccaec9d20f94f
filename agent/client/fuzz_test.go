package client_test

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
)

// FuzzAnswersOfAgents checks that the client's errors are readable and storable, whatever an agent responds.
func FuzzAnswersOfAgents(f *testing.F) {
	const id = "0b8f6c9e-8a52-4c34-9a4e-3f0c7be3f001"
	f.Add(uint16(200), []byte(`{"id": "`+id+`", "state": {"phase": "DONE"}, "node_id": "n", "node_status": 1, "shards": [{}]}`))
	f.Add(uint16(412), []byte(`{"reason": "stale_term", "term": 3}`))
	f.Add(uint16(400), []byte(`{"error": "\ud800"}`))
	f.Add(uint16(404), []byte(nil))
	var status uint16
	var body []byte
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(int(status))
		_, _ = w.Write(body)
	}))
	f.Cleanup(server.Close)
	agents := client.New(client.Config{})
	f.Cleanup(agents.Close)
	f.Fuzz(func(t *testing.T, s uint16, b []byte) {
		status, body = 200+s%400, b
		at := wire.Agent{URL: server.URL}
		_, post := agents.Post(t.Context(), at, wire.ActionRequest{ID: id, Kind: "k", CreatedTime: time.Now()}, 0)
		_, get := agents.Get(t.Context(), at, id, 0)
		_, cancel := agents.Cancel(t.Context(), at, id, wire.CancelRequest{})
		_, node := agents.NodeInfo(t.Context(), at)
		_, shards := agents.ShardsInfo(t.Context(), at)
		for _, err := range []error{post, get, cancel, node, shards} {
			if err != nil && (len(err.Error()) > 4096 || !utf8.ValidString(err.Error())) {
				t.Errorf("%d %q: %.300q", status, body, err.Error())
			}
		}
	})
}
