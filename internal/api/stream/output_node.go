package stream

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
)

const (
	// The first and the longest delay before rereading a node's record or calling its agent again.
	outputFirstPause   = 100 * time.Millisecond
	outputLongestPause = time.Second
	// A stream gives up on an agent after this many calls, or after outputTimeout. These limits do not apply while the stream
	// follows a running attempt.
	outputCalls   = 4
	outputTimeout = 4 * time.Second
	// maxOutputError is the maximum length of an agent's error in a note.
	maxOutputError = 500
)

// nodeOutput reads the output of one node's actions in order. The output comes from the agent. The list of actions and their results
// come from the node's record.
type nodeOutput struct {
	streams  *Streams
	request  *OutputRequest
	revisits bool // true if the run may return to the node after the node is done
	messages chan<- record.Output

	node   record.RunNode      // the result of the last read
	index  int                 // the index of the current or next action; Actions is append-only
	cursor record.OutputCursor // the cursor of the last message
	// unreachable is set if the agent did not respond when asked for the previous attempt's output. For later attempts that have
	// already ended, the stream reports the same error instead of calling the agent again.
	unreachable *record.Error
}

func indexOfAction(actions []record.Action, id string) int {
	return slices.IndexFunc(actions, func(a record.Action) bool { return a.ID == id })
}

// begin finds the first action to read. The map of cursors is keyed by action ID.
func (n *nodeOutput) begin(cursors map[string]record.OutputCursor) {
	actions := n.node.Actions
	switch {
	case n.request.Action != "":
		n.index = indexOfAction(actions, n.request.Action)
	case n.request.LastStage && len(actions) > 0:
		last := &actions[len(actions)-1]
		n.index = slices.IndexFunc(actions, func(a record.Action) bool { return a.Stage == last.Stage && a.Pass == last.Pass })
	}
	for i := range actions {
		if cursor, given := cursors[actions[i].ID]; given && (n.request.Action == "" || i == n.index) {
			n.index, n.cursor = i, cursor
		}
	}
}

// run sends the node's messages. It returns nil after the last message, or an error if ctx ends first.
func (n *nodeOutput) run(ctx context.Context) error {
	for pause := retry.New(outputFirstPause, outputLongestPause); ; {
		for ; n.index < len(n.node.Actions); n.index++ {
			if err := n.sendAction(ctx); err != nil || n.request.Action != "" {
				return err
			}
			if !n.cursor.Ended { // the action is still running, and Follow is off
				return nil
			}
			pause.Reset()
		}
		if !n.request.Follow {
			return nil
		}
		if over, err := n.isOver(ctx); err != nil || over {
			return err
		}
		if err := n.refresh(ctx, pause); err != nil {
			return err
		}
	}
}

// isOver reports whether the node will get no further action. Call it after all known actions were sent. A failed node may be retried until
// its run ends.
func (n *nodeOutput) isOver(ctx context.Context) (bool, error) {
	if !n.node.State.Final() {
		return false, nil
	}
	if n.node.State == record.NodeDone && !n.revisits {
		return true, nil
	}
	var run record.Run
	err := n.read(ctx, func(ctx context.Context) (err error) {
		run, err = n.streams.Runs.Run(ctx, n.request.ID)
		return err
	})
	if err != nil || !run.State.Final() {
		return false, err
	}
	err = n.readRecord(ctx) // the node may have gained actions before the run ended
	return n.index >= len(n.node.Actions), err
}

// refresh reads the record again, after a pause.
func (n *nodeOutput) refresh(ctx context.Context, pause *retry.Backoff) error {
	if !pause.Wait(ctx) {
		return ctx.Err()
	}
	return n.readRecord(ctx)
}

func (n *nodeOutput) readRecord(ctx context.Context) error {
	return n.read(ctx, func(ctx context.Context) error {
		node, err := n.streams.Runs.Node(ctx, n.request.ID, n.node.Node)
		if err == nil && len(node.Actions) >= len(n.node.Actions) { // a record with fewer actions is stale
			n.node = node
		}
		return err
	})
}

// read calls the store while holding a read slot. It retries until the store responds.
func (n *nodeOutput) read(ctx context.Context, call func(context.Context) error) error {
	for {
		err := n.streams.Reads.Do(ctx, call)
		switch {
		case err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case !view.StoreFailed(err):
			return fmt.Errorf("read node %s of run %s: %w", n.node.Node, n.request.ID, err)
		case !retry.Sleep(ctx, storeInterval):
			return ctx.Err()
		}
	}
}

func (n *nodeOutput) action() *record.Action { return &n.node.Actions[n.index] }

// sendAction sends the remaining output of the current action. If the action is still running and Follow is off, it sends only the
// output so far.
func (n *nodeOutput) sendAction(ctx context.Context) error {
	if id := n.action().ID; n.cursor.Action != id {
		n.cursor = record.OutputCursor{Action: id}
		if err := n.send(ctx, record.Output{Type: record.OutputBegin, Attempt: attemptOf(n.action())}); err != nil {
			return err
		}
	} else if n.cursor.Ended {
		return nil
	}
	note, err := n.sendPrinted(ctx)
	if err != nil {
		return err
	}
	if n.action().State.InFlight() && note != nil {
		if err := n.send(ctx, record.Output{Type: record.OutputWait, Note: note}); err != nil {
			return err
		}
	}
	for pause := retry.New(outputFirstPause, outputLongestPause); n.action().State.InFlight(); {
		if !n.request.Follow {
			return nil
		}
		if err := n.refresh(ctx, pause); err != nil {
			return err
		}
	}
	action, end := n.action(), attemptOf(n.action())
	if note != nil {
		end.StdoutTail, end.StderrTail = action.StdoutTail, action.StderrTail
	}
	n.cursor.Ended = true
	return n.send(ctx, record.Output{Type: record.OutputEnd, Attempt: end, Note: note})
}

