package render

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// EventPrinter prints events, one per line, with the cause and the advice of an error or a wait indented below.
// Consecutive SKIPPED or NOT_REACHED nodes share one line if their state and reason are the same.
type EventPrinter struct {
	To       io.Writer
	Campaign bool           // true if the events belong to a campaign, so print "cluster" instead of "node"
	OneLine  bool           // if true, keep the whole message on the event's line, for scripts
	brief    bool           // if true, DONE nodes share a line too, and routine waits are short
	kept     []record.Event // events that will share the next line
	said     said
}

// Print prints an event, or buffers it if it may share a line with the next event. Call Flush after the last event.
func (p *EventPrinter) Print(event record.Event) {
	p.said.note(&event)
	if len(p.kept) > 0 && p.sharedText(p.kept[0]) != p.sharedText(event) {
		p.Flush()
	}
	if p.sharedText(event) != "" {
		p.kept = append(p.kept, event)
		return
	}
	p.write(event)
}

func (p *EventPrinter) write(event record.Event) {
	if p.OneLine {
		event.Explanation = nil
	}
	line, details := text.EventParts(event, p.Campaign)
	if rest, ofNode := strings.CutPrefix(line, "node "+event.Node+": "); ofNode && p.brief {
		line = event.Node + ": " + rest
	} else if event.Type == record.EventRunCreated && p.brief { // a log that is cut short still names its run
		line = strings.Replace(line, "created", "created with id "+event.RunID, 1)
	}
	if event.Actor != "" {
		line += " (by " + event.Actor + ")"
	}
	p.writeLines(event.TS, line, details)
}

func (p *EventPrinter) writeLines(at time.Time, line string, details []string) {
	stamp := text.Time(at) + "  "
	_, _ = fmt.Fprintln(p.To, layout.Cut(stamp+line, maxEventLine))
	for _, detail := range details {
		_, _ = fmt.Fprintln(p.To, layout.Cut(strings.Repeat(" ", len(stamp)+2)+layout.OneLine(detail), maxEventLine))
	}
}

// maxEventLine is the maximum width of an event's line.
const maxEventLine = 1000

// PrintAll prints events, and flushes. It omits a "wait ended" event if another wait follows immediately.
func (p *EventPrinter) PrintAll(items []record.Event) {
	for i, event := range items {
		if !EndsWait(event) || i == len(items)-1 || items[i+1].Type != record.EventRunWaiting {
			p.Print(event)
		}
	}
	p.Flush()
}

// Flush prints the buffered events.
func (p *EventPrinter) Flush() {
	switch kept := p.kept; len(kept) {
	case 0:
	case 1:
		p.write(kept[0])
	default:
		names := make([]any, len(kept))
		for i, event := range kept {
			names[i] = event.Node
		}
		p.write(record.Event{TS: kept[0].TS, Type: record.EventNodesState, Data: record.Document{"state": p.sharedText(kept[0]), "nodes": names}})
	}
	p.kept = nil
}

// sharedText returns the state and reason from the event of a node that may share its line. It returns "" for any other event.
func (p *EventPrinter) sharedText(event record.Event) string {
	state := record.NodeState(Field(event.Data, "state"))
	if event.Type != record.EventNodeState || state != record.NodeNotReached && state != record.NodeSkipped && (state != record.NodeDone || !p.brief) {
		return ""
	}
	return strings.TrimPrefix(text.EventLine(&event, false), "node "+event.Node+": ")
}

// EndsWait reports whether an event says only that a wait has ended.
func EndsWait(e record.Event) bool {
	return e.Type == record.EventRunWaiting && Field(e.Data, "message")+Field(e.Data, "state") == ""
}

// WaitsForSwitch reports whether an event says only that the run is waiting to enter or exit maintenance. Such an event is
// redundant, because entering and exiting have their own events.
func WaitsForSwitch(e record.Event) bool {
	return e.Type == record.EventRunWaiting && Field(e.Data, "for") == string(record.WaitMaintenance) && e.Node == ""
}
