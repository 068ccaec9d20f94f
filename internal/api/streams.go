package api

import (
	"context"
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/stream"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// The IDs of the streaming operations.
const (
	listEvents     = "list-events"
	showRun        = "show-run-live"
	streamOutput   = "stream-output"
	downloadOutput = "download-output"
)

// acceptsStream reports whether an Accept header asks for a stream.
func acceptsStream(accept string) bool { return strings.Contains(accept, "text/event-stream") }

// registerStreams adds the streaming operations.
func (s *server) registerStreams() {
	page := s.api.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[List[record.Event]](), true, "")
	register(s, huma.Operation{OperationID: listEvents, Method: http.MethodGet, Path: "/runs/{id}/events",
		Summary: "List the events of a run in order. With Accept: text/event-stream, stream them until the run ends",
		Description: "Each message of the stream has an event as its data, and the event's seq as its id. An `end` message means that the run " +
			"has ended and all its events were sent. A `waiting` message reports an outage of the primary store in its `waiting` " +
			"field, which is null once the store is back. If the stream stops without `end`, reconnect to any replicore process with " +
			"Last-Event-ID. A replicore process that has reached its limit of streams responds with 503 busy.",
		Responses: map[string]*huma.Response{"200": {Description: "OK", Content: map[string]*huma.MediaType{
			"application/json": {Schema: page}, "text/event-stream": {Schema: &huma.Schema{Type: huma.TypeString}}}}},
	}, onRun(s, access.Read, func(in *eventsInput) string { return in.ID }), s.events)
	register(s, huma.Operation{OperationID: showRun, Method: http.MethodGet, Path: "/runs/{id}/live",
		Summary: "Stream the states of all nodes of a run, as they change, until the run ends",
		Description: "Server-sent events of four types. A `snapshot` has the fields `run` (as in GET /runs/{id}, without the playbook's spec), " +
			"`grid` (the revision of the grid), `states` (one byte per node in the order of the grid, in base64) and `legend`. Each " +
			"byte is an index into `legend`, or 255 for a state that this replicore process does not know. A `delta` has `changes`, which pairs " +
			"a node's index in the grid with its new byte. It also has `run` if the run has changed. The server sends at most four " +
			"snapshots and deltas per second in total. It sends a new snapshot if many nodes have changed, the grid has changed, or " +
			"the client is slow. A `beat` is sent every 5 seconds, and whenever one of its fields changes. The fields are `term` and " +
			"`leader` (absent while there is no leader), `ts` (the replicore process's clock), `complete_ts` (all changes up to this time were " +
			"sent) and `waiting` (present while the primary store is unavailable). An `end` means that the run has ended and " +
			"everything was sent. If the stream stops without `end`, reconnect to any replicore process.",
		Responses: textResponse("text/event-stream"),
	}, onRun(s, access.Read, func(in *idInput) string { return in.ID }), func(ctx context.Context, in *idInput) (*huma.StreamResponse, error) {
		return streamed(s.streams.Live(ctx, in.ID))
	})
	output := textResponse("text/event-stream") // huma leaves out a schema to which nothing refers
	output["200"].Extensions = map[string]any{"x-message": s.api.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[record.Output](), true, "")}
	register(s, huma.Operation{OperationID: streamOutput, Method: http.MethodGet, Path: "/runs/{id}/output",
		Summary: "Stream the output of a run's actions on selected nodes",
		Description: "Server-sent events. The data of each message is an Output, and the messages of each node are in order. The replicore process that " +
			"serves the stream reads the output from the agents. An `end` message means that everything was sent. If the stream stops " +
			"without `end`, reconnect to any replicore process with the last cursor of each node.",
		Responses: output,
	}, onRun(s, access.Read, func(in *stream.OutputRequest) string { return in.ID }), func(ctx context.Context, in *stream.OutputRequest) (*huma.StreamResponse, error) {
		return streamed(s.streams.Output(ctx, in))
	})
	register(s, huma.Operation{OperationID: downloadOutput, Method: http.MethodGet, Path: "/runs/{id}/nodes/{node}/output",
		Summary:     "Download the output so far of a run's actions on one node, as text",
		Description: "The server adds the lines that begin with ==>. They name the attempts, and say if output is missing.",
		Responses:   textResponse("text/plain"),
	}, onRun(s, access.Read, func(in *downloadInput) string { return in.ID }), func(ctx context.Context, in *downloadInput) (*huma.StreamResponse, error) {
		return streamed(s.streams.Download(ctx, in.ID, in.Node, in.Action))
	})
}

