package api

import (
	"context"
	"errors"
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/live"
	"github.com/replicante-io/playbooks/record"
)

const showRun = "show-run-live"

// registerLive adds what pages over large runs need: the names of all nodes once, and one byte for the state of each.
func (s *server) registerLive() {
	s.live.Config = live.Config{Load: s.loadLive, Run: s.readAgain, Head: headOfRun,
		Follow: func(ctx context.Context, id string, after int64, deliver func([]record.Event) error) error {
			return followStored(ctx, s.Store, id, after, func(arrived []record.Event) { _ = deliver(arrived) }) // it fails when ctx ends
		}}
	register(s, huma.Operation{OperationID: "get-run-grid", Method: http.MethodGet, Path: "/runs/{id}/grid",
		Summary: "Get the names of all nodes of a run, in the natural order of their ids",
		Description: "The revision is that of the nodes: a node that appears during the run makes another one. " +
			"The states of the nodes, in this order, are in the messages of live.",
	}, onRun(s, access.Read, func(in *gridInput) string { return in.ID }), s.grid)
	register(s, huma.Operation{OperationID: showRun, Method: http.MethodGet, Path: "/runs/{id}/live",
		Summary: "Stream the states of all nodes of a run, as they change, until the run ends",
		Description: "Server-sent events. snapshot has in run the run as in GET /runs/{id}, without the playbook's spec; in grid the revision of " +
			"the grid; in states one byte per node, in base64, in the order of the grid; and in legend what the bytes mean: 0 is the first item, and " +
			"255 a state that this replica does not know. delta has in changes pairs of a node's place in the grid and its byte, and run where that " +
			"has changed. There are at most four of both in a second; a snapshot comes again when much has changed, when the grid is another one, or when the client " +
			"is slow. beat comes every 5 seconds, and when one of its fields changes: term and leader (absent while nobody leads), ts (the time of the " +
			"replica), complete_ts (up to then nothing is missing in what was sent), and waiting while the primary store does not answer. end " +
			"means that the run has ended and everything was sent. A stream that stops without it is opened again, at any replica.",
		Responses: map[string]*huma.Response{"200": {Description: "OK", Content: map[string]*huma.MediaType{
			"text/event-stream": {Schema: &huma.Schema{Type: huma.TypeString}}}}},
	}, onRun(s, access.Read, func(in *runInput) string { return in.ID }), s.showLive)
}

// headOfRun is a run without what is large and of no use beside its nodes.
func headOfRun(run record.Run) any {
	run = shownRun(run)
	run.Playbook.Spec, run.PutBack = nil, nil
	return run
}

// loadLive reads a run and the heads of its nodes; the leader has those of an open run in memory. It takes no place among the reads: its
// first reader has one.
func (s *server) loadLive(ctx context.Context, id string) (run record.Run, nodes []record.RunNode, after int64, err error) {
	if c := s.controller(); c != nil {
		run, delayed, known := c.CommittedRun(id)
		if nodes, found := c.CommittedNodes(id); known && found { // as of that commit or a later one, whose events come again
			if wait := s.storeWait(); wait != nil && !delayed && !run.State.Final() {
				run.Waiting = wait
			}
			return run, nodes, run.Seq, nil
		}
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if run, err = s.Store.Run(ctx, id); err != nil {
		return run, nil, 0, err
	}
	after = run.Seq
	if nodes, err = s.Store.RunNodeHeads(ctx, id); err == nil {
		run, err = s.Store.Run(ctx, id)
	}
	return run, nodes, after, err
}

// joinLive is followed by one Leave, unless it fails.
func (s *server) joinLive(ctx context.Context, id string) (*live.Run, error) {
	shown, err := s.live.Join(ctx, id)
	if errors.Is(err, live.ErrTooMany) {
		return nil, errManyLive
	}
	return shown, noRun(id, err)
}

func (s *server) showLive(ctx context.Context, in *runInput) (*huma.StreamResponse, error) {
	target, err := s.targetOfRun(ctx, in.ID)
	if err != nil {
		return nil, noRun(in.ID, err)
	}
	shown, err := s.joinLive(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	reader := readerOf(ctx, target)
	return &huma.StreamResponse{Body: func(ctx huma.Context) {
		defer s.live.Leave(shown)
		leaveReads(ctx.Context())
		r, w := humago.Unwrap(ctx)
		s.serveLive(r.Context(), w, in.ID, reader, shown)
	}}, nil
}
