package bench

import (
	"context"
	"encoding/json"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	agentclient "github.com/replicante-io/playbooks/agent/client"
	"github.com/replicante-io/playbooks/agent/wire"
)

// fanOut calls every agent directly, without a control plane. At most width calls are in flight.
func fanOut(ctx context.Context, fleet Fleet, width int, call func(ctx context.Context, agent wire.Agent) error) (time.Duration, error) {
	work, ctx := errgroup.WithContext(ctx)
	var next atomic.Int64
	begin := time.Now()
	for range width {
		work.Go(func() error {
			for i := int(next.Add(1)) - 1; i < fleet.Nodes && ctx.Err() == nil; i = int(next.Add(1)) - 1 {
				if err := call(ctx, fleet.agent(i)); err != nil {
					return fmt.Errorf("bare fan-out: %w", err)
				}
			}
			return nil
		})
	}
	err := work.Wait()
	return time.Since(begin), err
}

// act sends one action to an agent, and waits for the action to end. If the wait duration is 0, this takes a POST and a GET.
// Otherwise the agent delays its response to the POST for up to that duration, so that the GET is usually unnecessary.
func act(ctx context.Context, agents *agentclient.Client, kind string, agent wire.Agent, wait time.Duration) error {
	id := uuid.NewString()
	action, err := agents.Post(ctx, agent, wire.ActionRequest{
		ID: id, Kind: kind, Args: json.RawMessage("{}"), CreatedTime: time.Now().UTC(),
	}, wait)
	if err == nil && action.State.Phase == "" {
		action, err = agents.Get(ctx, agent, id, actionTimeout)
	}
	if err == nil && action.State.Phase != wire.PhaseDone {
		err = fmt.Errorf("action %s on %s is %s", id, agent.URL, action.State.Phase)
	}
	return err
}
