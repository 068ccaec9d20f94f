package api_test

import (
	"fmt"
	"testing"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// run stores a run of the playbook "restart" in the cluster "demo".
func (s *secured) run(t *testing.T, id string) {
	t.Helper()
	now := record.Now()
	run := record.Run{ID: id, Cluster: "demo", Playbook: record.PlaybookCopy{Name: "restart"}, State: record.RunRunning, Term: s.term, Rev: 1, Seq: 1,
		CommitID: id, CreatedTS: now, UpdateTS: now}
	if err := s.Memory.Create(t.Context(), s.term, record.Commit{ID: id, Run: run,
		Events: []record.Event{{RunID: id, Seq: 1, TS: now, Type: record.EventRunCreated}}}); err != nil {
		t.Fatal(err)
	}
}

// open opens a stream using the token with the given ID.
func (s *secured) open(t *testing.T, id, path string) *openStream {
	t.Helper()
	stream := openStreamAt(t, s.handler, path, nil, "Authorization", "Bearer "+access.TokenPrefix+id)
	t.Cleanup(func() {
		stream.close()
		<-stream.ended
	})
	<-stream.begun
	return stream
}

func TestAStreamEndsWithTheRightToReadItsRun(t *testing.T) {
	s := secure(t)
	s.run(t, "watched")
	events, live := s.open(t, "viewer", "/api/v1/runs/watched/events"), s.open(t, "viewer", "/api/v1/runs/watched/live")
	for i := range 10_000 { // enough runs to evict the first run from the cache of run targets
		id := fmt.Sprint("other-", i)
		s.run(t, id)
		ok(t, s.as(t, "wide-viewer", "GET", "/api/v1/runs/"+id+"/events", ""), 200)
	}
	if err := store.DeleteBinding(t.Context(), s.Memory, s.term, "viewer", nil); err != nil {
		t.Fatal(err)
	}
	<-events.ended
	<-live.ended
}

func TestNobodyTakesTheStreamsOfOthers(t *testing.T) {
	s := secure(t)
	s.run(t, "watched")
	const path = "/api/v1/runs/watched/events"
	var greedy []*openStream
	for range 512 {
		greedy = append(greedy, s.open(t, "wide-viewer", path))
	}
	rejected(t, s.as(t, "wide-viewer", "GET", path, "", "Accept", "text/event-stream"), 503, "busy")
	modest := s.open(t, "viewer", path)
	modest.until(1)
	<-greedy[0].ended
	rejected(t, s.as(t, "wide-viewer", "GET", path, "", "Accept", "text/event-stream"), 503, "busy")
	select {
	case <-modest.ended:
		t.Error("the stream of the other caller has ended")
	default:
	}
}
