package start

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/controller/internal/restartimpact"
	"github.com/replicante-io/playbooks/controller/policy"
	"github.com/replicante-io/playbooks/record"
)

// checkSeries refuses an upgrade to another release series if any node's agent objects, even that of a node which the run leaves out.
// Otherwise it warns of the point of no return. An agent that does not answer in time makes the same check in the run's first steps.
func (s *Starter) checkSeries(ctx context.Context, d *Draft) error {
	const timeout = 8 * time.Second
	from, _ := d.params[record.ParamFrom].(string)
	to, _ := d.params[record.ParamTo].(string)
	if !d.Spec.ChangesSeries() || from == "" || to == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	asked := slices.DeleteFunc(slices.Clone(d.Nodes), func(n record.Node) bool { return !restartimpact.CanAsk(&n, record.FeatureSeries) })
	checks := s.fleet.Inventory.AskSeries(ctx, asked, from, to)
	var refusal *record.Reason
	var refusing policy.Met
	point := ""
	for _, n := range asked {
		check := checks[n.NodeID]
		if check.Refusal != nil && (refusal == nil || *refusal == *check.Refusal) {
			refusal, refusing.Nodes = check.Refusal, append(refusing.Nodes, n.NodeID)
		}
		point = cmp.Or(point, check.NoReturn)
	}
	if refusal != nil {
		why := record.NodeReason{Key: record.ReasonUnsupported, Cause: refusal.Cause, Advice: refusal.Advice}
		return &record.RejectedError{Code: record.CodeNoUpgrade, Data: caveatData(why, refusing)}
	}
	if point != "" {
		d.req.warnings = append(d.req.warnings, record.Error{Code: record.CodeNoReturn, Data: record.Document{"point": point}})
	}
	return nil
}
