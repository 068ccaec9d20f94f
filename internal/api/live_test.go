package api_test

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/apitest"
)

// livePage simulates a web page that follows the live stream of a run.
type livePage struct {
	t      *testing.T
	url    string
	lines  *bufio.Scanner
	run    record.Run
	grid   string
	names  []string
	states []byte
	legend []struct {
		State  record.NodeState
		Unwell bool
	}
	beat struct {
		Term       int64
		Leader     string
		CompleteTS time.Time `json:"complete_ts"`
		Waiting    *record.Wait
	}
	snapshots, deltas int
}

func openPage(t *testing.T, url string) *livePage {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url+"/live", nil)
	if err != nil {
		t.Fatal(err)
	}
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = answer.Body.Close() })
	if answer.StatusCode != 200 || answer.Header.Get("Content-Type") != "text/event-stream" {
		t.Fatalf("want 200 with a stream of events; got %s %v", answer.Status, answer.Header)
	}
	lines := bufio.NewScanner(answer.Body)
	lines.Buffer(nil, 1<<20)
	return &livePage{t: t, url: url, lines: lines}
}

// next applies the next message and returns its type, or "" if the stream is closed.
func (p *livePage) next() string {
	p.t.Helper()
	event := ""
	for p.lines.Scan() {
		line := p.lines.Text()
		if name, found := strings.CutPrefix(line, "event: "); found {
			event = name
		}
		data, found := strings.CutPrefix(line, "data: ")
		if !found {
			continue
		}
		p.take(event, []byte(data))
		return event
	}
	return ""
}

func (p *livePage) take(event string, data []byte) {
	p.t.Helper()
	var message struct {
		Run     json.RawMessage
		Grid    string
		States  string
		Legend  json.RawMessage
		Changes [][2]int
	}
	into := any(&message)
	if event == "beat" {
		p.beat.Waiting = nil
		into = &p.beat
	}
	if err := json.Unmarshal(data, into); err != nil {
		p.t.Fatalf("%s %s: %v", event, data, err)
	}
	if len(message.Run) > 0 {
		p.run = record.Run{}
		if err := json.Unmarshal(message.Run, &p.run); err != nil {
			p.t.Fatal(err)
		}
	}
	switch event {
	case "snapshot":
		p.snapshots++
		var err error
		if p.states, err = base64.StdEncoding.DecodeString(message.States); err != nil {
			p.t.Fatal(err)
		}
		if err := json.Unmarshal(message.Legend, &p.legend); err != nil {
			p.t.Fatal(err)
		}
		if message.Grid != p.grid {
			p.readGrid()
		}
		if message.Grid != p.grid || len(p.names) != len(p.states) {
			p.t.Fatalf("a snapshot of %d nodes of grid %s; it is %s with %d", len(p.states), message.Grid, p.grid, len(p.names))
		}
	case "delta":
		p.deltas++
		for _, change := range message.Changes {
			p.states[change[0]] = byte(change[1])
		}
	}
}

func (p *livePage) readGrid() {
	p.t.Helper()
	answer, err := http.Get(p.url + "/grid")
	if err != nil {
		p.t.Fatal(err)
	}
	defer func() { _ = answer.Body.Close() }()
	var grid struct {
		Revision string
		Nodes    []string
	}
	if err := json.NewDecoder(answer.Body).Decode(&grid); err != nil {
		p.t.Fatal(err)
	}
	p.grid, p.names = grid.Revision, grid.Nodes
}

// until applies messages until the condition is true.
func (p *livePage) until(holds func() bool) {
	p.t.Helper()
	for !holds() {
		if p.next() == "" {
			p.t.Fatalf("the stream was closed; the nodes are %v", p.nodes())
		}
	}
}

// end applies messages until the run ends.
func (p *livePage) end() {
	p.t.Helper()
	for event := ""; event != "end"; {
		if event = p.next(); event == "" {
			p.t.Fatalf("the stream was closed before its end; the nodes are %v", p.nodes())
		}
	}
}

