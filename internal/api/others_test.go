package api_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
	"github.com/replicante-io/playbooks/tests/porttest"
)

// olderReplica simulates a replica that does not know a new key. It rejects every upload that contains the word "newer".
func olderReplica(t *testing.T) *httptest.Server {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if !strings.Contains(string(body), "newer") {
			_, _ = w.Write([]byte(`{"items": []}`))
			return
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(http.StatusUnprocessableEntity)
		_, _ = w.Write([]byte(`{"title": "Unprocessable Entity", "status": 422, "code": "invalid_playbook", "detail": "1 problem was found",
			"problems": [{"line": 3, "column": 7, "path": "spec.newer", "code": "unknown_key", "message": "newer: unknown key"}]}`))
	}))
	t.Cleanup(server.Close)
	return server
}

func others(replicas ...election.Leader) *api.Others {
	return api.NewOthers(func() []election.Leader { return replicas }, "core-1", "2.0", nil, hclog.NewNullLogger())
}

func TestDocumentsThatAnotherReplicaCannotReadAreRejected(t *testing.T) {
	older := olderReplica(t)
	newer := record.Documents{Playbooks: []record.Playbook{{Name: "restart", Revision: 3, Spec: record.Document{"newer": true}}}}
	all := others(election.Leader{Name: "core-3", Advertise: older.URL, Version: "1.0"}, election.Leader{Name: "core-2", Advertise: older.URL + "/", Version: "1.1"},
		election.Leader{Name: "core-4", Advertise: older.URL, Version: "2.0"})
	var rejected *record.RejectedError
	err := all.Know(t.Context(), newer)
	if !errors.As(err, &rejected) || rejected.Code != record.CodeUnknownFeature || record.Problems(rejected.Problems).Error() != "spec.newer: unknown key" ||
		rejected.Data["playbook"] != "restart" || rejected.Data["revision"] != int64(3) {
		t.Fatalf("want unknown_feature with the key, the playbook and its revision; got %+v", err)
	}
	if named, _ := rejected.Data["replicas"].([]any); len(named) != 2 || named[0] != "core-2 (1.1)" || named[1] != "core-3 (1.0)" {
		t.Errorf("to upgrade: %v", named)
	}
	newer.Playbooks[0].Spec = record.Document{"known": true}
	if err := all.Know(t.Context(), newer); err != nil {
		t.Error(err)
	}
}

func TestAReplicaThatDoesNotAnswerRejectsNothing(t *testing.T) {
	newer := record.Documents{Playbooks: []record.Playbook{{Name: "restart", Spec: record.Document{"newer": true}}}}
	if err := others(election.Leader{Name: "core-2", Advertise: "http://" + porttest.Unused(t), Version: "1.0"}).Know(t.Context(), newer); err != nil {
		t.Error(err)
	}
}

// Re-encoding a document for other replicas must not change its meaning.
func TestDocumentsThatBothVersionsCanReadAreAccepted(t *testing.T) {
	p, h := leading(t)
	ok(t, call(t, h, "POST", "/api/v1/apply", apitest.Playbook+`
  description: "a < b & c: \"no\" \u2028 012"
---
apiVersion: replicante.io/v1
kind: Schedule
metadata: {name: nightly, labels: {a: "012"}}
spec: {playbook: restart, cluster: demo, cron: "0 2 * * *", params: {grace: "012", count: 3}}
---
apiVersion: replicante.io/v1
kind: Freeze
metadata: {name: friday}
spec: {clusters: ["orders*"], from: 2026-11-27T00:00:00Z, to: 2026-11-30T00:00:00Z, reason: peak sales}
`), 200)
	var stored record.Documents
	var err error
	if stored.Playbooks, _, err = p.Playbooks(t.Context(), store.Page{}); err != nil {
		t.Fatal(err)
	}
	if stored.Schedules, _, err = store.Schedules(t.Context(), p.Memory, store.Page{}); err != nil {
		t.Fatal(err)
	}
	if stored.Freezes, _, err = store.Freezes(t.Context(), p.Memory, store.Page{}); err != nil {
		t.Fatal(err)
	}
	if len(stored.Manifests()) != 3 {
		t.Fatalf("%d documents", len(stored.Manifests()))
	}
	other := p.Serve("core-2")
	if err := others(election.Leader{Name: "core-2", Advertise: other.URL, Version: "1.0"}).Know(t.Context(), stored); err != nil {
		t.Error(err)
	}
	stored.Playbooks[0].Spec["newer"] = true
	err = others(election.Leader{Name: "core-2", Advertise: other.URL, Version: "1.0"}).Know(t.Context(), stored)
	var rejected *record.RejectedError
	if !errors.As(err, &rejected) || !strings.HasPrefix(record.Problems(rejected.Problems).Error(), "spec.newer: unknown key") {
		t.Errorf("an unknown key: %v", err)
	}
}

func TestALeaderThatIsOlderThanAFollowerIsNamed(t *testing.T) {
	p := apitest.New(t)
	p.Elect("core-1", olderReplica(t).URL)
	follower := p.Replica("core-2")
	newer := strings.Replace(apitest.Playbook, "name: restart", "name: newer", 1)
	rejected(t, call(t, follower, "POST", "/api/v1/apply", newer), 409, "unknown_feature", "Upgrade core-1 (", "unknown key")
	rejected(t, call(t, follower, "POST", "/api/v1/apply", newer+"\n  typo: 1\n"), 422, "invalid_playbook")
}

func TestAReplicaAnswersAnotherOneIfCallersHaveToLogIn(t *testing.T) {
	s := secure(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.handler.ServeHTTP(w, r.WithContext(transport.WithPeer(r.Context(), transport.Peer{Installation: "i", Controller: "core-2"})))
	}))
	defer server.Close()
	documents := record.Documents{Playbooks: []record.Playbook{{Name: "p", Spec: record.Document{"newer": true}}}}
	err := others(election.Leader{Name: "core-1", Advertise: server.URL, Version: "1.0"}).Know(t.Context(), documents)
	if !errors.As(err, new(*record.RejectedError)) {
		t.Errorf("a playbook that it does not know: %v", err)
	}
}
