package compare

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

type answers map[string]record.Settings

func (a answers) AskSettings(context.Context, []record.Node) map[string]record.Settings { return a }

func (answers) AskRestarts(context.Context, []record.Node, map[string]bool) map[string]*record.StartReport {
	return map[string]*record.StartReport{}
}

func nodesWith(count int, attributes func(i int) record.Document) (nodes []record.Node) {
	for i := range count {
		nodes = append(nodes, record.Node{NodeID: fmt.Sprint("db-", i), Present: true, Status: record.StatusHealthy, StoreVersion: "7.2",
			Attributes: attributes(i), Kinds: []string{record.FeatureSettings}, Upkeep: &record.Upkeep{Individual: []string{"clients"}}})
	}
	return nodes
}

// wantColumns compares the table with lines such as "name: a|b*|", where * is a mark.
func wantColumns(t *testing.T, d record.Differences, want ...string) {
	t.Helper()
	var got []string
	for i, column := range d.Columns {
		var cells []string
		for _, row := range d.Rows {
			cells = append(cells, row.Cells[i].Value+map[bool]string{true: "*"}[row.Cells[i].Marked])
		}
		got = append(got, column.Name+": "+strings.Join(cells, "|"))
	}
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("want %q; got %q", want, got)
	}
}

func TestOnlyValuesThatShouldAgreeAreMarked(t *testing.T) {
	nodes := nodesWith(4, func(i int) record.Document {
		return record.Document{"clients": i, "host": fmt.Sprint("10.0.0.", i), "peer": fmt.Sprint("h:1", i), "name": fmt.Sprint("db-", i, ".example"),
			"zone": "abca"[i : i+1], "same": true, "priority": []any{nil, 100, 0, 100}[i], "ssd": []any{true, true, true, nil}[i], "backup": fmt.Sprint(i%2, ":30")}
	})
	nodes[0].Role, nodes[1].StoreVersion, nodes[1].LastVersion = record.RolePrimary, "", "7.0"
	d := Facts(nodes)
	wantColumns(t, d, "version: 7.2|7.0*|7.2|7.2", "backup: 0:30*|1:30*|0:30*|1:30*", "priority: |100|0*|100", "ssd: true|true|true|(not set)*", "zone: a|b|c|a")
	if got := fmt.Sprint(d.Individual); got != "[clients host name peer]" {
		t.Errorf("want the attributes that were left out; got %s", got)
	}
}

func TestSettingsThatWereNotReadAreNeverEqual(t *testing.T) {
	settings := func(memory string, options map[string]string) record.Settings {
		return record.Settings{Values: map[string]string{"maxmemory": memory, "password": record.SettingHidden}, Options: options}
	}
	d := WithSettings(t.Context(), answers{"db-0": settings("1gb", map[string]string{"a": "1"}), "db-1": settings("2gb", map[string]string{"a": "1", "b": "2"}),
		"db-2": settings("1gb", nil)}, nodesWith(4, func(int) record.Document { return nil }))
	wantColumns(t, d, "b: (default)*|2*||", "maxmemory: 1gb|2gb*|1gb|")
	if d.Hidden != 1 || d.Compared != 3 || len(d.NotChecked) != 1 || d.NotChecked[0].Nodes[0] != "db-3" || len(d.Restart.NotChecked) == 0 {
		t.Errorf("want the password and db-3 named as not compared; got %+v", d)
	}
}

func TestEqualNodesOfALargeClusterShareARow(t *testing.T) {
	d := WithSettings(t.Context(), answers{}, nodesWith(1000, func(i int) record.Document { return record.Document{"ssd": i != 777, "serial": i, "zone": i % 3} }))
	wantColumns(t, d, "ssd: false*|true")
	if d.Rows[0].Nodes[0] != "db-777" || d.Rows[1].Count != 999 || d.NotChecked[1].Count != 1000-maxAsked {
		t.Errorf("want db-777 first, and the nodes that were not asked; got %+v", d)
	}
}
