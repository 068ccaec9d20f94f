package validate

import (
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// place is a stage in one pass of a run.
type place struct {
	stage  string
	pass   string // main, newcomers, retry, rollback or cleanup
	number int    // the pass number
}

// batch describes a batch of a run, as recorded in its batch.started event.
type batch struct {
	place
	group  string
	number int // counted separately for each group, stage and pass
	nodes  []string
	at     time.Time
	// sizeNumber is a 1-based index into the stage's list of batch sizes. Each group counts separately, and a retry starts again with
	// the first size.
	sizeNumber int
}

func placeOf(e *Event) place {
	if e.Data.Pass == "" {
		return place{e.Stage, "main", 1}
	}
	return place{e.Stage, e.Data.Pass, e.Data.PassNumber}
}

// openedBatches returns the batches of a run, in the order in which they were opened.
func openedBatches(events []*Event) []*batch {
	type sequence struct {
		stage, group string
		cleanup      int
	}
	var all []*batch
	sizeNumbers, open := map[sequence]int{}, ""
	for _, e := range events {
		switch e.Type {
		case "stage.started":
			open = e.Stage
		case "run.retried": // retrying a paused run resets only the open stage
			for key := range sizeNumbers {
				if e.Data.Pass != "" || key.stage == open {
					delete(sizeNumbers, key)
				}
			}
		case "batch.started":
			b := &batch{place: placeOf(e), group: e.Data.Group, number: e.Data.Batch, nodes: texts(e.Data.Nodes), at: e.TS}
			key := sequence{stage: e.Stage, group: b.group}
			if b.pass == "cleanup" {
				key.cleanup = b.place.number
			}
			if b.pass != "rollback" {
				sizeNumbers[key]++
				b.sizeNumber = sizeNumbers[key]
			}
			all = append(all, b)
		}
	}
	return all
}

// texts converts a decoded list to strings.
func texts(list any) []string {
	var all []string
	switch list := list.(type) {
	case []string:
		return list
	case bson.A:
		for _, item := range list {
			if text, ok := item.(string); ok {
				all = append(all, text)
			}
		}
	}
	return all
}

// place returns the stage and the pass of the action.
func (a *Action) place() place {
	if a.Pass == "" {
		return place{a.Stage, "main", 1}
	}
	return place{a.Stage, a.Pass, a.PassNumber}
}

// batchOf returns the batch of an action: the latest batch that contains the node and opened before the action was saved.
func (h *history) batchOf(a *action) *batch {
	for _, b := range slices.Backward(h.batchesOf[a.node.RunID]) {
		if b.place == a.place() && !b.at.After(a.StartTS) && slices.Contains(b.nodes, a.node.Node) {
			return b
		}
	}
	return nil
}

// next returns the batch that follows b in the same group, or nil.
func (h *history) next(run string, b *batch) *batch {
	for _, other := range h.batchesOf[run] {
		if other.place == b.place && other.group == b.group && other.number > b.number {
			return other
		}
	}
	return nil
}

// batches checks that no batch has more nodes than the playbook allows, and that the batches of a group do not overlap.
func (h *history) batches() {
	for i := range h.Runs {
		r := &h.Runs[i]
		for _, b := range h.batchesOf[r.ID] {
			spec := r.stage(b.stage)
			if spec == nil || b.pass == "rollback" {
				continue
			}
			if size := spec.size(b.sizeNumber, h.total(r, b.stage)); len(b.nodes) > size {
				h.report(Violation{Run: r.ID}, "batch %d of stage %s has %d nodes instead of %d at most", b.number, b.stage, len(b.nodes), size)
			}
		}
		for _, n := range h.nodesOf[r.ID] {
			for j := range n.Actions {
				if a := h.actions[n.Actions[j].ID]; !a.maintains() && h.batchOf(a) == nil {
					h.report(a.violation(), "it was saved for stage %s at %s, and its node is in no batch of it", a.Stage, clock(a.StartTS))
				}
			}
		}
		for _, s := range h.spans(r) {
			if s.batch == nil {
				continue
			}
			if next := h.next(r.ID, s.batch); next != nil && (s.start.After(next.at) || s.end.After(next.at)) {
				h.report(s.violation(), "it was running from %s to %s for batch %d of stage %s; batch %d was opened at %s",
					clock(s.start), clock(s.end), s.batch.number, s.Stage, next.number, clock(next.at))
			}
		}
	}
}

// stagesInOrder checks that each pass runs its stages in playbook order, or in reverse order for a rollback. Cleanup stages must
// come last.
func (h *history) stagesInOrder() {
	for i := range h.Runs {
		r := &h.Runs[i]
		var places []*batch // the first batch of each stage and pass
		for _, b := range h.batchesOf[r.ID] {
			if !slices.ContainsFunc(places, func(other *batch) bool { return other.place == b.place }) {
				places = append(places, b)
			}
		}
		for j, b := range places {
			if spec := r.stage(b.stage); spec == nil || spec.Always != (b.pass == "cleanup") {
				h.report(Violation{Run: r.ID}, "stage %s began in a pass %s at %s", b.stage, b.pass, clock(b.at))
			}
			if j == 0 {
				continue
			}
			before := places[j-1]
			order := stageIndex(r, b.stage) - stageIndex(r, before.stage)
			if b.pass == "rollback" {
				order = -order
			}
			same := b.pass == before.pass && b.place.number == before.place.number
			// If a retry only has to repeat the cleanup, there is no batch with the pass "retry".
			retried := b.pass == "retry" || b.pass == "cleanup" && h.retriedBetween(r.ID, before.at, b.at)
			if same && order <= 0 || !same && before.pass == "cleanup" && !retried {
				h.report(Violation{Run: r.ID}, "stage %s (%s) began at %s, after stage %s (%s)", b.stage, b.pass, clock(b.at), before.stage, before.pass)
			}
		}
		for _, s := range h.spans(r) {
			at := slices.IndexFunc(places, func(b *batch) bool { return b.place == s.place() })
			if at < 0 || at == len(places)-1 {
				continue
			}
			if next := places[at+1]; s.start.After(next.at) || s.end.After(next.at) {
				h.report(s.violation(), "it was running from %s to %s for stage %s; stage %s began at %s", clock(s.start), clock(s.end), s.Stage, next.stage, clock(next.at))
			}
		}
	}
}

func stageIndex(r *Run, name string) int {
	return slices.IndexFunc(r.Playbook.Spec.Stages, func(s StageSpec) bool { return s.Name == name })
}
