package replica

import (
	"context"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/tracing"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// traceFlushTimeout is how long a replica tries to send its remaining spans on shutdown.
const traceFlushTimeout = 3 * time.Second

func (r *Replica) sendTraces() {
	ctx, cancel := context.WithTimeout(context.Background(), traceFlushTimeout)
	defer cancel()
	if err := r.tracer.Close(ctx); err != nil {
		r.log.Warn("the last traces were not sent", "error", err)
	}
}

// tracedStore creates trace spans from successful commits.
type tracedStore struct {
	store.Store
	tracer *tracing.Tracer
}

func (s tracedStore) Create(ctx context.Context, term int64, create record.Commit) error {
	err := s.Store.Create(ctx, term, create)
	if err == nil {
		s.tracer.Committed(&create)
	}
	return err
}

func (s tracedStore) Commit(ctx context.Context, term int64, commit record.Commit) error {
	err := s.Store.Commit(ctx, term, commit)
	if err == nil {
		s.tracer.Committed(&commit)
	}
	return err
}

// tracedAgents tells agents which trace an action belongs to.
type tracedAgents struct {
	countedAgents
	tracer *tracing.Tracer
}

func (a tracedAgents) Post(ctx context.Context, agent wire.Agent, action wire.ActionRequest, wait time.Duration) (wire.Action, error) {
	if parent := a.tracer.Parent(action.ID); parent != "" {
		action.Metadata[wire.MetaTraceParent] = parent
	}
	return a.countedAgents.Post(ctx, agent, action, wait)
}
