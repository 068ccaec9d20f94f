package forwarder

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

// echo answers with the sender that the leader has named, and claims to be another node.
type echo struct{ Agents }

func (echo) AskMember(ctx context.Context, to wire.Agent, d wire.MemberDelivery) (wire.MemberAnswer, error) {
	if deadline, _ := ctx.Deadline(); to.Node == "failing" || time.Until(deadline) > maxTimeout {
		return wire.MemberAnswer{}, errors.New("refused")
	}
	return wire.MemberAnswer{Node: "another", Body: []byte(d.From)}, nil
}

func TestARequestReachesOnlyItsShardAndBeginsWorkOnlyInARun(t *testing.T) {
	node := func(id, shard string, change func(*record.Node)) record.Node {
		n := record.Node{ClusterID: "c", NodeID: id, Present: true, Shards: []record.Shard{{ID: shard}}, Upkeep: &record.Upkeep{Forwarding: true}}
		if change != nil {
			change(&n)
		}
		return n
	}
	known := []record.Node{node("p", "a", nil), node("s", "a", nil), node("failing", "a", nil), node("elsewhere", "b", nil),
		node("gone", "a", func(n *record.Node) { n.Present = false }), node("disabled", "a", func(n *record.Node) { n.Disabled = true }),
		node("old", "a", func(n *record.Node) { n.Upkeep = nil })}
	f := New(Config{Agents: echo{}, Known: func(string) []record.Node { return slices.Clone(known) }, InBatch: func(n record.NodeKey) bool { return n.Node == "p" }})
	f.NodesChanged("c", known[:2], nil)
	known[1].Upkeep = nil // its last status check has timed out
	f.NodesChanged("c", known[:2], []string{"gone"})
	for _, c := range []struct{ from, to, kind, want string }{
		{"p", "", "ask", "s: p, failing: refused, gone: it does not report"},
		{"p", "s", "begin.work", "s: p"},
		{"s", "p", "ask", "p: s"},
		{"s", "p", "begin.work", "p: no run works on s"},
		{"p", "p", "ask", ""},
		{"p", "unknown", "ask", ""},
	} {
		var got []string
		for _, a := range f.forward(t.Context(), wire.Agent{Cluster: "c", Node: c.from}, wire.MemberRequest{To: c.to, Kind: c.kind, TimeoutMS: 1 << 40}) {
			got = append(got, a.Node+": "+a.Error+string(a.Body))
		}
		if strings.Join(got, ", ") != c.want {
			t.Errorf("%s from %s to %q: want %q; got %q", c.kind, c.from, c.to, c.want, got)
		}
	}
}
