package release

import (
	"fmt"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/record"
)

// ByHold is the advice for an upgrade that the built-in playbook does not make.
const ByHold = "take each node with replictl node hold, upgrade it yourself, and release it"

// CheckStep returns why a server that runs r must not be part of an upgrade between two series, or nil. Each series may be given as any
// of its versions. CheckStep judges only the versions; a driver adds what its server's state requires.
func (r Release) CheckStep(from, to string) *record.Reason {
	p, old, next := r.product(), r.At(from), r.At(to)
	refuse := func(advice, format string, args ...any) *record.Reason {
		return &record.Reason{Cause: fmt.Sprintf(format, args...), Advice: advice}
	}
	byHand := "follow " + p.Guide + ": " + ByHold
	switch {
	case p.ID == "":
		return refuse(ByHold, "the agent has no driver that knows this datastore")
	case p.OwnData:
		return refuse("see "+p.Guide, "%s has no rolling upgrade to another major version", p.Name)
	case p.Series == nil:
		return refuse(byHand, "the playbook does not know the steps that %s requires", p.Name)
	case old.Series() == "" || next.Series() == "":
		return refuse("name two of these: "+strings.Join(p.Series, ", "), "from and to must each name a series of %s", p.Name)
	case !old.OtherSeries(next):
		return refuse("use builtin.upgrade", "from and to both name %s", old.SeriesName())
	case next.Behind(old):
		return refuse("to go back, "+byHand, "the step from %s to %s is a downgrade", old.SeriesName(), next.Series())
	case r.Series() == "":
		return refuse("", "the server does not tell its version")
	case r.OtherSeries(old) && r.OtherSeries(next):
		return refuse("name the present series in the param from; if the nodes differ, first bring the oldest to that series",
			"it runs %s, which is neither %s nor %s", r, old.Series(), next.Series())
	case !old.Known() || !next.Known():
		return refuse(byHand, "this agent does not know the step from %s to %s; it knows the series %s", old.SeriesName(), next.Series(), strings.Join(p.Series, ", "))
	case !old.StepsTo(next):
		first := p.Series[slices.Index(p.Series, old.Series())+1]
		return refuse("upgrade to "+first+" first, and finalize that step", "%s does not support the step from %s to %s", p.Name, old.Series(), next.Series())
	}
	return nil
}