// nodes returns the node states that the page currently shows.
func (p *livePage) nodes() map[string]record.NodeState {
	nodes := map[string]record.NodeState{}
	for i, name := range p.names {
		nodes[name] = p.legend[p.states[i]].State
	}
	return nodes
}

func (p *livePage) state(node string) record.NodeState { return p.nodes()[node] }

// nodeState returns a change that puts the named nodes into a state, adding them if they are new.
func nodeState(state record.NodeState, names ...string) apitest.Change {
	change := apitest.Change{State: record.RunRunning, Event: record.EventNodesState}
	for _, name := range names {
		change.Nodes = append(change.Nodes, record.RunNode{Node: name, State: state})
	}
	return change
}

func TestAPageFollowsTheNodesOfARun(t *testing.T) {
	p, h := leading(t)
	p.Nodes("demo", "node-10")
	id := started(t, h)
	server := p.Serve("core-2")
	page := openPage(t, server.URL+"/api/v1/runs/"+id)
	page.until(func() bool { return page.snapshots == 1 })
	if strings.Join(page.names, " ") != "node-1 node-2 node-3 node-10" || page.run.ID != id || page.run.Playbook.Spec != nil || page.run.Playbook.Name != "restart" {
		t.Fatalf("want four nodes in natural order, and the run without its spec; got %v, %+v", page.names, page.run)
	}
	p.Move(id, nodeState(record.NodeRunning, "node-10"))
	page.until(func() bool {
		return page.state("node-10") == record.NodeRunning && page.run.Counts[record.NodeRunning] == 1
	})
	p.Move(id, nodeState(record.NodeFailed, "node-10", "node-2"))
	p.Move(id, apitest.Change{State: record.RunFailed, Event: record.EventRunFinished})
	page.end()
	if page.state("node-2") != record.NodeFailed || page.state("node-10") != record.NodeFailed || page.state("node-1") != record.NodePending || page.run.State != record.RunFailed {
		t.Errorf("want node-2 and node-10 FAILED in a FAILED run; got %v, %s", page.nodes(), page.run.State)
	}
	if page.next() != "" {
		t.Error("there is something after the end")
	}
}

func TestAPageKnowsWhoLeadsAndHowOldItsDataIs(t *testing.T) {
	p, h := leading(t)
	id, other := started(t, h), started(t, h)
	var s shaky
	server := p.Serve("core-1", s.of(p))
	page := openPage(t, server.URL+"/api/v1/runs/"+id)
	page.until(func() bool {
		return page.beat.Leader == "core-1" && page.beat.Term > 0 && page.beat.Waiting == nil && !page.beat.CompleteTS.IsZero()
	})
	p.Elect("core-2", "http://core-2:1")
	page.until(func() bool { return page.beat.Leader == "core-2" })
	p.Elect("core-1", "http://core-1:1")
	s.mode.Store(fails)
	p.Delay("the primary store")
	page.until(func() bool { return page.beat.Waiting != nil })
	if w := page.beat.Waiting; w.For != record.WaitStore || w.Message != "the primary store" || page.beat.CompleteTS.After(w.Since) {
		t.Errorf("want a wait for the store, and data from before it; got %+v", page.beat)
	}
	late, first := openPage(t, page.url), openPage(t, server.URL+"/api/v1/runs/"+other) // the leader serves both from memory
	for _, page := range []*livePage{late, first} {
		page.until(func() bool { return page.snapshots == 1 && page.beat.Waiting != nil })
	}
	s.mode.Store(answers)
	p.Delay("")
	p.Move(id, nodeState(record.NodeRunning, "node-2"))
	p.Move(id, apitest.Change{State: record.RunDone, Event: record.EventRunFinished})
	for _, page := range []*livePage{page, late} {
		page.end()
		if page.state("node-2") != record.NodeRunning || page.run.State != record.RunDone || page.beat.Waiting != nil {
			t.Errorf("want the latest states, and no wait; got %v, %+v", page.nodes(), page.beat)
		}
	}
}
