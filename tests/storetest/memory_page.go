package storetest

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// readPage returns one page of items, which must be sorted by key. The cursor holds the last key of the previous page.
func readPage[T any](list string, items []T, page store.Page, key func(T) string) ([]T, string, error) {
	if page.Cursor != "" {
		text, err := base64.RawURLEncoding.DecodeString(page.Cursor)
		last, ok := strings.CutPrefix(string(text), list+"\x00")
		if err != nil || !ok {
			return nil, "", fmt.Errorf("cursor %q: %w", page.Cursor, store.ErrConflict)
		}
		items = slices.DeleteFunc(items, func(item T) bool { return key(item) <= last })
	}
	if page.Limit <= 0 || len(items) <= page.Limit {
		return items, "", nil
	}
	items = items[:page.Limit]
	return items, base64.RawURLEncoding.EncodeToString([]byte(list + "\x00" + key(items[page.Limit-1]))), nil
}

// descending encodes a number as a sort key for descending order.
func descending(n int64) string { return fmt.Sprintf("%020d", 1<<62-n) }

// inverse encodes a string as a sort key for descending order.
func inverse(s string) string {
	bytes := []byte(s)
	for i := range bytes {
		bytes[i] = ^bytes[i]
	}
	return string(append(bytes, 0xff))
}

func older(a, b record.Run) int {
	return cmp.Or(a.CreatedTS.Compare(b.CreatedTS), cmp.Compare(a.ID, b.ID))
}

// OpenRuns lists the open runs in the order of store.CompareQueued.
func (m *Memory) OpenRuns(ctx context.Context) ([]record.Run, error) {
	var open []record.Run
	err := m.locked(ctx, func() error {
		for _, run := range m.runs {
			if run.run.Open() {
				open = append(open, head(run.run))
			}
		}
		slices.SortFunc(open, store.CompareQueued)
		return nil
	})
	return open, err
}

// isFor reports whether any of the bindings matches both the run's cluster and its playbook.
func isFor(bindings []record.Binding, run *record.Run) bool {
	matches := func(patterns []string, name string) bool {
		return slices.ContainsFunc(patterns, func(pattern string) bool {
			matched, err := path.Match(pattern, name) // names have no slashes, and patterns no brackets
			return matched && err == nil
		})
	}
	return slices.ContainsFunc(bindings, func(b record.Binding) bool {
		return matches(b.Clusters, run.Cluster) && matches(b.Playbooks, run.Playbook.Name)
	})
}

// RunNodes pages through node records.
func (m *Memory) RunNodes(ctx context.Context, runID string, states []record.NodeState, page store.Page) ([]record.RunNode, string, error) {
	var found []record.RunNode
	var next string
	err := m.locked(ctx, func() error {
		run, err := m.find(runID)
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(run.nodes)) {
			if node := run.nodes[name]; len(states) == 0 || slices.Contains(states, node.State) {
				found = append(found, clone(node))
			}
		}
		found, next, err = readPage("nodes of "+runID, found, page, func(node record.RunNode) string { return node.Node })
		return err
	})
	return found, next, err
}

// RunNodeHeads reads the state of every node, and the batches that it was in.
func (m *Memory) RunNodeHeads(ctx context.Context, runID string) ([]record.RunNode, error) {
	var heads []record.RunNode
	err := m.locked(ctx, func() error {
		run, err := m.find(runID)
		if err != nil {
			return err
		}
		for _, name := range slices.Sorted(maps.Keys(run.nodes)) {
			heads = append(heads, headOfNode(run.nodes[name]))
		}
		return nil
	})
	return heads, err
}

// headOfNode copies the fields of a node record that RunNodeHeads returns.
func headOfNode(n record.RunNode) record.RunNode {
	head := record.RunNode{Node: n.Node, State: n.State}
	for _, st := range n.Stages {
		head.Stages = append(head.Stages, record.NodeStage{Name: st.Name, Pass: st.Pass, PassNumber: st.PassNumber, Group: st.Group, Batch: st.Batch, State: st.State})
	}
	return head
}
