package lab

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/traffic"
	"github.com/replicante-io/playbooks/tests/robustness/validate"
)

//go:embed playbook.yaml
var playbook []byte

const database = "replicante"

// Client returns an API client with the administrator's credentials.
func (s *Site) Client(servers ...string) (*client.Client, error) {
	roots, err := transport.NewCredentials(transport.TLSFiles{CAFile: filepath.Join(s.home(), "ca/root.crt")}, nil)
	if err != nil {
		return nil, err
	}
	token, err := os.ReadFile(filepath.Join(s.home(), "alice.token"))
	if err != nil {
		return nil, err
	}
	return client.New(client.Config{Servers: servers, TLS: roots, Token: strings.TrimSpace(string(token)), Patience: waitTimeout})
}

// Runs keeps each cluster busy with one run after another, until End is called.
type Runs struct {
	site   *Site
	client *client.Client
	stop   context.CancelFunc
	all    sync.WaitGroup

	mu       sync.Mutex
	rejected []string
}

// StartRuns starts a run in each cluster, and starts another whenever a run ends. The caller must call End.
func (s *Site) StartRuns(ctx context.Context) (*Runs, error) {
	c, err := s.Client(s.Servers...)
	if err != nil {
		return nil, err
	}
	if _, err := c.Apply(ctx, []client.File{{Name: "playbook.yaml", Data: playbook}}); err != nil {
		return nil, err
	}
	r := &Runs{site: s, client: c}
	working, stop := context.WithCancel(ctx)
	r.stop = stop
	for _, d := range datastores {
		r.all.Go(func() { r.keepBusy(working, d.cluster) })
	}
	return r, nil
}

func (r *Runs) keepBusy(ctx context.Context, cluster string) {
	for n := 1; ctx.Err() == nil; n++ {
		reason := fmt.Sprintf("%s %d %d", cluster, n, time.Now().UnixNano())
		run, err := r.client.Start(context.WithoutCancel(ctx), record.RunRequest{Playbook: "busy", Cluster: cluster, Reason: reason})
		r.mu.Lock()
		r.site.requests = append(r.site.requests, validate.Request{Reason: reason, RunID: run.ID})
		if err != nil && !errors.Is(err, client.ErrNoServer) {
			r.rejected = append(r.rejected, fmt.Sprintf("start %s: %v", reason, err))
		}
		r.mu.Unlock()
		for err == nil && !run.State.Final() && retry.Sleep(ctx, 50*time.Millisecond) {
			if next, err := r.client.Run(ctx, run.ID); err == nil {
				run = next
			}
		}
	}
}

// NextStart waits for an action's command to start after the given time, and returns the start time.
func (r *Runs) NextStart(ctx context.Context, after time.Time) (time.Time, error) {
	ctx, cancel := context.WithTimeout(ctx, waitTimeout)
	defer cancel()
	for {
		executions, err := traffic.Executions(r.site.Shared())
		if err != nil {
			return time.Time{}, err
		}
		var next time.Time
		for _, x := range executions {
			if x.Start.After(after) && (next.IsZero() || x.Start.Before(next)) {
				next = x.Start
			}
		}
		if !next.IsZero() {
			return next, nil
		}
		if !retry.Sleep(ctx, 20*time.Millisecond) {
			return time.Time{}, fmt.Errorf("no action has started within %s of %s", waitTimeout, after)
		}
	}
}

// judgeFromNow excludes all earlier activity from validation. Use it after the store has lost data.
func (s *Site) judgeFromNow(ctx context.Context) error {
	evidence, err := validate.ReadStore(ctx, s.StoreURL(), database)
	if err != nil {
		return err
	}
	s.requests = nil
	s.judged.from, s.judged.without = time.Now(), map[string]bool{}
	for _, run := range evidence.Runs {
		s.judged.without[run.ID] = true
	}
	s.judged.log, err = validate.Position(ctx, s.StoreURL())
	return err
}

// End waits for the last runs to end, and returns the evidence for validation. Runs that are still open after the timeout show up
// as violations. End also returns the requests that were rejected unexpectedly.
func (r *Runs) End(ctx context.Context, timeout time.Duration) (evidence validate.Evidence, rejected []string, err error) {
	r.stop()
	r.all.Wait()
	for begin := time.Now(); ; {
		evidence, err = validate.ReadStore(ctx, r.site.StoreURL(), database)
		if err == nil && evidence.Settled() || time.Since(begin) > timeout || !retry.Sleep(ctx, 200*time.Millisecond) {
			break
		}
	}
	return evidence, r.rejected, errors.Join(err, r.complete(ctx, &evidence))
}

// complete adds the evidence from outside the store, and removes the runs that are excluded from validation.
func (r *Runs) complete(ctx context.Context, evidence *validate.Evidence) error {
	var err, read error
	evidence.Requests, evidence.Faults = r.site.requests, r.site.faults
	// Exclude the runs that the manual's steps start, because their commands write no execution log.
	others := map[string]bool{}
	for _, run := range evidence.Runs {
		others[run.ID] = run.Playbook.Name != "busy" || r.site.judged.without[run.ID]
	}
	evidence.Runs = slices.DeleteFunc(evidence.Runs, func(run validate.Run) bool { return others[run.ID] })
	evidence.Nodes = slices.DeleteFunc(evidence.Nodes, func(node validate.Node) bool { return others[node.RunID] })
	evidence.Events = slices.DeleteFunc(evidence.Events, func(event validate.Event) bool { return others[event.RunID] })
	evidence.Keys = slices.DeleteFunc(evidence.Keys, func(key validate.Key) bool { return others[key.RunID] })
	evidence.Executions, err = traffic.Executions(r.site.Shared())
	evidence.Executions = slices.DeleteFunc(evidence.Executions, func(x validate.Execution) bool { return x.Start.Before(r.site.judged.from) })
	evidence.Commits, read = validate.ReadCommits(ctx, r.site.StoreURL(), database, r.site.judged.log)
	return errors.Join(err, read)
}
