package api_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/apitest"
)

// agentsFunc is a fake for all agents.
type agentsFunc func(ctx context.Context, node string, request wire.OutputRequest, deliver func(wire.OutputLine) error) error

func (f agentsFunc) Output(ctx context.Context, agent wire.Agent, _ string, request wire.OutputRequest, deliver func(wire.OutputLine) error) error {
	return f(ctx, agent.Node, request, deliver)
}

func withAgents(f agentsFunc) func(*api.Config) { return func(c *api.Config) { c.Agents = f } }

// serveText responds like an agent whose action has printed the given text and ended.
func serveText(text string, request wire.OutputRequest, deliver func(wire.OutputLine) error) error {
	from := request.Offset
	if request.Tail > 0 {
		from = max(from, int64(len(text))-request.Tail)
	}
	return errors.Join(deliver(wire.OutputLine{Offset: from, Stream: wire.Stdout, Text: text[from:]}),
		deliver(wire.OutputLine{Offset: int64(len(text)), Last: true, Ended: true}))
}

func attempt(node, stage string, state record.ActionState) record.Action {
	return record.Action{ID: record.ActionID("run", node, stage, record.PassMain, "step", 1), Stage: stage, Pass: record.PassMain, Step: "step", Attempt: 1,
		State: state, JournalID: "journal", StdoutTail: "stored\n"}
}

func setActions(p *apitest.Plane, run, node string, state record.NodeState, actions ...record.Action) {
	p.Move(run, apitest.Change{State: record.RunRunning, Event: record.EventNodeState, Nodes: []record.RunNode{{Node: node, State: state, Actions: actions}}})
}