func attemptOf(a *record.Action) *record.OutputAttempt {
	return &record.OutputAttempt{Stage: a.Stage, Pass: a.Pass, Step: a.Step, Attempt: a.Attempt, State: a.State, ExitCode: a.ExitCode, Error: a.Error}
}

// sendPrinted sends the output that the agent has for the current action. If the output is incomplete, the returned note says why.
func (n *nodeOutput) sendPrinted(ctx context.Context) (note *record.Error, err error) {
	if n.unreachable != nil && !n.action().State.InFlight() {
		return n.unreachable, nil
	}
	n.unreachable = nil
	pause := retry.New(outputFirstPause, outputLongestPause)
	waiting := false // whether the client has been told that the agent is unreachable
	for calls, since := 1, time.Now(); ; calls++ {
		inFlight, before := n.action().State.InFlight(), n.cursor.Offset
		complete, err := n.callAgent(ctx, inFlight && n.request.Follow, &waiting)
		if n.cursor.Offset > before {
			calls, since = 1, time.Now()
			pause.Reset()
		}
		exhausted := calls >= outputCalls || time.Since(since) > outputTimeout
		switch {
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case err == nil && complete:
			return nil, nil
		case err == nil, errors.Is(err, wire.ErrOutputGone):
			return &record.Error{Code: record.OutputNotKept}, nil
		case errors.Is(err, wire.ErrNoOutput):
			return &record.Error{Code: record.OutputUnsupported}, nil
		case errors.Is(err, wire.ErrNotFound):
			if note, known := n.explainNotFound(); known {
				return note, nil
			}
		case exhausted && !(inFlight && n.request.Follow):
			n.unreachable = unreachableNote(err)
			return n.unreachable, nil
		case exhausted && !waiting:
			waiting = true
			if err := n.send(ctx, record.Output{Type: record.OutputWait, Note: unreachableNote(err)}); err != nil {
				return nil, err
			}
		}
		if err := n.refresh(ctx, pause); err != nil {
			return nil, err
		}
	}
}

// explainNotFound returns the note for an action that the agent does not know. It returns false if the action may not have reached
// the agent yet, in which case the caller retries.
func (n *nodeOutput) explainNotFound() (note *record.Error, known bool) {
	switch action := n.action(); {
	case action.State == record.ActionSaved:
		return nil, !n.request.Follow
	case action.Error != nil && (action.Error.Code == record.CodeRejected || action.Error.Code == record.CodeUnreachable):
		return nil, true // the action never ran
	// An agent without a journal ID is a third-party agent. Its 404 response means that it does not support the output endpoint.
	case action.JournalID == "":
		return &record.Error{Code: record.OutputUnsupported}, true
	}
	return &record.Error{Code: record.OutputNotKept}, true
}

func unreachableNote(err error) *record.Error {
	return &record.Error{Code: record.OutputUnreachable, Data: record.Document{"error": record.CleanText(err.Error(), maxOutputError)}}
}

// callAgent sends the output of the current action, starting at the cursor. It returns false if the end of the output is missing. If
// *waiting is true, callAgent tells the client as soon as the agent responds again.
func (n *nodeOutput) callAgent(ctx context.Context, follow bool, waiting *bool) (complete bool, err error) {
	if n.streams.Agents == nil {
		return false, wire.ErrNoOutput
	}
	agent := wire.Agent{URL: n.action().AgentURL, Cluster: n.node.Cluster, Node: n.node.Node}
	request := wire.OutputRequest{Offset: n.cursor.Offset, Tail: n.request.Tail, Follow: follow}
	complete = true
	err = n.streams.Agents.Output(ctx, agent, n.action().ID, request, func(line wire.OutputLine) error {
		if *waiting {
			*waiting = false
			if err := n.send(ctx, record.Output{Type: record.OutputWait}); err != nil {
				return err
			}
		}
		// Report a gap in the output only when its size is known.
		if missing := line.Offset - n.cursor.Offset; missing > 0 && (line.Text != "" || line.Ended) {
			complete, n.cursor.Offset = false, line.Offset
			if err := n.send(ctx, record.Output{Type: record.OutputGap, Missing: missing}); err != nil {
				return err
			}
		}
		if line.Text == "" {
			return nil
		}
		complete, n.cursor.Offset = true, line.Offset+int64(len(line.Text))
		return n.send(ctx, record.Output{Type: record.OutputText, Stream: line.Stream, Text: line.Text})
	})
	return complete, err
}

func (n *nodeOutput) send(ctx context.Context, m record.Output) error {
	m.Node, m.Action, m.Cursor = n.node.Node, n.cursor.Action, n.cursor.String()
	select {
	case n.messages <- m:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}
