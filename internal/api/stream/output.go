package stream

import (
	"context"
	"fmt"
	"mime"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

// The maximum number of nodes whose output a replica streams concurrently, in total and per caller. Each node needs a connection to
// its agent.
const (
	maxOutputNodes    = 256
	maxOutputNodesFor = 64
)

var errManyOutputs = problem.Busy(fmt.Sprintf(
	"this replicore process has reached its limit of node output streams (%d, and %d for one caller): try again in a moment, or at another one",
	maxOutputNodes, maxOutputNodesFor))

// Agents reads output from agents; agent/client implements it. It returns the errors of agent/wire.
type Agents interface {
	Output(ctx context.Context, agent wire.Agent, id string, request wire.OutputRequest, deliver func(wire.OutputLine) error) error
}

// OutputRequest selects the output that a stream sends.
type OutputRequest struct {
	ID        string   `path:"id"`
	Nodes     []string `query:"node,explode" maxItems:"16" doc:"The name of a node (required). Repeat the parameter for several nodes."`
	Cursors   []string `query:"cursor,explode" maxItems:"16" doc:"To resume a stream, the cursor of a node's last message. Repeat the parameter for several nodes."`
	Follow    bool     `query:"follow" doc:"Continue with later output, steps and attempts, until the run is done with the nodes."`
	Action    string   `query:"action" maxLength:"64" doc:"Only the attempt with this id."`
	LastStage bool     `query:"last_stage" doc:"Begin with the last stage in which a node has an action."`
	Tail      int64    `query:"tail" minimum:"0" doc:"The maximum number of bytes to send from the end of the output that an attempt has already printed."`
}

// outputStream sends the output of some nodes to one client.
type outputStream struct {
	streams *Streams
	reader  reader
	nodes   []*nodeOutput
}

// newOutputStream checks a request, and reads its nodes. ctx must come from Enter.
func (s *Streams) newOutputStream(ctx context.Context, in *OutputRequest) (*outputStream, error) {
	names := slices.Compact(slices.Sorted(slices.Values(in.Nodes)))
	if len(names) == 0 {
		return nil, problem.BadRequest("query.node is required")
	}
	cursors := map[string]record.OutputCursor{}
	for _, given := range in.Cursors {
		cursor, err := record.ParseOutputCursor(given)
		if err != nil {
			return nil, problem.New(http.StatusBadRequest, problem.CodeBadCursor, "query.cursor: "+err.Error())
		}
		cursors[cursor.Action] = cursor
	}
	run, err := s.Runs.Run(ctx, in.ID)
	if err != nil {
		return nil, problem.NoRun(in.ID, err)
	}
	if run.Campaign != nil {
		return nil, problem.BadRequest(fmt.Sprintf("run %s is a campaign, which runs no commands itself: ask for the output of one of its runs", in.ID))
	}
	stream := &outputStream{streams: s, reader: readerOf(ctx, view.TargetOf(&run))}
	revisits := in.Follow && in.Action == "" && revisitsNodes(&run)
	for _, name := range names {
		node, err := s.Runs.Node(ctx, in.ID, name)
		if err != nil {
			return nil, problem.NoRunNode(in.ID, name, err)
		}
		if in.Action != "" && indexOfAction(node.Actions, in.Action) < 0 {
			return nil, problem.NotFound(fmt.Sprintf("node %q of run %s has no action %q", name, in.ID, in.Action))
		}
		output := &nodeOutput{streams: s, request: in, node: node, revisits: revisits}
		output.begin(cursors)
		stream.nodes = append(stream.nodes, output)
	}
	return stream, nil
}

// revisitsNodes reports whether a run may act again on a node that is done: for a rollback, a cleanup or maintenance.
func revisitsNodes(run *record.Run) bool {
	spec, err := playbook.Load(run.Playbook.Spec)
	return err != nil || spec.Maintenance != nil || slices.ContainsFunc(spec.Stages, func(stage playbook.Stage) bool {
		return stage.Always || len(stage.Rollback) > 0
	})
}

// Output opens a stream of the action output of the selected nodes.
func (s *Streams) Output(ctx context.Context, in *OutputRequest) (Serve, error) {
	stream, err := s.newOutputStream(ctx, in)
	if err != nil {
		return nil, err
	}
	return stream.response(func(ctx context.Context, w http.ResponseWriter) {
		out := newSender(w)
		beat := func() error { return out.send(": \n\n") }
		if err := beat(); err != nil {
			return
		}
		if err := stream.run(ctx, beat, func(m record.Output) error { return out.sendJSON("", m) }); err == nil {
			_ = out.send(streamEnd) // fails only if the client has disconnected
		}
	}), nil
}

// Download serves a node's output so far as plain text. If an action ID is given, it serves only that attempt.
func (s *Streams) Download(ctx context.Context, id, node, action string) (Serve, error) {
	stream, err := s.newOutputStream(ctx, &OutputRequest{ID: id, Nodes: []string{node}, Action: action})
	if err != nil {
		return nil, err
	}
	name, actions := node, stream.nodes[0].node.Actions
	if i := indexOfAction(actions, action); i >= 0 {
		name += fmt.Sprintf("-%s-%s-%d", actions[i].Stage, actions[i].Step, actions[i].Attempt)
	}
	return stream.response(func(ctx context.Context, w http.ResponseWriter) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": name + ".log"}))
		plain := plainOutput{named: action == ""}
		err := stream.run(ctx, func() error { return nil }, func(m record.Output) error {
			_, err := w.Write([]byte(plain.format(&m)))
			return err
		})
		if err != nil {
			panic(http.ErrAbortHandler) // abort, so that the client notices the truncated download
		}
	}), nil
}

