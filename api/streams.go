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
	"github.com/replicante-io/playbooks/api/internal/problem"
	"github.com/replicante-io/playbooks/api/internal/stream"
	"github.com/replicante-io/playbooks/api/internal/view"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/text"
)

// The operations that answer with streams.
const (
	listEvents     = "list-events"
	showRun        = "show-run-live"
	streamOutput   = "stream-output"
	downloadOutput = "download-output"
)

// acceptsStream reports whether an Accept header asks for a stream.
func acceptsStream(accept string) bool { return strings.Contains(accept, "text/event-stream") }

// registerStreams adds the operations that answer with streams.
func (s *server) registerStreams() {
	page := s.api.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[List[record.Event]](), true, "")
	register(s, huma.Operation{OperationID: listEvents, Method: http.MethodGet, Path: "/runs/{id}/events",
		Summary: "List the events of a run in order, or, with Accept: text/event-stream, stream them until the run ends",
		Description: "Each message of the stream has an event as its data and the event's seq as its id. A message of type " +
			"end means that the run has ended and all its events were sent. A message of type waiting has in waiting what the " +
			"stream waits for while the primary store does not answer, and null when it answers again. A stream that stops " +
			"without a message of type end is continued with Last-Event-ID, at any replica. A replica that sends as many streams " +
			"as it may answers 503 busy.",
		Responses: map[string]*huma.Response{"200": {Description: "OK", Content: map[string]*huma.MediaType{
			"application/json": {Schema: page}, "text/event-stream": {Schema: &huma.Schema{Type: huma.TypeString}}}}},
	}, onRun(s, access.Read, func(in *eventsInput) string { return in.ID }), s.events)
	register(s, huma.Operation{OperationID: showRun, Method: http.MethodGet, Path: "/runs/{id}/live",
		Summary: "Stream the states of all nodes of a run, as they change, until the run ends",
		Description: "Server-sent events. snapshot has in run the run as in GET /runs/{id}, without the playbook's spec; in grid the revision of " +
			"the grid; in states one byte per node, in base64, in the order of the grid; and in legend what the bytes mean: 0 is the first item, and " +
			"255 a state that this replica does not know. delta has in changes pairs of a node's place in the grid and its byte, and run where that " +
			"has changed. There are at most four of both in a second; a snapshot comes again when much has changed, when the grid is another one, or when the client " +
			"is slow. beat comes every 5 seconds, and when one of its fields changes: term and leader (absent while nobody leads), ts (the time of the " +
			"replica), complete_ts (up to then nothing is missing in what was sent), and waiting while the primary store does not answer. end " +
			"means that the run has ended and everything was sent. A stream that stops without it is opened again, at any replica.",
		Responses: textResponse("text/event-stream"),
	}, onRun(s, access.Read, func(in *idInput) string { return in.ID }), func(ctx context.Context, in *idInput) (*huma.StreamResponse, error) {
		return streamed(s.streams.Live(ctx, in.ID))
	})
	s.api.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[record.Output](), true, "")
	register(s, huma.Operation{OperationID: streamOutput, Method: http.MethodGet, Path: "/runs/{id}/output",
		Summary: "Stream what the actions of some nodes of a run print",
		Description: "Server-sent events. The data of each message is an Output; those of one node are in order. The replica that is asked reads them " +
			"from the agents. A message of type end means that everything was sent. A stream that stops without it is continued at any " +
			"replica, with the last cursor of each node.",
		Responses: textResponse("text/event-stream"),
	}, onRun(s, access.Read, func(in *stream.OutputRequest) string { return in.ID }), func(ctx context.Context, in *stream.OutputRequest) (*huma.StreamResponse, error) {
		return streamed(s.streams.Output(ctx, in))
	})
	register(s, huma.Operation{OperationID: downloadOutput, Method: http.MethodGet, Path: "/runs/{id}/nodes/{node}/output",
		Summary:     "Get what the actions of a node of a run have printed so far, as text",
		Description: "Lines that begin with ==> are not of a command: they name attempts, and say what is missing.",
		Responses:   textResponse("text/plain"),
	}, onRun(s, access.Read, func(in *downloadInput) string { return in.ID }), func(ctx context.Context, in *downloadInput) (*huma.StreamResponse, error) {
		return streamed(s.streams.Download(ctx, in.ID, in.Node, in.Action))
	})
}

type eventsInput struct {
	ID          string `path:"id"`
	After       int64  `query:"after" minimum:"0" doc:"The seq of the last event that is known."`
	Limit       int    `query:"limit" default:"100" minimum:"1" maximum:"1000"`
	Cursor      string `query:"cursor" doc:"The next_cursor of the page before; the same as after."`
	LastEventID string `header:"Last-Event-ID" doc:"Of a stream: the id of the last message that was received."`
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
		return text.ForListedEvent(s.rights.VisibleEvent(ctx, e), run.Campaign != nil)
	}
	page := List[record.Event]{Items: withTexts(events, shown), NextCursor: next}
	return &huma.StreamResponse{Body: func(ctx huma.Context) {
		ctx.SetHeader("Content-Type", "application/json")
		_ = huma.DefaultJSONFormat.Marshal(ctx.BodyWriter(), page) // the client has gone if this fails
	}}, nil
}

// eventsAfter reads a page of events; its cursor is the seq of the last event before it.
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

// headOfRun returns a run as live streams send it: without its spec and other large fields.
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

// textResponse describes an answer that is a text of a media type.
func textResponse(mediaType string) map[string]*huma.Response {
	return map[string]*huma.Response{"200": {Description: "OK", Content: map[string]*huma.MediaType{mediaType: {Schema: &huma.Schema{Type: huma.TypeString}}}}}
}

// streamed answers with a stream. The stream gives up its place among the reads before it begins.
func streamed(serve stream.Serve, err error) (*huma.StreamResponse, error) {
	return &huma.StreamResponse{Body: func(ctx huma.Context) {
		ctx.Context().Value(leaveKey{}).(func())()
		r, w := humago.Unwrap(ctx)
		serve(r.Context(), w)
	}}, err
}