// transcript returns a short form of one node's messages in a stream.
func transcript(t *testing.T, body, node string) string {
	t.Helper()
	var parts []string
	for line := range strings.Lines(body) {
		var m record.Output
		if data, found := strings.CutPrefix(line, "data: "); !found || json.Unmarshal([]byte(data), &m) != nil || m.Node != node {
			continue
		}
		part := string(m.Type)
		switch m.Type {
		case record.OutputBegin:
			part += " " + m.Attempt.Stage
		case record.OutputText:
			part = m.Text
		case record.OutputGap:
			part += fmt.Sprint(" ", m.Missing)
		}
		if m.Note != nil && m.Type != record.OutputGap {
			part += " " + m.Note.Code
		}
		if m.Type == record.OutputEnd && m.Attempt.StdoutTail != "" {
			part += " " + strings.TrimSpace(m.Attempt.StdoutTail)
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, ", ")
}

// awaitText waits until a stream has sent a text.
func (s *openStream) awaitText(text string) {
	for {
		s.mu.Lock()
		found := strings.Contains(s.Body.String(), text)
		s.mu.Unlock()
		if found {
			return
		}
		<-s.written
	}
}

func TestOneStreamHasTheOutputOfSeveralNodes(t *testing.T) {
	p, h := leading(t, withAgents(func(_ context.Context, node string, request wire.OutputRequest, deliver func(wire.OutputLine) error) error {
		return serveText("of "+node, request, deliver)
	}))
	run := started(t, h)
	one, two := attempt("node-1", "one", record.ActionDone), attempt("node-1", "two", record.ActionDone)
	setActions(p, run, "node-1", record.NodeDone, one, two)
	setActions(p, run, "node-2", record.NodeRunning, attempt("node-2", "one", record.ActionRunning))
	path := "/api/v1/runs/" + run + "/output?node=node-1"
	for query, want := range map[string][2]string{
		"&node=node-2&node=node-3":            {"begin one, of node-1, end, begin two, of node-1, end", "begin one, of node-2"},
		"&last_stage=true&tail=6&follow=true": {"begin two, gap 3, node-1, end"},
		"&action=" + one.ID:                   {"begin one, of node-1, end"},
		"&cursor=" + two.ID + ":3":            {"node-1, end"},
		"&cursor=" + one.ID + ":end":          {"begin two, of node-1, end"},
	} {
		body := ok(t, call(t, h, "GET", path+query, ""), 200).body
		for i, node := range []string{"node-1", "node-2"} {
			if got := transcript(t, body, node); got != want[i] || !strings.HasSuffix(body, "event: end\ndata: {}\n\n") {
				t.Errorf("%s: %s has %q, want %q", query, node, got, want[i])
			}
		}
	}

	download := ok(t, call(t, h, "GET", "/api/v1/runs/"+run+"/nodes/node-1/output?action="+two.ID, ""), 200)
	if download.body != "of node-1" || download.header.Get("Content-Disposition") != "attachment; filename=node-1-two-step-1.log" {
		t.Errorf("want the output of node-1 as an attachment; got %q, %v", download.body, download.header)
	}
	if all := ok(t, call(t, h, "GET", "/api/v1/runs/"+run+"/nodes/node-1/output", ""), 200).body; !strings.Contains(all, "of node-1\n==> stage two") {
		t.Error(all)
	}

	rejected(t, call(t, h, "GET", "/api/v1/runs/"+run+"/output", ""), 400, "bad_request", "query.node")
	rejected(t, call(t, h, "GET", path+strings.Repeat("&node=node-2", 16), ""), 400, "bad_request", "query.node")
	rejected(t, call(t, h, "GET", path+"&tail=-1", ""), 400, "bad_request", "query.tail")
	rejected(t, call(t, h, "GET", path+"&cursor="+one.ID+":-1", ""), 400, "bad_cursor")
	rejected(t, call(t, h, "GET", path+"&node=nobody", ""), 404, "not_found", "nobody")
	rejected(t, call(t, h, "GET", path+"&action=other", ""), 404, "not_found", "no action")
}

func TestStoredTailsStandInForOutputThatCannotBeRead(t *testing.T) {
	failures := map[string]error{"old": wire.ErrNoOutput, "expired": wire.ErrOutputGone, "reinstalled": wire.ErrNotFound, "gone": errors.New("connection refused")}
	p, h := leading(t, withAgents(func(_ context.Context, node string, _ wire.OutputRequest, deliver func(wire.OutputLine) error) error {
		if node == "full" {
			return errors.Join(deliver(wire.OutputLine{Stream: wire.Stdout, Text: "a"}), deliver(wire.OutputLine{Offset: 9, Last: true, Ended: true}))
		}
		return failures[node]
	}))
	run := started(t, h)
	want := map[string]string{"old": "end output_unsupported", "expired": "end output_not_kept", "reinstalled": "end output_not_kept",
		"gone": "end output_unreachable", "full": "a, gap 8, end output_not_kept"}
	path := "/api/v1/runs/" + run + "/output?follow=true"
	for node := range want {
		setActions(p, run, node, record.NodeDone, attempt(node, "one", record.ActionDone))
		path += "&node=" + node
	}
	body := ok(t, call(t, h, "GET", path, ""), 200).body
	for node, end := range want {
		if got := transcript(t, body, node); got != "begin one, "+end+" stored" {
			t.Errorf("%s: %s", node, got)
		}
	}
	if !strings.Contains(body, "the agent of gone cannot be reached: connection refused; this is what the run has stored") {
		t.Error(body)
	}
}

func TestAFollowedAttemptContinuesWhenItsAgentIsBack(t *testing.T) {
	back := make(chan struct{})
	p, h := leading(t, withAgents(func(_ context.Context, _ string, request wire.OutputRequest, deliver func(wire.OutputLine) error) error {
		select {
		case <-back:
			return serveText("before after", request, deliver)
		default:
		}
		if request.Offset == 0 {
			_ = deliver(wire.OutputLine{Stream: wire.Stdout, Text: "before"})
		}
		return errors.New("connection reset")
	}))
	run := started(t, h)
	setActions(p, run, "node-1", record.NodeRunning, attempt("node-1", "one", record.ActionRunning))
	stream := openStreamAt(t, h, "/api/v1/runs/"+run+"/output?node=node-1&follow=true", nil)
	stream.awaitText("the output continues when it answers")
	close(back)
	stream.awaitText(" after")
	setActions(p, run, "node-1", record.NodeFailed, attempt("node-1", "one", record.ActionFailed))
	p.Move(run, apitest.Change{State: record.RunFailed, Event: record.EventRunFinished})
	<-stream.ended
	if got := transcript(t, stream.Body.String(), "node-1"); got != "begin one, before, wait output_unreachable, wait,  after, end" {
		t.Error(got)
	}
}

func TestReadersOfOutputAreBoundedAndNeedTheirRight(t *testing.T) {
	s := secure(t)
	calls := make(chan context.Context, 100)
	s.handler = s.Replica("core-1", withAgents(func(ctx context.Context, _ string, _ wire.OutputRequest, _ func(wire.OutputLine) error) error {
		calls <- ctx
		<-ctx.Done()
		return ctx.Err()
	}), func(c *api.Config) { c.Directory, c.Login = s.directory, api.LoginRequired })
	ok(t, s.as(t, "wide-author", "POST", "/api/v1/apply", apitest.Playbook), 200)
	run := into[record.Run](t, ok(t, s.as(t, "wide-operator", "POST", "/api/v1/runs", startDemo), 201)).ID
	path := "/api/v1/runs/" + run + "/output?follow=true"
	for i := range 16 {
		node := fmt.Sprint("n", i)
		setActions(s.Plane, run, node, record.NodeRunning, attempt(node, "one", record.ActionRunning))
		path += "&node=" + node
	}
	var streams []*openStream
	for range 4 {
		streams = append(streams, s.open(t, "viewer", path))
	}
	rejected(t, s.as(t, "viewer", "GET", path, ""), http.StatusServiceUnavailable, "busy", "64 for one caller")
	ok(t, s.as(t, "wide-viewer", "GET", "/api/v1/runs/"+run+"/output?node=node-1", ""), 200)

	if err := store.DeleteBinding(t.Context(), s.Memory, s.term, "viewer", nil); err != nil {
		t.Fatal(err)
	}
	for _, stream := range streams {
		<-stream.ended
	}
	for range 64 {
		if (<-calls).Err() == nil {
			t.Fatal("an agent is still read, for nobody")
		}
	}
}
