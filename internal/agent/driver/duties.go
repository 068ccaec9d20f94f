package driver

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/record"
)

// Duty is work that only a primary does, and only if its own settings say so. A hand-over ends it without any error.
type Duty struct {
	Setting string // the setting in which a member differs from the primary
	Work    string // completes "The primary would no longer", as in "archive WAL"
}

// Successor is a member that could take the primary's role.
type Successor struct {
	ID    string
	Drops []Duty
	// Unknown is true if the member has not told its settings.
	Unknown bool
}

// rank puts a member that may keep all duties between those that certainly do, and those that certainly do not.
func (s Successor) rank() int {
	if s.Unknown {
		return 1
	}
	return 2 * len(s.Drops)
}

// BestSuccessors returns the members that keep the most duties, in their given order.
func BestSuccessors(all []Successor) []Successor {
	if len(all) == 0 {
		return nil
	}
	best := slices.MinFunc(all, func(a, b Successor) int { return cmp.Compare(a.rank(), b.rank()) })
	return slices.DeleteFunc(slices.Clone(all), func(s Successor) bool { return s.rank() != best.rank() })
}

// JudgeSuccessors adds the harms of a hand-over to each member, and those of a hand-over to the best one.
func (p *Prediction) JudgeSuccessors(all []Successor) {
	harm := func(d Duty, id, rest string) record.Harm {
		return record.Harm{Kind: record.HarmDropsDuty, Setting: d.Setting,
			Cause:  fmt.Sprintf("The primary would no longer %s, because %s has another %s.%s", d.Work, id, d.Setting, rest),
			Advice: fmt.Sprintf("Give %s the %s of the present primary.", id, d.Setting)}
	}
	for _, s := range all {
		for _, d := range s.Drops {
			p.Successors = append(p.Successors, record.SuccessorHarm{Member: s.ID, Harm: harm(d, s.ID, "")})
		}
	}
	var unknown []string
	for i, s := range BestSuccessors(all) {
		if s.Unknown {
			unknown = append(unknown, s.ID)
		}
		for _, d := range s.Drops {
			if i == 0 {
				p.Harms = append(p.Harms, harm(d, s.ID, " The hand-over cannot choose a better member now."))
			}
		}
	}
	if len(unknown) > 0 {
		p.AddNotChecked("the agent cannot read the settings of " + machine.Some(unknown) + ", to see whether the next primary keeps the duties of this one")
		p.Undecided = append(p.Undecided, record.HarmDropsDuty)
	}
}
