package controller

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
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// execTime bounds an exec as a whole. It is shorter than the time that the API gives a request.
	execTime = 27 * time.Second
	// execSlack is how much longer than its command an agent may take to answer.
	execSlack = 2 * time.Second
	// execAtOnce bounds the nodes that one exec asks at a time. These calls are long, so they take no place from the short ones of runs.
	execAtOnce = 1024
	// maxExecOutput bounds the output of all different answers together, in bytes.
	maxExecOutput = 8 << 20
)

// Exec runs a read-only action on nodes, and returns their answers. It waits for no run, and takes no lock. It is in the audit before any
// agent hears of it. Nothing else is stored, so a repeated request runs the action again.
func (c *Controller) Exec(ctx context.Context, request record.Request, exec record.ExecRequest) (record.Exec, error) {
	return inTerm(ctx, c, func(ctx context.Context, t *term) (record.Exec, error) {
		result, err := t.exec(ctx, request, exec)
		if ctx.Err() != nil { // the answers would blame the nodes
			return record.Exec{}, ErrNotLeading
		}
		return result, err
	})
}

func (t *term) exec(ctx context.Context, request record.Request, exec record.ExecRequest) (record.Exec, error) {
	end := time.Now().Add(execTime)
	start := record.RunRequest{Cluster: exec.Cluster, Where: exec.Where, Nodes: exec.Nodes}
	selected, known, disabled, err := t.chooseNodes(ctx, &request, &playbook.Spec{}, nil, start, func([]record.Node) bool { return false })
	if err != nil {
		return record.Exec{}, err
	}
	nodes := selectedOf(known, selected)
	request.Key = ""
	if err := store.RecordRequest(ctx, t.shared.Store, t.shared.Term.Term, request.Record().About(execTarget(exec, nodes))); err != nil {
		return record.Exec{}, fmt.Errorf("audit the exec: %w", err)
	}
	answers := execAnswers{groups: map[execKey]*record.ExecGroup{}}
	var asking errgroup.Group
	asking.SetLimit(execAtOnce)
	for i := range nodes {
		asking.Go(func() error {
			answers.add(nodes[i].NodeID, t.execOn(ctx, &nodes[i], exec, end))
			return nil
		})
	}
	_ = asking.Wait() // none fails
	result := record.Exec{Cluster: exec.Cluster, Action: exec.Action, Answers: answers.sorted()}
	if len(exec.Nodes) == 0 {
		for i := range disabled {
			result.Disabled = append(result.Disabled, disabled[i].NodeID)
		}
	}
	return result, nil
}

// execTarget names the action for the audit, and as many of the nodes as fit.
func execTarget(exec record.ExecRequest, nodes []record.Node) record.AuditTarget {
	target := record.AuditTarget{Cluster: exec.Cluster, Objects: []string{"action/" + exec.Action}}
	for i := range nodes[:min(len(nodes), record.MaxAuditObjects-1)] {
		target.Objects = append(target.Objects, "node/"+nodes[i].NodeID)
	}
	return target
}

// execOn asks one node. Its command gets less than the timeout if the exec as a whole would not end in time otherwise.
func (t *term) execOn(ctx context.Context, n *record.Node, exec record.ExecRequest, end time.Time) record.ExecGroup {
	timeout := min(exec.Timeout, (time.Until(end) - execSlack).Truncate(time.Second))
	switch {
	case !n.Present:
		return record.ExecGroup{Result: record.ExecUnreachable}
	case timeout <= 0 || ctx.Err() != nil:
		return record.ExecGroup{Result: record.ExecNotAsked}
	}
	ctx, cancel := context.WithTimeout(ctx, timeout+execSlack)
	defer cancel()
	kind := exec.Action
	if !strings.Contains(kind, "/") {
		kind = record.CommandPrefix + kind
	}
	answer, err := t.agents.Exec(ctx, wire.Agent{URL: n.AgentURL, Cluster: n.ClusterID, Node: n.NodeID},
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

// groupOf returns an agent's answer within the bounds that the agent should have kept.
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

// execAnswers folds equal answers as they arrive. It is safe for concurrent use.
type execAnswers struct {
	mu     sync.Mutex
	groups map[execKey]*record.ExecGroup
	output int // bytes in all groups
}

// execKey is what equal answers share.
type execKey struct {
	result                 record.ExecResult
	exitCode               int
	stdout, stderr, reason string
	truncated              bool
}

func keyOf(g *record.ExecGroup) execKey {
	return execKey{g.Result, *cmp.Or(g.ExitCode, new(0)), g.Stdout, g.Stderr, g.Reason, g.Truncated}
}

// add adds the answer of a node. Beyond maxExecOutput, a new answer loses its output.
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
