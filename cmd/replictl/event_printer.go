package main

import (
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// eventPrinter prints events, one per line. Nodes on which nothing was done, and that end together, share a line.
type eventPrinter struct {
	to       io.Writer
	campaign bool           // its nodes are clusters
	kept     []record.Event // that share a line, which is not printed yet
}

func (p *eventPrinter) print(event record.Event) {
	if len(p.kept) > 0 && untouchedText(p.kept[0]) != untouchedText(event) {
		p.flush()
	}
	if untouchedText(event) != "" {
		p.kept = append(p.kept, event)
		return
	}
	p.write(event.Type, eventLine(event))
}

func (p *eventPrinter) write(kind record.EventType, line string) {
	if p.campaign {
		line = inClusters(kind, line)
	}
	_, _ = fmt.Fprintln(p.to, line)
}

// flush prints what is kept.
func (p *eventPrinter) flush() {
	switch kept := p.kept; len(kept) {
	case 0:
	case 1:
		p.write(kept[0].Type, eventLine(kept[0]))
	default:
		names := make([]string, len(kept))
		for i, event := range kept {
			names[i] = event.Node
		}
		p.write(record.EventNodesState, cut(kept[0].TS.UTC().Format(time.RFC3339)+"  "+nodesText(untouchedText(kept[0]), names), maxEventLine))
	}
	p.kept = nil
}

// untouchedText is how a node has ended on which nothing was done; "" for any other event.
func untouchedText(event record.Event) string {
	state := record.NodeState(text(event.Data, "state"))
	if event.Type != record.EventNodeState || state != record.NodeNotReached && state != record.NodeSkipped {
		return ""
	}
	return strings.TrimPrefix(eventText(event), "node "+event.Node+": ")
}
