package policy_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// costly is a true expression that takes about 4,000,000 steps, which is just below the limit.
var costly = `[` + strings.Repeat("1, ", 59) + `1].all(i, !params.text.contains("b" + node.id))`

// withText sets params.text, which the costly expression reads.
func (w *world) withText() *world {
	w.run.Params = record.Document{"text": strings.Repeat("a", 1<<20)}
	w.load(false)
	return w
}

func TestStepsWhoseExpressionsAreDearStartByManyCommits(t *testing.T) {
	w := newWorld(t, 20, "  params: [{name: text, type: string, required: true}]\n  stages:\n    - name: s\n      batch: 20\n      health: none\n"+
		"      steps: [{name: t, action: x/t, args: {status: '${node.status}', is: '${"+costly+"}'}}]\n").withText()
	w.admit()
	before := w.run.Rev
	w.answerAll()
	if len(w.orders) != 20 || w.run.Rev-before < 10 {
		t.Errorf("%d nodes have started by %d commits", len(w.orders), w.run.Rev-before)
	}
	w.work()
	w.ended(record.RunDone)
}

func TestAGateWhoseCheckTakesTooManyStepsForItsNodesFailsAtOnce(t *testing.T) {
	w := newWorld(t, 20, "  params: [{name: text, type: string, required: true}]\n  stages:\n    - name: s\n      batch: 20\n"+
		"      health: {check: '"+costly+"', timeout: 24h, settle: 0s}\n      steps: [{name: t, action: x/t}]\n").withText()
	w.admit()
	begun := w.now
	w.work()
	w.ended(record.RunFailed)
	if failed := w.run.Counts[record.NodeFailed]; failed == 0 || failed == 20 || w.now.Sub(begun) > time.Minute {
		t.Errorf("%d nodes have failed after %s", failed, w.now.Sub(begun))
	}
	for name, n := range w.nodes {
		if n.State == record.NodeFailed && (n.Error.Code != record.CodeExpression || !strings.Contains(fmt.Sprint(n.Error.Data["error"]), "too many steps")) {
			t.Errorf("%s: %+v", name, n.Error)
		}
	}
}

// BenchmarkAPlanOfBatchesOfOne measures the decisions of a run that takes one node at a time.
func BenchmarkAPlanOfBatchesOfOne(b *testing.B) {
	for name, stage := range map[string]string{
		"plain":   "health: none",
		"healthy": "health: {timeout: 1m}",
		"ordered": "health: {timeout: 1m}, order_by: 'node.status == \"HEALTHY\"'",
		"grouped": "health: {timeout: 1m}, groups: {by: node.attributes.zone, at_once: 1}",
	} {
		for _, nodes := range []int{1000, 2000, 4000} {
			b.Run(fmt.Sprintf("%s/%d", name, nodes), func(b *testing.B) {
				w := newWorld(b, nodes, "  stages: [{name: s, "+stage+", steps: [{name: t, action: x/t}]}]\n")
				for b.Loop() {
					if plan := w.planned(); plan.Error != nil || len(plan.Stages[0].Batches) != nodes {
						b.Fatal(plan.Error)
					}
				}
				b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*nodes), "µs/node")
			})
		}
	}
}

// BenchmarkAPlanOf100Batches compares the cost of batch decisions under all limits with the cost of one plain batch.
func BenchmarkAPlanOf100Batches(b *testing.B) {
	for name, stage := range map[string]string{
		"plain": `batch: "100%"`,
		"limits": `batch: "1%", groups: {by: node.attributes.zone}, order_by: 'node.role == "PRIMARY"', max_unavailable: "10%", ` +
			`guard: 'nodes.filter(n, n.status == "HEALTHY").size() * 2 > nodes.size()'`,
	} {
		b.Run(name, func(b *testing.B) {
			const nodes = 10000
			w := newWorld(b, nodes, "  stages: [{name: s, "+stage+", steps: [{name: t, action: x/t}]}]\n")
			for name, fact := range w.known {
				fact.Role = "SECONDARY"
				w.known[name] = fact
			}
			for b.Loop() {
				if plan := w.planned(); plan.Error != nil || len(plan.Stages[0].Batches) == 0 {
					b.Fatal(plan.Error)
				}
			}
			b.ReportMetric(float64(b.Elapsed().Microseconds())/float64(b.N*nodes), "µs/node")
		})
	}
}
