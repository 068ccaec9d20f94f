package policy_test

import (
	"slices"

	"github.com/replicante-io/playbooks/controller/policy"
	commands "github.com/replicante-io/playbooks/internal/command"
	"github.com/replicante-io/playbooks/record"
)

// offered reports whether the API would offer a command, based on the stored records. The second result is false for commands that
// the API never offers: a command for several nodes, a variant that may change nothing, or an invalid value.
func (w *world) offered(c policy.Command) (offered, comparable bool) {
	name := c.Node
	if len(c.Nodes) == 1 {
		name = c.Nodes[0]
	}
	run, doubtful := commands.Run{Run: &w.run}, commands.Doubtful(&w.run)
	for id, n := range w.nodes {
		if id == name || name == "" && slices.Contains(doubtful, n.State) {
			run.Nodes = append(run.Nodes, commands.Node{RunNode: &n, Present: w.engine.Records().Node(id).Fact.Present})
		}
	}
	offers := run.Offers()
	if name != "" {
		offers = run.OffersFor(name)
	}
	offered = slices.ContainsFunc(offers, func(o record.Command) bool {
		return o.Verb == c.Verb && o.Kill == c.Kill && o.Failed == c.Failed && o.OverrideLimit == c.OverrideLimit && slices.Equal(o.Override, c.Override) &&
			(c.Stage == "" || o.Stage == c.Stage) && (o.State == "" || o.State == c.State)
	})
	variant := c.Kill || c.Failed || c.OverrideLimit || len(c.Override) > 0 || c.All || len(c.Nodes) > 1
	return offered, offered || !variant
}

// checkOffer returns a function that checks the engine's response to the first input against what the API offered beforehand.
func (w *world) checkOffer(inputs []policy.Input) func(why *record.RejectedError) {
	var c policy.Command
	offered, comparable := false, false
	if len(inputs) > 0 {
		if c, comparable = inputs[0].(policy.Command); comparable {
			offered, comparable = w.offered(c)
		}
	}
	return func(why *record.RejectedError) {
		if comparable && offered != (why == nil) && (why == nil || why.Code != record.CodeOwnRequest && why.Code != record.CodeBadValue) {
			w.t.Fatalf("want the run to take what is offered, and nothing else; got offered: %t, rejected: %v, for %+v", offered, why, c.Command)
		}
	}
}
