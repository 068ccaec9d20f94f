package recap

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// Timeline lays a run out on a time axis. Positions on the axis range from 0 to 100.
type Timeline struct {
	Ticks     []TimelineSpan `json:"ticks" doc:"The times that get a label."`
	Cuts      []TimelineSpan `json:"cuts" doc:"Long periods without events, which the axis compresses."`
	Stages    []TimelineSpan `json:"stages"`
	Waits     []TimelineSpan `json:"waits" doc:"The waits of the run. If there are many, only the longest are listed."`
	Commands  []TimelineSpan `json:"commands" doc:"The last 200 commands."`
	HandOvers []TimelineSpan `json:"hand_overs" doc:"The hand-overs of the listed lanes' nodes, the earliest first."`
	Lanes     []TimelineLane `json:"lanes" doc:"One lane per node. Failed and slow nodes come first, then the others by start time."`
	Total     int            `json:"total" doc:"How many lanes the query selects."`
}

// TimelineLane is the row of one node, or of one cluster in a campaign.
type TimelineLane struct {
	Node   string           `json:"node"`
	State  record.NodeState `json:"state"`
	TookMS int64            `json:"took_ms" doc:"How long the run worked on the node."`
	Slow   bool             `json:"slow,omitempty" doc:"True if the node took much longer than the other nodes."`
	Spans  []TimelineSpan   `json:"spans" doc:"In drawing order: later spans cover earlier spans."`
}

// TimelineSpan is an interval or a single moment on the timeline.
type TimelineSpan struct {
	At      float64   `json:"at"`
	Width   float64   `json:"width"`
	TS      time.Time `json:"ts"`
	MS      int64     `json:"ms"`
	State   string    `json:"state,omitempty" doc:"The state of the action, stage or node. A wait has WAITING, and the time between a node's steps has IDLE."`
	Label   string    `json:"label,omitempty"`
	Message string    `json:"message,omitempty"`
	Actor   string    `json:"actor,omitempty"`
}

func (s *TimelineSpan) end() time.Time { return s.TS.Add(time.Duration(s.MS) * time.Millisecond) }

func spanOf[S ~string](p period, state S, label, message string) TimelineSpan {
	return TimelineSpan{TS: p.from, MS: max(0, p.length().Milliseconds()), State: string(state), Label: label, Message: message}
}

// maxLaneActions is the number of most recent attempts that a lane shows.
const maxLaneActions = 100

// LaneQuery selects lanes. Find matches a substring of the node's name.
type LaneQuery struct {
	Find          string
	Offset, Limit int
}

// Timeline returns the timeline of a run. It reads only the events that are not cached yet, and the node records of the returned
// lanes.
func (r *Reader) Timeline(ctx context.Context, run *record.Run, query LaneQuery) (Timeline, error) {
	whole := period{run.CreatedTS, record.Now()}
	t := Timeline{Ticks: []TimelineSpan{}, Cuts: []TimelineSpan{}, Stages: []TimelineSpan{}, Waits: []TimelineSpan{}, Commands: []TimelineSpan{},
		HandOvers: []TimelineSpan{}}
	var lulls []lull
	var waits []wait
	var commands []record.Event
	err := r.withDigest(ctx, run, func(d *digest) {
		if run.State.Final() || whole.to.Before(d.last) {
			whole.to = d.last
		}
		lulls, waits, commands = append(slices.Clone(d.lulls), d.lullUntil(whole.to)), slices.Clone(d.waits), slices.Clone(d.commands)
		if d.waiting != nil {
			waits = append(waits, wait{period{d.waiting.TS, whole.to}, *d.waiting})
		}
		t.Lanes, t.Total = d.lanes(query, whole.to)
	})
	if err != nil {
		return t, err
	}
	waitsOf := map[string][]TimelineSpan{}
	for _, w := range waits {
		message, _ := r.shownEvent(ctx, run, w.event).Data["message"].(string)
		reason := fmt.Sprint(w.event.Data["for"])
		span := spanOf(w.period, record.ActivityWaiting, cmp.Or(waitLabels[record.WaitReason(reason)], reason), message)
		t.Waits, waitsOf[w.event.Node] = append(t.Waits, span), append(waitsOf[w.event.Node], span)
	}
	for _, e := range commands {
		t.Commands = append(t.Commands, TimelineSpan{TS: e.TS, Message: r.commandText(ctx, run, e), Actor: e.Actor})
	}
	for _, st := range text.ForRun(*run).Stages {
		if st.StartTS != nil {
			t.Stages = append(t.Stages, spanOf(period{*st.StartTS, *cmp.Or(st.EndTS, &whole.to)}, st.State, stageName(&st), messageOf(st.Error)))
		}
	}
	for i := range t.Lanes {
		lane := &t.Lanes[i]
		n, err := r.Store.RunNode(ctx, run.ID, lane.Node)
		if err != nil && !errors.Is(err, store.ErrNotFound) {
			return t, fmt.Errorf("read node %s of run %s: %w", lane.Node, run.ID, err)
		}
		lane.Spans = laneSpans(text.AudienceOf(run.Playbook.Name).ForNode(r.Rights.VisibleNode(ctx, n)), waitsOf[lane.Node], whole.to)
		t.HandOvers = append(t.HandOvers, handOverSpans(&n)...)
	}
	slices.SortStableFunc(t.HandOvers, func(a, b TimelineSpan) int { return a.TS.Compare(b.TS) })
	t.place(whole, lulls)
	return t, nil
}

