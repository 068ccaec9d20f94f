// Package exec runs a read-only action on many nodes at once, outside any run.
package exec

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/controller/internal/start"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// execTime is the timeout for a whole exec request. It is shorter than the API's request timeout.
	execTime = 27 * time.Second
	// execSlack is the extra time that an agent gets to respond, in addition to the command's timeout.
	execSlack = 2 * time.Second
	// execAtOnce limits the concurrent requests of one exec. These requests are long, so they do not count against the limiter that
	// runs use.
	execAtOnce = 1024
	// maxExecOutput limits the total output of all distinct responses, in bytes.
	maxExecOutput = 8 << 20
)

// agents is the client that sends the action to agents.
type agents interface {
	Exec(ctx context.Context, agent wire.Agent, request wire.ExecRequest) (wire.ExecAnswer, error)
}

// Executor runs read-only actions. It is safe for concurrent use.
type Executor struct {
	Store    store.Store
	Term     int64
	Agents   agents
	Selector *start.NodeSelector
}

// Run audits a request, runs its action on the selected nodes, and groups equal responses.
func (e *Executor) Run(ctx context.Context, request record.Request, exec record.ExecRequest) (record.Exec, error) {
	end := time.Now().Add(execTime)
	selection := record.RunRequest{Cluster: exec.Cluster, Where: exec.Where, Nodes: exec.Nodes}
	nodes, disabled, err := e.Selector.Select(ctx, start.Request{RunRequest: selection, Origin: request})
	if err != nil {
		return record.Exec{}, err
	}
	request.Key = ""
	if err := store.RecordRequest(ctx, e.Store, e.Term, request.Record().About(execTarget(exec, nodes))); err != nil {
		return record.Exec{}, fmt.Errorf("audit the exec: %w", err)
	}
	answers := execAnswers{groups: map[execKey]*record.ExecGroup{}}
	var asking errgroup.Group
	asking.SetLimit(execAtOnce)
	for i := range nodes {
		asking.Go(func() error {
			answers.add(nodes[i].NodeID, e.execOn(ctx, &nodes[i], exec, end))
			return nil
		})
	}
	_ = asking.Wait() // the goroutines return no errors
	result := record.Exec{Cluster: exec.Cluster, Action: exec.Action, Answers: answers.sorted()}
	if len(exec.Nodes) == 0 {
		for i := range disabled {
			result.Disabled = append(result.Disabled, disabled[i].NodeID)
		}
	}
	return result, nil
}

// execTarget returns the audit target, which names the action and as many nodes as fit.
func execTarget(exec record.ExecRequest, nodes []record.Node) record.AuditTarget {
	target := record.AuditTarget{Cluster: exec.Cluster, Objects: []string{"action/" + exec.Action}}
	for i := range nodes[:min(len(nodes), record.MaxAuditObjects-1)] {
		target.Objects = append(target.Objects, "node/"+nodes[i].NodeID)
	}
	return target
}

// execOn runs the action on one node. It shortens the timeout if necessary, so that the whole exec finishes by the given end time.
func (e *Executor) execOn(ctx context.Context, n *record.Node, exec record.ExecRequest, end time.Time) record.ExecGroup {
	timeout := min(exec.Timeout, (time.Until(end) - execSlack).Truncate(time.Second))
	switch {
	case !n.Present:
		return record.ExecGroup{Result: record.ExecUnreachable}
	case n.AgentTooOld:
		return record.ExecGroup{Result: record.ExecRefused, Reason: "its agent is too old for new work; upgrade the package replicante-agent"}
	case timeout <= 0 || ctx.Err() != nil:
		return record.ExecGroup{Result: record.ExecNotAsked}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout+execSlack)
	defer cancel()
	kind := exec.Action
	if !strings.Contains(kind, "/") {
		kind = record.CommandPrefix + kind
	}
	answer, err := e.Agents.Exec(ctx, wire.Agent{URL: n.AgentURL, Cluster: n.ClusterID, Node: n.NodeID},
		wire.ExecRequest{Cluster: n.ClusterID, Node: n.NodeID, Kind: kind, Timeout: timeout.String()})
	var refused *wire.RejectedError
	switch {
	case err == nil:
		return groupOf(answer)
	case errors.As(err, &refused):
		return record.ExecGroup{Result: record.ExecRefused, Reason: refused.Reason}
	case errors.Is(err, wire.ErrCannotExec):
		return record.ExecGroup{Result: record.ExecUnsupported}
	case ctx.Err() != nil:
		return record.ExecGroup{Result: record.ExecUnreachable, Reason: "its agent has not answered within " + (timeout + execSlack).String()}
	}
	return record.ExecGroup{Result: record.ExecUnreachable, Reason: err.Error()}
}

// groupOf converts an agent's response. It truncates the output in case the agent has ignored the size limit.
func groupOf(answer wire.ExecAnswer) record.ExecGroup {
	g := record.ExecGroup{Result: record.ExecFailed, ExitCode: answer.ExitCode,
		Stdout: record.CleanText(answer.Stdout, wire.MaxExecOutput), Stderr: record.CleanText(answer.Stderr, wire.MaxExecOutput),
		Truncated: answer.Truncated || max(len(answer.Stdout), len(answer.Stderr)) > wire.MaxExecOutput}
	switch {
	case answer.Error != nil:
		g.ExitCode, g.Reason = nil, answer.Error.Message
		if answer.Error.Code == wire.CodeTimeout {
			g.Result = record.ExecTimeout
		}
	case answer.ExitCode == nil:
		g.Reason = "the answer of its agent has no exit code"
	case *answer.ExitCode == 0:
		g.Result = record.ExecDone
	}
	return g
}

// execAnswers groups equal responses as they arrive. It is safe for concurrent use.
type execAnswers struct {
	mu     sync.Mutex
	groups map[execKey]*record.ExecGroup
	output int // the total size of the output of all groups, in bytes
}

// execKey holds the fields by which responses are grouped.
type execKey struct {
	result                 record.ExecResult
	exitCode               int
	stdout, stderr, reason string
	truncated              bool
}

func keyOf(g *record.ExecGroup) execKey {
	return execKey{g.Result, *cmp.Or(g.ExitCode, new(0)), g.Stdout, g.Stderr, g.Reason, g.Truncated}
}

// add records the response of a node. If a new distinct response would exceed maxExecOutput, its output is dropped.
func (a *execAnswers) add(node string, g record.ExecGroup) {
	const maxReason = 500
	g.Reason = record.CleanText(g.Reason, maxReason)
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.groups[keyOf(&g)] == nil && a.output+len(g.Stdout)+len(g.Stderr) > maxExecOutput {
		g.Stdout, g.Stderr, g.Truncated = "", "", true
	}
	key := keyOf(&g)
	if a.groups[key] == nil {
		a.groups[key] = &g
		a.output += len(g.Stdout) + len(g.Stderr)
	}
	a.groups[key].Nodes = append(a.groups[key].Nodes, node)
}

func (a *execAnswers) sorted() (groups []record.ExecGroup) {
	for _, g := range a.groups {
		slices.SortFunc(g.Nodes, record.CompareIDs)
		groups = append(groups, *g)
	}
	slices.SortFunc(groups, func(x, y record.ExecGroup) int {
		return cmp.Or(len(y.Nodes)-len(x.Nodes), record.CompareIDs(x.Nodes[0], y.Nodes[0]))
	})
	return groups
}
