package api

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/sync/singleflight"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/live"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/api/stream"
	"github.com/replicante-io/playbooks/internal/api/view"
	"github.com/replicante-io/playbooks/record"
)

// gridRoutes serve the nodes of a run as columns, each with one value per node.
type gridRoutes struct {
	backend
	runs    *view.Runs
	streams *stream.Streams
	columns singleflight.Group
}

func (r *gridRoutes) registerGrids(s *server) {
	register(s, huma.Operation{OperationID: "get-run-grid", Method: http.MethodGet, Path: "/runs/{id}/grid",
		Summary: "Get the names of all nodes of a run, in the natural order of their ids",
		Description: "The revision identifies the set of nodes, and changes if a node joins during the run. The stream /runs/{id}/live sends " +
			"the states of the nodes in the same order.",
	}, onRun(s, access.Read, func(in *gridInput) string { return in.ID }), r.grid)
	register(s, huma.Operation{OperationID: "get-stage-grid", Method: http.MethodGet, Path: "/runs/{id}/grid/{name}",
		Summary: "Get the state and the batch of each node in one stage of a run, in the order of the run's grid"},
		onRun(s, access.Read, func(in *stageGridInput) string { return in.ID }), r.stageGrid)
}

type gridInput struct {
	ID          string `path:"id"`
	Batches     bool   `query:"batches" doc:"Include the last batch of each node."`
	Attributes  bool   `query:"attributes" doc:"Include the current attributes of each node."`
	IfNoneMatch string `header:"If-None-Match"`
}

type gridOutput struct {
	ETag         string `header:"ETag"`
	CacheControl string `header:"Cache-Control"`
	Status       int
	Body         *Grid
}

// Grid lists the nodes of a run, with columns by which the web page can sort them.
type Grid struct {
	Revision   string                    `json:"revision"`
	Nodes      []string                  `json:"nodes"`
	Batches    *Column[live.Batch]       `json:"batches,omitempty"`
	Attributes map[string]Column[string] `json:"attributes,omitempty" doc:"One column per attribute, limited to the 32 most common attributes."`
}

// Column has a value for each node of a grid.
type Column[T any] struct {
	Values []T   `json:"values"`
	Of     []int `json:"of" doc:"One index into values per node, in the order of the grid. The index is -1 if the node has no value."`
}

