package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/api/live"
	"github.com/replicante-io/playbooks/record"
)

func (s *server) registerStageGrid() {
	register(s, huma.Operation{OperationID: "get-stage-grid", Method: http.MethodGet, Path: "/runs/{id}/grid/{name}",
		Summary: "Get the state and the batch of each node in one stage of a run, in the order of the run's grid"},
		onRun(s, access.Read, func(in *stageGridInput) string { return in.ID }), s.stageGrid)
}

type stageGridInput struct {
	ID         string `path:"id"`
	Name       string `path:"name" maxLength:"256" doc:"Of the stage."`
	Pass       string `query:"pass" default:"main" maxLength:"32"`
	PassNumber int    `query:"pass_number" default:"1" minimum:"1"`
}

// StageGrid is the part of each node in one stage. A node that the stage is not for has no state. Before the stage opens, none has.
type StageGrid struct {
	Revision string             `json:"revision" doc:"Of the run's grid."`
	Seq      int64              `json:"seq" doc:"The states are at least as new as this event of the run."`
	States   Column[string]     `json:"states" doc:"As the counts of the stage name them."`
	Batches  Column[live.Batch] `json:"batches"`
}

func (s *server) stageGrid(ctx context.Context, in *stageGridInput) (*oneOutput[*StageGrid], error) {
	// Reading the nodes takes much memory: who asks at the same time gets the same.
	grid, err, _ := s.columns.Do(fmt.Sprintf("%#v", *in), func() (any, error) {
		run, nodes, after, err := s.loadLive(context.WithoutCancel(ctx), in.ID)
		if err != nil {
			return nil, noRun(in.ID, err)
		}
		at := recordIndex(&run, in.Name, record.PassKind(in.Pass), in.PassNumber)
		if at < 0 {
			return nil, fail(http.StatusNotFound, "not_found", fmt.Sprintf("run %s has no stage %q in pass %s %d", run.ID, in.Name, in.Pass, in.PassNumber))
		}
		return gridOfStage(&run, at, nodes, after), nil
	})
	if err != nil {
		return nil, err
	}
	return &oneOutput[*StageGrid]{Body: grid.(*StageGrid)}, nil
}

// recordIndex returns the place of a stage's record in the run, or -1. Ended passes of one kind share the record of the last.
func recordIndex(run *record.Run, name string, pass record.PassKind, number int) int {
	return slices.IndexFunc(run.Stages, func(st record.RunStage) bool { return st.Name == name && st.Pass == pass && st.PassNumber >= number })
}

// gridOfStage sorts nodes, and returns their parts in the stage whose record is at an index.
func gridOfStage(run *record.Run, at int, nodes []record.RunNode, seq int64) *StageGrid {
	slices.SortFunc(nodes, func(a, b record.RunNode) int { return record.CompareIDs(a.Node, b.Node) })
	stage, names := &run.Stages[at], make([]string, len(nodes))
	entries, listed := make([]*record.NodeStage, len(nodes)), 0
	for i := range nodes {
		names[i] = nodes[i].Node
		for j := range nodes[i].Stages {
			if e := &nodes[i].Stages[j]; e.Name == stage.Name && recordIndex(run, e.Name, e.Pass, e.PassNumber) == at {
				entries[i] = e
			}
		}
		if entries[i] != nil {
			listed++
		}
	}
	var states columnMaker[string]
	var batches columnMaker[live.Batch]
	for i, e := range entries {
		state, batch := "", live.Batch{}
		if e != nil {
			if state = string(e.State); e.State.InBatch() {
				state = string(record.NodeRunning)
			}
			if e.Batch > 0 {
				batch = live.Batch{Stage: e.Name, Pass: e.Pass, PassNumber: e.PassNumber, Group: e.Group, Batch: e.Batch}
			}
		} else if listed < stage.Total {
			state = string(unlistedState(stage, &nodes[i]))
		}
		states.add(state)
		batches.add(batch)
	}
	return &StageGrid{Revision: live.Revision(names), Seq: seq, States: states.column(), Batches: batches.column()}
}

// unlistedState returns the state of a node that has no entry in a stage, or "" if the stage is not for it.
// A stage that is simply for all nodes of its pass makes a node's entry only at its turn.
func unlistedState(stage *record.RunStage, n *record.RunNode) record.NodeState {
	open := n.State == record.NodePending || n.State == record.NodeWaiting
	if stage.State == record.StageRunning {
		if open {
			return record.NodePending
		}
		return ""
	}
	if n.State == record.NodeSkipped || n.State == record.NodeAdded || n.State == record.NodeRemoved {
		return ""
	}
	for i := range n.Stages {
		e := &n.Stages[i]
		newcomer := e.Pass == record.PassNewcomers
		if e.Pass == stage.Pass && e.State != record.NodeStageDone || (newcomer || e.Pass == record.PassMain) && e.Pass != stage.Pass {
			return "" // it stopped in an earlier stage, or belongs to the other pass
		}
	}
	return record.NodeNotReached
}

// columnMaker makes a Column node by node. The zero value of T stands for no value.
type columnMaker[T comparable] struct {
	made   Column[T]
	places map[T]int
}

func (m *columnMaker[T]) add(value T) {
	var none T
	at, known := m.places[value]
	switch {
	case value == none:
		at = -1
	case !known:
		if m.places == nil {
			m.places = map[T]int{}
		}
		at = len(m.made.Values)
		m.made.Values, m.places[value] = append(m.made.Values, value), at
	}
	m.made.Of = append(m.made.Of, at)
}

// column returns lists that are never null in JSON.
func (m *columnMaker[T]) column() Column[T] {
	return Column[T]{Values: append([]T{}, m.made.Values...), Of: append([]int{}, m.made.Of...)}
}