// response returns a handler that takes an output slot for each node, and then calls serve(). The handler responds with 503 if too
// few slots are available.
func (o *outputStream) response(serve Serve) Serve {
	return func(ctx context.Context, w http.ResponseWriter) {
		if !o.streams.outputs.take(o.reader.slot.caller, len(o.nodes)) {
			errManyOutputs.Write(w)
			return
		}
		defer o.streams.outputs.leave(o.reader.slot.caller, len(o.nodes))
		serve(ctx, w)
	}
}

// run sends the messages of all nodes, and calls beat() periodically. It returns nil once all messages are sent.
func (o *outputStream) run(ctx context.Context, beat func() error, send func(record.Output) error) error {
	var reading sync.WaitGroup
	defer reading.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	messages, ended := make(chan record.Output), make(chan error, len(o.nodes))
	for _, node := range o.nodes {
		node.messages = messages
		reading.Go(func() { ended <- node.run(ctx) })
	}
	beats, checks := time.NewTicker(beatInterval), time.NewTicker(storeInterval)
	defer beats.Stop()
	defer checks.Stop()
	for open := len(o.nodes); open > 0; {
		var err error
		select {
		case m := <-messages:
			err = send(text.ForOutput(m))
		case err = <-ended:
			open--
			if err != nil && ctx.Err() == nil {
				o.streams.Log.Warn("stream of output failed", "error", err)
			}
		case <-beats.C:
			err = beat()
		case <-checks.C:
			if !o.streams.mayStay(ctx, o.reader) {
				err = errStreamEnds
			}
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// plainOutput formats output messages as plain text.
type plainOutput struct {
	named    bool // if true, a heading line precedes the output of each attempt
	openLine bool // true if the text so far does not end with a line break
}

func (p *plainOutput) format(m *record.Output) string {
	switch {
	case m.Type == record.OutputText:
		return p.text(m.Text)
	case m.Type == record.OutputBegin && p.named:
		return p.remark(fmt.Sprintf("stage %s, pass %s, step %s, attempt %d", m.Attempt.Stage, m.Attempt.Pass, m.Attempt.Step, m.Attempt.Attempt))
	case m.Type == record.OutputGap, m.Type == record.OutputWait && m.Note != nil:
		return p.remark(m.Note.Message)
	case m.Type == record.OutputEnd && m.Note != nil:
		return p.remark(m.Note.Message) + p.text(m.Attempt.StdoutTail) + p.endLine() + p.text(m.Attempt.StderrTail)
	}
	return ""
}

func (p *plainOutput) text(text string) string {
	if text != "" {
		p.openLine = !strings.HasSuffix(text, "\n")
	}
	return text
}

func (p *plainOutput) endLine() string {
	if p.openLine {
		return p.text("\n")
	}
	return ""
}

func (p *plainOutput) remark(text string) string { return p.endLine() + "==> " + text + "\n" }

// outputSlots counts the nodes whose output is being read.
type outputSlots struct {
	mu       sync.Mutex
	taken    int
	byCaller map[string]int
}

// take takes one slot per node. If it returns true, the caller must call leave() once.
func (p *outputSlots) take(caller string, nodes int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.taken+nodes > maxOutputNodes || p.byCaller[caller]+nodes > maxOutputNodesFor {
		return false
	}
	if p.byCaller == nil {
		p.byCaller = map[string]int{}
	}
	p.taken += nodes
	p.byCaller[caller] += nodes
	return true
}

func (p *outputSlots) leave(caller string, nodes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.taken -= nodes
	p.byCaller[caller] -= nodes
	if p.byCaller[caller] == 0 {
		delete(p.byCaller, caller)
	}
}