func (r *gridRoutes) grid(ctx context.Context, in *gridInput) (*gridOutput, error) {
	shown, err := r.streams.Join(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	defer r.streams.Leave(shown)
	grid, batches, of := shown.Grid()
	body := &Grid{Revision: grid.Revision, Nodes: grid.Nodes}
	if in.Batches {
		body.Batches = &Column[live.Batch]{Values: batches, Of: of}
	}
	if in.Attributes {
		if body.Attributes, err = r.attributes(ctx, in.ID, grid); err != nil {
			return nil, err
		}
	}
	tag, err := tagOf(body)
	if err != nil {
		return nil, err
	}
	output := &gridOutput{ETag: `"` + tag + `"`, CacheControl: "private, no-cache", Status: http.StatusOK, Body: body}
	if hasTag(in.IfNoneMatch, tag) {
		output.Status, output.Body = http.StatusNotModified, nil
	}
	return output, nil
}

// tagOf returns the ETag of a grid: its revision, plus a digest of its columns if it has any.
func tagOf(grid *Grid) (string, error) {
	if grid.Batches == nil && grid.Attributes == nil {
		return grid.Revision, nil
	}
	sum := sha256.New()
	if err := json.NewEncoder(sum).Encode([]any{grid.Batches, grid.Attributes}); err != nil {
		return "", err
	}
	return grid.Revision + "." + base64.RawURLEncoding.EncodeToString(sum.Sum(nil)[:12]), nil
}

// hasTag reports whether an If-None-Match header contains the tag. It ignores the suffix that compression adds to ETags.
func hasTag(header, tag string) bool {
	for item := range strings.SplitSeq(header, ",") {
		item = strings.Trim(strings.TrimPrefix(strings.TrimSpace(item), "W/"), `"`)
		if item == "*" || strings.TrimSuffix(item, compressedTag) == tag {
			return true
		}
	}
	return false
}

const (
	maxAttributes = 32   // the most attributes in a grid; agents may report any number
	nodesAtOnce   = 5000 // the number of nodes that one store query reads
)

// attributes returns a column for each node attribute whose value is a string, a number or a boolean. Reading the nodes takes a lot
// of memory, so concurrent requests share one read.
func (r *gridRoutes) attributes(ctx context.Context, id string, grid *live.Grid) (map[string]Column[string], error) {
	run, err := r.runs.Target(ctx, id)
	if err != nil {
		return nil, err
	}
	if err := r.rights.Allow(ctx, access.Read, access.Target{Cluster: run.Cluster}); err != nil {
		return nil, err
	}
	columns, err, _ := r.columns.Do(run.Cluster+"/"+grid.Revision, func() (any, error) {
		// Ignore this caller's cancellation, because other callers may be waiting for the same result.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit.ReadTimeout)
		defer cancel()
		return r.readAttributes(ctx, run.Cluster, grid.Nodes)
	})
	if err != nil {
		return nil, err
	}
	return columns.(map[string]Column[string]), nil
}

func (r *gridRoutes) readAttributes(ctx context.Context, cluster string, names []string) (map[string]Column[string], error) {
	of, count := make([]record.Document, len(names)), map[string]int{}
	err := view.EachNode(ctx, r.Store, cluster, nodesAtOnce, func(node *record.Node) {
		if at, found := slices.BinarySearchFunc(names, node.NodeID, record.CompareIDs); found {
			of[at] = node.Attributes
			for name, value := range node.Attributes {
				if attributeText(value) != "" {
					count[name]++
				}
			}
		}
	})
	if err != nil {
		return nil, fmt.Errorf("read the nodes of cluster %s: %w", cluster, err)
	}
	keys := slices.SortedFunc(maps.Keys(count), func(a, b string) int { return cmp.Or(cmp.Compare(count[b], count[a]), cmp.Compare(a, b)) })
	columns := map[string]Column[string]{}
	for _, key := range keys[:min(len(keys), maxAttributes)] {
		var column columnMaker[string]
		for _, attributes := range of {
			column.add(attributeText(attributes[key]))
		}
		columns[key] = column.column()
	}
	return columns, nil
}

// attributeText formats a string, a number or a boolean. It returns "" for anything else.
func attributeText(value any) string {
	switch value.(type) {
	case string, bool, int64, float64:
		return fmt.Sprint(value)
	}
	return ""
}

type stageGridInput struct {
	ID         string `path:"id"`
	Name       string `path:"name" maxLength:"256" doc:"The name of the stage."`
	Pass       string `query:"pass" default:"main" maxLength:"32"`
	PassNumber int    `query:"pass_number" default:"1" minimum:"1"`
}

// StageGrid holds the state and batch of each node in one stage. A node has no state if the stage did not select it or has not
// opened yet.
type StageGrid struct {
	Revision string             `json:"revision" doc:"The revision of the run's grid."`
	Seq      int64              `json:"seq" doc:"The states are at least as new as this event of the run."`
	States   Column[string]     `json:"states" doc:"The state of each node, with the same state names as the stage's counts."`
	Batches  Column[live.Batch] `json:"batches"`
}

func (r *gridRoutes) stageGrid(ctx context.Context, in *stageGridInput) (*oneOutput[*StageGrid], error) {
	// Reading the nodes takes much memory, so concurrent requests share one read.
	grid, err, _ := r.columns.Do(fmt.Sprintf("%#v", *in), func() (any, error) {
		run, nodes, after, err := r.runs.Heads(context.WithoutCancel(ctx), in.ID)
		if err != nil {
			return nil, problem.NoRun(in.ID, err)
		}
		at := recordIndex(&run, in.Name, record.PassKind(in.Pass), in.PassNumber)
		if at < 0 {
			return nil, problem.NotFound(fmt.Sprintf("run %s has no stage %q in pass %s %d", run.ID, in.Name, in.Pass, in.PassNumber))
		}
		return gridOfStage(&run, at, nodes, after), nil
	})
	if err != nil {
		return nil, err
	}
	return &oneOutput[*StageGrid]{Body: grid.(*StageGrid)}, nil
}

// recordIndex returns the index of a stage in run.Stages, or -1. Finished passes of the same kind share one record, which carries
// the number of the last such pass.
func recordIndex(run *record.Run, name string, pass record.PassKind, number int) int {
	return slices.IndexFunc(run.Stages, func(st record.RunStage) bool { return st.Name == name && st.Pass == pass && st.PassNumber >= number })
}

// gridOfStage returns the state and batch of each node in the stage run.Stages[at]. It sorts nodes in place.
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
			state = string(e.State)
			if e.State.InBatch() {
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

// unlistedState returns the state of a node that has no entry for a stage, or "" if the stage does not apply to the node. A stage
// that selects all nodes creates their entries lazily, so a node has no entry until the stage reaches it.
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
			return "" // the node stopped in an earlier stage, or belongs to another pass
		}
	}
	return record.NodeNotReached
}

// columnMaker builds a Column one node at a time. The zero value of T means that the node has no value.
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

// column returns the finished column. Its slices are never nil, so JSON encodes them as [] instead of null.
func (m *columnMaker[T]) column() Column[T] {
	return Column[T]{Values: append([]T{}, m.made.Values...), Of: append([]int{}, m.made.Of...)}
}
