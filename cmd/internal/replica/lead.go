package replica

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/election"
	"github.com/replicante-io/playbooks/internal/api"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
)

// leading holds the controller of the current term while this replica is the leader.
type leading struct {
	controller *controller.Controller
	ended      <-chan struct{} // closed when the controller must stop
}

// controller returns the current controller, or false if this replica is not the leader.
func (r *Replica) controller() (_ *controller.Controller, leads bool) {
	l := r.leading.Load()
	if l == nil {
		return nil, false
	}
	select {
	case <-l.ended:
		return nil, false
	default:
		return l.controller, true
	}
}

// lead does the work of an elected replica until ctx ends. When it returns, nothing that it started is still running.
func (r *Replica) lead(ctx context.Context, l *election.Leadership) (err error) {
	entry := r.history.elected()
	defer func() { entry.ended(context.Cause(ctx), err) }()
	term, err := r.beginTerm(ctx, l)
	if err != nil {
		if ctx.Err() == nil {
			r.cannotLead(err)
		}
		return err
	}
	if term.Upgrading { // an earlier leader's upgrade was interrupted, or the records have an earlier format
		if term, err = r.upgradeStore(ctx, term.Term, term.Schema); err != nil {
			r.cannotLead(err)
			return err
		}
	}
	r.whyNotLeading.Store(nil)
	entry.termBegan(term.Term)

	err = r.control(ctx, term, entry.gained)
	// Compute the common schema again, because a replica of an older version may have joined in the meantime.
	if schema := r.commonSchema(); errors.Is(err, errUpgrade) && schema > term.Schema {
		if _, failed := r.upgradeStore(ctx, term.Term, schema); failed != nil {
			return failed
		}
	}
	if higher, ok := errors.AsType[*controller.HigherTermError](err); ok {
		r.raiseTerm(ctx, higher)
	}
	return err
}

// control runs the controller and makes it available to the API. It returns when ctx ends, the controller fails, or this replica
// steps down.
func (r *Replica) control(ctx context.Context, term record.Term, ready func(openRuns int)) error {
	if r.config.Agents == nil {
		defer r.agents.Close() // only the leader needs to keep connections to the agents
	}
	c := controller.New(controller.Config{
		Store: r.store, Agents: tracedAgents{countedAgents{r.agents.Refusing(r.refuseDisabled), r.metrics}, r.tracer}, Watch: r.watchNodes, Log: r.config.Log.Named("controller"),
		Grace: r.config.Membership.Grace, ForgetAfter: r.config.Membership.ForgetAfter,
		StoreUnavailable: r.monitor.Unavailable, Ready: ready, SetAside: slices.Collect(maps.Keys(r.raisedTerm)),
		Wall: record.Now, ScheduleResult: r.metrics.scheduleResult, Hooks: r.hooks, KnownToOthers: r.others.Know,
		Redundancy: r.checkRedundancy,
		Bindings:   r.config.Auth.Records(), LastCommit: r.lastCommit(), Version: r.config.Version, ShownCertificate: api.ShownCertificates(r.config.Credentials.Peers),
	})
	outer := ctx
	ctx, stepDown := context.WithCancelCause(outer)
	r.leading.Store(&leading{controller: c, ended: ctx.Done()})
	defer r.leading.Store(nil)
	var watching sync.WaitGroup
	watching.Go(func() { r.stepDownForStore(ctx, stepDown) })
	watching.Go(func() { r.stepDownForUnusableStore(ctx, stepDown) })
	watching.Go(func() { r.stepDownToUpgrade(ctx, term.Schema, stepDown) })
	watching.Go(func() { r.stepDownForLaterTerm(ctx, term.Term, stepDown) })
	watching.Go(func() { r.reportNoToken(ctx) })
	defer watching.Wait()
	defer stepDown(nil)

	err := c.Run(failpoint.Wrap(failpoint.LeaderContext, ctx), term)
	if cause := context.Cause(ctx); cause != nil && outer.Err() == nil {
		return cause // this replica has stepped down
	}
	return r.notAlone(err)
}

// checkRedundancy counts this replica as down until its API serves.
func (r *Replica) checkRedundancy(ctx context.Context) *record.Redundancy {
	if check := r.redundancy.Load(); check != nil {
		return (*check)(ctx)
	}
	return &record.Redundancy{Gaps: []record.RedundancyGap{{Part: record.PartReplicore, Down: []string{r.config.Name}}}}
}

// cannotLead records why this replica cannot lead despite winning the election.
func (r *Replica) cannotLead(err error) {
	why := err.Error()
	r.whyNotLeading.Store(&why)
}
