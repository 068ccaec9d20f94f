package api

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/limit"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// maxExecs limits the number of concurrent exec requests, because each holds connections to agents and buffers their output.
const maxExecs = 8

var errManyExecs = problem.Busy("the leader is busy with other execs: try again in a moment")

type execInput struct {
	Cluster string `path:"id"`
	Body    struct {
		Action  string   `json:"action" pattern:"^[A-Za-z0-9][A-Za-z0-9._/-]*$" maxLength:"200" patternDescription:"the name of an action, without arguments" doc:"An action that is marked read_only in the agents' config files."`
		Where   string   `json:"where,omitempty" minLength:"1" maxLength:"16384"`
		Nodes   []string `json:"nodes,omitempty" minItems:"1" maxItems:"1000"`
		Timeout string   `json:"timeout,omitempty" doc:"How long the action may take on a node: 10s by default, at most 20s."`
	}
}

// registerExec adds the exec route. The caller needs permission to start every playbook in the cluster, because the action could be
// a step of any playbook.
func (r *startRoutes) registerExec(s *server) {
	op := onLeader(huma.Operation{OperationID: "exec", Method: http.MethodPost, Path: "/clusters/{id}/exec",
		Summary: "Run a read-only action on nodes, and return the results. A repeated request runs the action again"})
	op.Metadata[audited] = true
	slots := make(limit.Slots, maxExecs)
	register(s, op, onKnown(access.Start, func(in *execInput) access.Target { return access.Target{Cluster: in.Cluster} }),
		func(ctx context.Context, in *execInput) (*oneOutput[record.Exec], error) {
			if !slots.TryTake() {
				return nil, errManyExecs
			}
			defer slots.Leave()
			return r.exec(ctx, in)
		})
}

func (r *startRoutes) exec(ctx context.Context, in *execInput) (*oneOutput[record.Exec], error) {
	asked := record.ExecRequest{Cluster: in.Cluster, Action: in.Body.Action, Where: in.Body.Where, Nodes: in.Body.Nodes, Timeout: record.DefaultExecTimeout}
	if in.Body.Timeout != "" {
		timeout, err := time.ParseDuration(in.Body.Timeout)
		if err != nil || timeout <= 0 || timeout > record.MaxExecTimeout {
			return nil, problem.BadRequest(fmt.Sprintf("body.timeout must be longer than 0s and at most %s; for more, use a playbook", record.MaxExecTimeout))
		}
		asked.Timeout = timeout
	}
	c, err := r.leader.leading()
	if err != nil {
		return nil, err
	}
	result, err := c.Exec(ctx, requestOf(ctx), asked)
	if err != nil {
		return nil, fmt.Errorf("exec %s in cluster %s: %w", asked.Action, asked.Cluster, r.withNearCluster(ctx, err))
	}
	text.ExplainExec(&result)
	return &oneOutput[record.Exec]{Body: result}, nil
}
