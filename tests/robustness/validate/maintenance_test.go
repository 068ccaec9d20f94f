package validate

import (
	"fmt"
	"slices"
)

// inMaintenance is a run that has opened its first batch. A node outside the batch has switched failover off.
func inMaintenance() *story {
	s := simple(Spec{Stages: plain.Stages, Maintenance: map[string]SwitchSpec{"enter": {act}, "exit": {act}}})
	s.Switches = map[string][]Flip{}
	return s.batch("one", "", "", "n1").flip("enter", "n4")
}

// enteredLate returns a run whose maintenance.enter step takes effect only after the run has ended.
func enteredLate() *story {
	s := failInMaintenance(inMaintenance()).flip("exit", "n3").fail()
	flips := s.Switches["failover"]
	flips[0].TS = at(s.now + 5)
	slices.Reverse(flips)
	return s
}

func failInMaintenance(s *story) *story { return s.act("n1", "n1") }

func (s *story) fail() *story { return s.finish("FAILED", "max_failures", "NOT_REACHED") }

func (s *story) pause() *story {
	return s.event("run.paused", "", "", Data{}).event("run.resumed", "", "", Data{})
}

// flip runs maintenance.enter or maintenance.exit on a node.
func (s *story) flip(direction, node string) *story {
	n, stage, attempt := s.node(node), "maintenance."+direction, 1
	for _, a := range n.Actions {
		if a.Stage == stage {
			attempt++
		}
	}
	a := newAction(fmt.Sprintf("%s-%s-%d", node, stage, attempt), stage, attempt, 0, "DONE", "", s.now+10, s.now+20)
	a.Pass = "maintenance"
	n.Actions = append(n.Actions, a)
	s.Executions = append(s.Executions, Execution{Action: a.ID, Node: node, Start: at(s.now + 12), End: new(at(s.now + 18))})
	s.Switches["failover"] = append(s.Switches["failover"], Flip{at(s.now + 15), a.ID, direction == "exit"})
	s.now += 20
	return s
}
