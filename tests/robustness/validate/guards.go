package validate

import (
	"regexp"
	"strconv"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
)

// maxFactsAge is the maximum age of facts that an agent returns as fresh. It is 250 ms, plus slack for rounding to milliseconds.
const maxFactsAge = 252 * time.Millisecond

// enoughHealthy matches the only guard expression that this package understands: a minimum number of HEALTHY nodes. The expression
// can be the whole guard or a part of it.
var enoughHealthy = regexp.MustCompile(`^nodes\.filter\(n, n\.status == "HEALTHY"\)\.size\(\) >= (\d+)$`)

// healthyNodes returns how many HEALTHY nodes a guard requires.
func healthyNodes(guard any) (least int, known bool) {
	switch guard := guard.(type) {
	case string:
		if found := enoughHealthy.FindStringSubmatch(guard); found != nil {
			least, _ = strconv.Atoi(found[1])
			return least, true
		}
	case bson.D: // the expression is nested in a mapping
		for _, e := range guard {
			if least, known = healthyNodes(e.Value); known {
				return least, true
			}
		}
	}
	return 0, false
}

// guards checks that a batch opens only if enough nodes have reported HEALTHY for its guard. Only reports since the run's previous
// activity count.
func (h *history) guards() {
	for i := range h.Runs {
		r := &h.Runs[i]
		var since time.Time
		for _, e := range h.eventsOf[r.ID] {
			spec := r.stage(e.Stage)
			if e.Type == "batch.started" && spec != nil && spec.Guard != nil && e.Data.Pass != "rollback" && e.Data.Pass != "cleanup" {
				least, known := healthyNodes(spec.Guard)
				if !known {
					h.report(Violation{Run: r.ID}, "the guard of stage %s is none that can be judged: %v", e.Stage, spec.Guard)
				} else if healthy := h.probedHealthy(r.Cluster, since.Add(-maxFactsAge), e.TS); len(healthy) < least {
					h.report(Violation{Run: r.ID}, "batch %d of stage %s was opened at %s; since %s only %d nodes had said that they are HEALTHY instead of %d: %v",
						e.Data.Batch, e.Stage, clock(e.TS), clock(since), len(healthy), least, healthy)
				}
			}
			if needsFreshFacts(e, spec) {
				since = e.TS
			}
		}
	}
}

// needsFreshFacts reports whether a run must read the facts again after e before it opens a batch. The end of a batch does not
// require this if groups run concurrently, because one group may read facts while another is still working.
func needsFreshFacts(e *Event, spec *StageSpec) bool {
	switch e.Type {
	case "run.started", "run.claimed", "run.resumed", "run.retried", "stage.started", "batch.started":
		return true
	case "batch.finished":
		return spec != nil && (spec.Groups == nil || spec.Groups.AtOnce == nil)
	}
	return false
}

// probedHealthy returns the nodes of a cluster that reported HEALTHY at least once in the given period.
func (h *history) probedHealthy(cluster string, from, to time.Time) []string {
	var nodes []string
	for i := range h.Known {
		node := h.Known[i].Node
		if h.Known[i].Cluster == cluster && h.probed(node, from, to, true) {
			nodes = append(nodes, node)
		}
	}
	return nodes
}
