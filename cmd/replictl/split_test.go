package main

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

func TestOnlyTwoLastingSidesOfOneOriginAreShownAsASplit(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*record.Node)
		advice string // empty if there is no split
	}{
		"a stray":         {func(*record.Node) {}, "Node db-2 is on the smaller side"},
		"a tie":           {func(n *record.Node) { n.Upkeep.Side.Size = 2 }, "Decide which side survives"},
		"one side":        {func(n *record.Node) { n.Upkeep.Side.ID = "db-1" }, ""},
		"a hand-over":     {func(n *record.Node) { n.Upkeep.Side.Settled = false }, ""},
		"another shard":   {func(n *record.Node) { n.Upkeep.Side.Shard = "cache" }, ""},
		"another origin":  {func(n *record.Node) { n.Upkeep.Side.Origins = nil }, ""},
		"another cluster": {func(n *record.Node) { n.ClusterID = "staging" }, ""},
		"an old report":   {func(n *record.Node) { n.Status = record.StatusUnreachable }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			d := newOperator(t)
			primary := func(id string, size int) record.Node {
				side := &record.Side{Shard: "data", ID: id, Size: size, Origins: []string{"o"}, Settled: true, Repair: "Use REPLICAOF."}
				return record.Node{ClusterID: "shop", NodeID: id, Present: true, Status: record.StatusHealthy, Upkeep: &record.Upkeep{Driver: "redis", Side: side}}
			}
			second := primary("db-2", 1)
			c.change(&second)
			d.Know(primary("db-1", 2), second)
			listed, examined := strings.Join(strings.Fields(d.run("node", "list", "--all-clusters").err), " "), d.run("doctor").out
			for _, shown := range []bool{strings.Contains(listed, "Use REPLICAOF."), strings.Contains(examined, "is split")} {
				if shown != (c.advice != "") || !strings.Contains(listed, c.advice) {
					t.Fatalf("want the advice %q; got\n%s\n%s", c.advice, listed, examined)
				}
			}
		})
	}
}
