package testenv

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

// Plane lets a test use a control plane as an administrator. Any error fails the test immediately.
type Plane struct {
	T      *testing.T
	Client *client.Client
	// Timeout bounds each wait, and each call of replictl.
	Timeout wait.Within

	replictl func(ctx context.Context, args ...string) *exec.Cmd
}

// Must ends the test if there is an error.
func (p Plane) Must(err error) {
	p.T.Helper()
	if err != nil {
		p.T.Fatal(err)
	}
}

// newClient returns a client for the given replicas. If caFile is set, the client trusts the root certificates in that file.
func (p Plane) newClient(servers []string, token, caFile string) *client.Client {
	p.T.Helper()
	config := client.Config{Servers: servers, Token: token, Patience: wait.Timeout / 2}
	if caFile != "" {
		roots, err := transport.NewCredentials(transport.TLSFiles{CAFile: caFile}, nil)
		p.Must(err)
		config.TLS = roots
	}
	made, err := client.New(config)
	p.Must(err)
	return made
}

// Apply stores documents.
func (p Plane) Apply(yaml string) {
	p.T.Helper()
	_, err := p.Client.Apply(p.T.Context(), []client.File{{Name: "test.yaml", Data: []byte(yaml)}})
	p.Must(err)
}

// StartRun starts a run.
func (p Plane) StartRun(request record.RunRequest) record.Run {
	p.T.Helper()
	run, err := p.Client.Start(p.T.Context(), request)
	p.Must(err)
	return run
}

// Run reads a run.
func (p Plane) Run(id string) record.Run {
	p.T.Helper()
	run, err := p.Client.Run(p.T.Context(), id)
	p.Must(err)
	return run
}

// RunNodes reads the records of a run's nodes.
func (p Plane) RunNodes(id string) []record.RunNode {
	p.T.Helper()
	nodes, err := p.Client.RunNodes(p.T.Context(), id, nil, 0)
	p.Must(err)
	return nodes
}

// Events reads the events of a run.
func (p Plane) Events(id string) []record.Event {
	p.T.Helper()
	events, err := p.Client.Events(p.T.Context(), id, 0)
	p.Must(err)
	return events
}

// AwaitRun waits until a run meets a condition, and returns the run. The test fails immediately if the run finishes without meeting
// the condition.
func (p Plane) AwaitRun(id, what string, holds func(record.Run) bool) (run record.Run) {
	p.T.Helper()
	p.Timeout.For(p.T, what, func() (err error) {
		if run, err = p.Client.Run(p.T.Context(), id); err != nil || holds(run) {
			return err
		}
		err = fmt.Errorf("run %s is %s with nodes %v and error %+v, and waits for %+v", id, run.State, run.Counts, run.Error, run.Waiting)
		if run.Stamped {
			p.T.Fatalf("waited in vain: %s: %v", what, err)
		}
		return err
	})
	return run
}

// AwaitState waits until a run is in a state, and returns the run.
func (p Plane) AwaitState(id string, state record.RunState) record.Run {
	p.T.Helper()
	return p.AwaitRun(id, "the run is "+string(state), func(run record.Run) bool { return run.State == state })
}

// AwaitNodes waits until a cluster has count nodes. If statuses are given, each node must have one of them.
func (p Plane) AwaitNodes(cluster string, count int, status ...record.Status) {
	p.T.Helper()
	p.Timeout.For(p.T, fmt.Sprintf("cluster %s has %d nodes", cluster, count), func() error {
		nodes, err := p.Client.Nodes(p.T.Context(), cluster)
		if err == nil && len(nodes) != count {
			return fmt.Errorf("it has %d", len(nodes))
		}
		for _, n := range nodes {
			if len(status) > 0 && (!n.Present || !slices.Contains(status, n.Status)) {
				return fmt.Errorf("%s is %s: %s", n.NodeID, n.Status, n.StatusReason)
			}
		}
		return err
	})
}

// Printed holds the exit code and the output of a replictl call.
type Printed struct {
	Exit           int
	Stdout, Stderr string
}

// Try runs replictl with input on stdin and extra environment variables. A non-zero exit code does not fail the test.
func (p Plane) Try(input string, env []string, args ...string) Printed {
	p.T.Helper()
	ctx, cancel := context.WithTimeout(p.T.Context(), time.Duration(p.Timeout))
	defer cancel()
	var stdout, stderr bytes.Buffer
	command := p.replictl(ctx, args...)
	command.Env, command.Stdin, command.Stdout, command.Stderr = append(command.Env, env...), strings.NewReader(input), &stdout, &stderr
	if err := command.Run(); ctx.Err() != nil || err != nil && !errors.As(err, new(*exec.ExitError)) {
		p.T.Fatalf("replictl %s: %v\n%s%s", strings.Join(args, " "), errors.Join(err, ctx.Err()), &stdout, &stderr)
	}
	return Printed{command.ProcessState.ExitCode(), stdout.String(), stderr.String()}
}

// Do runs replictl, which has to succeed, and returns its standard output.
func (p Plane) Do(args ...string) string {
	p.T.Helper()
	printed := p.Try("", nil, args...)
	if printed.Exit != 0 {
		p.T.Fatalf("replictl %s: exit code %d\n%s%s", strings.Join(args, " "), printed.Exit, printed.Stdout, printed.Stderr)
	}
	return printed.Stdout
}

// Read runs replictl with -o json, and decodes the output. The command must succeed.
func (p Plane) Read(into any, args ...string) {
	p.T.Helper()
	p.Must(json.Unmarshal([]byte(p.Do(append(args, "-o", "json")...)), into))
}
