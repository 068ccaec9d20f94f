package validate

import (
	"slices"
	"time"
)

// hostilePayloads checks that an action is not DONE if its command wrote a payload that cannot be stored.
func (h *history) hostilePayloads() {
	for _, a := range h.actions {
		if a.State == "DONE" && h.wroteHostile(a.ID) {
			h.report(a.violation(), "it is DONE, and its command wrote a payload that cannot be stored")
		}
	}
}

func (h *history) wroteHostile(action string) bool {
	return slices.ContainsFunc(h.executions[action], func(x *Execution) bool { return x.Hostile })
}

// gentleFaults checks that mild faults never fail a node. Mild faults are a slow or restarted agent, a wrong clock, and bad payloads
// from other nodes.
func (h *history) gentleFaults() {
	clusters := map[string]bool{}
	for i := range h.Nodes {
		n := &h.Nodes[i]
		if !slices.Contains(h.Gentle, n.Node) {
			continue
		}
		run := h.runs[n.RunID]
		if run == nil {
			continue
		}
		clusters[run.Cluster] = true
		hostile := slices.ContainsFunc(n.Actions, func(a Action) bool { return h.wroteHostile(a.ID) })
		if slices.Contains([]string{"FAILED", "UNKNOWN", "REMOVED"}, n.State) && !hostile && !h.retryCancelled(n) {
			h.report(Violation{Run: n.RunID, Node: n.Node}, "it is %s (%s) in a run of %s, and its agent only was slow or restarted", n.State, n.failure(), run.Playbook.Name)
		}
	}
	for i := range h.Runs {
		r := &h.Runs[i]
		if !clusters[r.Cluster] || r.State != "FAILED" || r.Campaign != nil {
			continue
		}
		if r.Error == nil || r.Error.Code != "max_failures" && r.Error.Code != "nodes_failed" {
			h.report(Violation{Run: r.ID}, "it is FAILED because of %+v, and no node of its own has failed", r.Error)
		}
	}
}

// retryCancelled reports whether a node is UNKNOWN because an operator cancelled its run before a lost action could be repeated.
func (h *history) retryCancelled(n *Node) bool {
	var cancelling, cancelled bool
	for _, e := range h.eventsOf[n.RunID] {
		switch {
		case e.Type == "run.cancelling":
			cancelling = true
		case e.Type == "run.finished":
			cancelling = false
		case e.Type == "node.state" && e.Node == n.Node:
			cancelled = cancelling
		}
	}
	return cancelled && n.State == "UNKNOWN" && n.failure() == "lost"
}

func (n *Node) failure() string {
	if n.Error != nil {
		return n.Error.Code
	}
	if len(n.Actions) > 0 {
		return n.Actions[len(n.Actions)-1].code()
	}
	return "without a reason"
}

// timeouts checks that no attempt and no health check times out early, measured by the test machine's clock.
func (h *history) timeouts() {
	for _, a := range h.actions {
		if a.run == nil || a.code() != "timeout" || a.FinishTS == nil {
			continue
		}
		step := a.run.step(a.Action)
		if step == nil {
			continue
		}
		timeout, err := time.ParseDuration(step.Timeout)
		if err != nil {
			continue
		}
		// Allow some slack, because the action may have been saved shortly after its timeout began to count.
		if lasted := a.FinishTS.Sub(a.StartTS); lasted < timeout-2*time.Second {
			h.report(a.violation(), "it is over its timeout of %s after %s", timeout, lasted)
		}
	}
	for run, events := range h.eventsOf {
		checking := map[[2]string]time.Time{} // when the latest health check of a stage began
		for _, e := range events {
			switch {
			case e.Type == "batch.checking":
				checking[[2]string{e.Stage}] = e.TS
			case e.Type == "node.state" && e.Data.State == "FAILED" && e.Data.Code == "health_timeout":
				if since := checking[[2]string{e.Stage}]; !since.IsZero() && e.TS.Sub(since) < time.Second {
					h.report(Violation{Run: run, Node: e.Node}, "it is not healthy in time %s after its gate opened", e.TS.Sub(since))
				}
			}
		}
	}
}