type eventsInput struct {
	ID          string `path:"id"`
	After       int64  `query:"after" minimum:"0" doc:"Only events with a seq greater than this."`
	Limit       int    `query:"limit" default:"100" minimum:"1" maximum:"1000"`
	Cursor      string `query:"cursor" doc:"The next_cursor of the previous page. It has the same effect as the after parameter."`
	LastEventID string `header:"Last-Event-ID" doc:"To resume a stream, the id of the last message that was received."`
	Accept      string `header:"Accept"`
}

func (s *server) events(ctx context.Context, in *eventsInput) (*huma.StreamResponse, error) {
	after := in.After
	for name, text := range map[string]string{"query.cursor": in.Cursor, "header.Last-Event-ID": in.LastEventID} {
		if text == "" {
			continue
		}
		seq, err := strconv.ParseInt(text, 10, 64)
		if err != nil || seq < 0 {
			return nil, problem.New(http.StatusBadRequest, problem.CodeBadCursor, name+" is not the seq of an event")
		}
		after = max(after, seq)
	}
	run, err := s.runs.Run(ctx, in.ID)
	if err != nil {
		return nil, problem.NoRun(in.ID, err)
	}
	if acceptsStream(in.Accept) {
		return streamed(s.streams.Events(ctx, &run, after), nil)
	}
	events, next, err := view.ReadPage(store.Page{Limit: in.Limit, Cursor: strconv.FormatInt(after, 10)}, nil, func(page store.Page) ([]record.Event, string, error) {
		return s.eventsAfter(ctx, in.ID, page)
	})
	if err != nil {
		return nil, problem.NoRun(in.ID, err)
	}
	shown := func(e record.Event) record.Event {
		return text.AudienceOf(run.Playbook.Name).ForListedEvent(s.rights.VisibleEvent(ctx, e), run.Campaign != nil)
	}
	page := List[record.Event]{Items: withTexts(events, shown), NextCursor: next}
	return &huma.StreamResponse{Body: func(ctx huma.Context) {
		ctx.SetHeader("Content-Type", "application/json")
		_ = huma.DefaultJSONFormat.Marshal(ctx.BodyWriter(), page) // fails only if the client has disconnected
	}}, nil
}

// eventsAfter reads a page of events. The cursor is the seq of the last event on the previous page.
func (s *server) eventsAfter(ctx context.Context, id string, page store.Page) (events []record.Event, next string, err error) {
	after, err := strconv.ParseInt(page.Cursor, 10, 64)
	if err != nil {
		return nil, "", err
	}
	events, err = s.Store.Events(ctx, id, after, page.Limit+1)
	if len(events) > page.Limit {
		events = events[:page.Limit]
		next = strconv.FormatInt(events[page.Limit-1].Seq, 10)
	}
	return events, next, err
}

// headOfRun prepares a run for a live stream, by removing its spec and other large fields.
func headOfRun(run record.Run) any {
	run = shownRun(run)
	run.Playbook.Spec, run.PutBack = nil, nil
	return run
}

type downloadInput struct {
	ID     string `path:"id"`
	Node   string `path:"node"`
	Action string `query:"action" maxLength:"64" doc:"Only the attempt with this id."`
}

func isStream(ctx huma.Context) bool {
	id := ctx.Operation().OperationID
	return id == showRun || id == streamOutput || id == downloadOutput || id == listEvents && acceptsStream(ctx.Header("Accept"))
}

// textResponse returns the OpenAPI description of a text response with the given media type.
func textResponse(mediaType string) map[string]*huma.Response {
	return map[string]*huma.Response{"200": {Description: "OK", Content: map[string]*huma.MediaType{mediaType: {Schema: &huma.Schema{Type: huma.TypeString}}}}}
}

// streamed returns a streaming response. It releases the request's read slot before streaming begins.
func streamed(serve stream.Serve, err error) (*huma.StreamResponse, error) {
	return &huma.StreamResponse{Body: func(ctx huma.Context) {
		ctx.Context().Value(leaveKey{}).(func())()
		r, w := humago.Unwrap(ctx)
		serve(r.Context(), w)
	}}, err
}