// handOverSpans returns a span for each action that has moved the node's role of primary.
func handOverSpans(n *record.RunNode) (spans []TimelineSpan) {
	for _, a := range n.Actions {
		if result := text.HandedOver(&a); result != "" {
			spans = append(spans, spanOf(period{a.StartTS, *a.FinishTS}, "", "", "node "+n.Node+" "+result))
		}
	}
	return spans
}

func (r *Reader) shownEvent(ctx context.Context, run *record.Run, e record.Event) record.Event {
	return text.AudienceOf(run.Playbook.Name).ForListedEvent(r.Rights.VisibleEvent(ctx, e), run.Campaign != nil)
}

// commandText describes a command and its reason. The reason for a start comes from the run, because the event does not contain it.
func (r *Reader) commandText(ctx context.Context, run *record.Run, e record.Event) string {
	said := r.shownEvent(ctx, run, e).Text
	if e.Type == record.EventRunCreated && run.Reason != "" && e.Data["reason"] == nil {
		said += ": " + run.Reason
	}
	return said
}

// waitLabels has readable labels for the wait reasons whose codes are not self-explanatory.
var waitLabels = map[record.WaitReason]string{record.WaitGate: "health check", record.WaitRetry: "next attempt", record.WaitAfter: "next stage",
	record.WaitChild: "a cluster's run", record.WaitQueue: "another run"}

func stageName(st *record.RunStage) string {
	if st.Pass == record.PassMain {
		return st.Name
	}
	return st.Name + " (" + string(st.Pass) + ")"
}

func messageOf(err *record.Error) string {
	if err == nil {
		return ""
	}
	return err.Message
}

// lanes returns a page of lanes without their spans, and the total number of lanes that match the query.
func (d *digest) lanes(query LaneQuery, now time.Time) ([]TimelineLane, int) {
	var took []time.Duration
	var selected []*effort
	for _, e := range d.nodes {
		if e.begun && e.state == record.NodeDone {
			took = append(took, e.busy)
		}
		if has(e.name, query.Find) {
			selected = append(selected, e)
		}
	}
	usual := median(took)
	rank := func(e *effort) int {
		// If there are several pages, rank the running nodes higher, so that they do not end up on the last page.
		atWork := e.state == record.NodeRunning && len(selected) > query.Limit
		return slices.Index([]bool{e.state.Failed(), e.hadFailure, isSlow(e.took(now), usual), atWork, e.begun, true}, true)
	}
	slices.SortStableFunc(selected, func(a, b *effort) int { return cmp.Or(rank(a)-rank(b), a.first.Compare(b.first)) })
	lanes := []TimelineLane{}
	for _, e := range page(selected, query.Offset, query.Limit) {
		lanes = append(lanes, TimelineLane{Node: e.name, State: e.state, TookMS: e.took(now).Milliseconds(), Slow: isSlow(e.took(now), usual)})
	}
	return lanes, len(selected)
}

// laneSpans returns the spans of a node's lane: its turns, waits, attempts and failures. The messages of n must be filled in.
func laneSpans(n record.RunNode, waits []TimelineSpan, now time.Time) []TimelineSpan {
	spans := []TimelineSpan{}
	for _, turn := range turnsOf(&n) {
		end := cmp.Or(turn.end, &record.NodeChange{State: record.NodeRunning, TS: now})
		span := spanOf(period{turn.start, end.TS}, "IDLE", "", "in its batch: it waits for its next step, the other nodes or the health check")
		if len(n.Children) > 0 {
			span.State, span.Label, span.Message = string(end.State), "run", end.Reason
			if end.State == record.NodeWaiting {
				span.State = string(record.NodeDone)
			}
		}
		spans = append(spans, span)
	}
	spans = append(spans, waits...)
	for _, a := range n.Actions[max(0, len(n.Actions)-maxLaneActions):] {
		label, state := a.Step, a.State
		if a.Postponed() {
			label, state = label+", postponed", record.ActionState(record.ActivityWaiting)
		} else if a.Attempt > 1 {
			label += ", attempt " + strconv.Itoa(a.Attempt)
		}
		if state.InFlight() {
			state = record.ActionRunning
		}
		spans = append(spans, spanOf(period{a.StartTS, *cmp.Or(a.FinishTS, &now)}, state, label, messageOf(a.Error)))
	}
	for _, change := range n.History {
		if change.State.Failed() {
			spans = append(spans, spanOf(period{change.TS, change.TS}, change.State, "", change.Reason))
		}
	}
	return spans
}

// place computes the axis, and sets the position and width of every span.
func (t *Timeline) place(whole period, lulls []lull) {
	var edges []time.Time
	for _, lane := range t.Lanes {
		for i := range lane.Spans {
			edges = append(edges, lane.Spans[i].TS, lane.Spans[i].end())
		}
	}
	a := newAxis(whole, lulls, edges)
	for _, tick := range a.ticks() {
		t.Ticks = append(t.Ticks, TimelineSpan{TS: tick})
	}
	for _, cut := range a.cuts {
		t.Cuts = append(t.Cuts, spanOf(cut, "", "", ""))
	}
	all := [][]TimelineSpan{t.Ticks, t.Cuts, t.Stages, t.Waits, t.Commands, t.HandOvers}
	for _, lane := range t.Lanes {
		all = append(all, lane.Spans)
	}
	for _, spans := range all {
		for i := range spans {
			s := &spans[i]
			s.At = a.at(s.TS)
			s.Width = float64(int(100*(a.at(s.end())-s.At)+0.5)) / 100
		}
	}
}
