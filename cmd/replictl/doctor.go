package main

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/internal/version"
	"github.com/replicante-io/playbooks/record"
)

func doctor(t *tool) *cobra.Command {
	var cluster string // unlike other commands, doctor ignores the context's cluster
	cmd := &cobra.Command{Use: "doctor [--cluster C]", Short: "Check the installation and its clusters, and say what to do about each problem", Args: usage.Needs(),
		Long: `Check replicore processes, etcd, the store, clocks, certificates, and the clusters and schedules that you may read. For each cluster,
doctor says whether writes are down, and whether its servers would survive a restart. Nothing is changed.
One cause is one finding, and the most harmful comes first. With -o wide, each is followed by the findings that it explains.

The exit code is 1 if doctor reports an error or a warning, or if no server answers. The output of -o json contains no
secrets, so you can attach it to a bug report.`,
		RunE: t.calling(func(ctx context.Context, c *client.Client, _ []string) error {
			report := struct {
				Replictl string `json:"replictl"`
				Platform string `json:"platform"`
				record.Checkup
			}{version.Text(), runtime.GOOS + "/" + runtime.GOARCH, text.ForCheckup(examine(ctx, c, cluster))}
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := t.Show(report, render.Checkup(&report.Checkup, t.Width(0), t.Wide())); err != nil {
				return err
			}
			if report.Findings.Has(record.FindingServerUnreachable) {
				t.conn.NoteProxy()
			}
			if report.Findings.Problems() > 0 {
				return &exit.Status{Code: exit.Error}
			}
			return nil
		})}
	cmd.Flags().StringVarP(&cluster, "cluster", "c", "", "check only the control plane and this `cluster`")
	t.complete.Cluster(cmd)
	return cmd
}

// serverStatus is one server's response to a readiness request, which needs no login.
type serverStatus struct {
	url string
	client.Readiness
	err error
}

// examine requests a checkup from a replica, and adds problems that only the client can see, such as an unreachable server.
// If no replica returns a checkup, the result is built from the servers' readiness responses.
func examine(ctx context.Context, c *client.Client, cluster string) record.Checkup {
	servers := make([]serverStatus, len(c.Servers))
	var asking sync.WaitGroup
	for i, url := range c.Servers {
		asking.Go(func() {
			ready, err := c.Ready(ctx, url)
			servers[i] = serverStatus{url, ready, err}
		})
	}
	asking.Wait()

	checkup, err := askForCheckup(ctx, c.Config, servers, cluster)
	if checkup.TS.IsZero() {
		checkup.TS = record.Now()
	}
	for _, s := range servers {
		add := func(code record.FindingCode, detail string) {
			checkup.Findings.Add(code, record.Case{Name: s.url, Detail: detail})
		}
		switch {
		case s.err != nil:
			add(record.FindingServerUnreachable, s.err.Error())
			continue
		case err == nil: // the checkup already describes the replicas in more detail
		case s.NotReady != "":
			add(record.FindingReplicaNotReady, s.NotReady)
		default:
			checkup.Replicas = append(checkup.Replicas, record.ReplicaState{Name: s.Name, Version: s.Version})
		}
		if s.ClockOffset.Abs() > record.ClockTolerance {
			add(record.FindingClock, text.ClockOffset(s.ClockOffset, "this machine"))
		}
	}
	answer := new(client.Error)
	_ = errors.As(err, &answer) // for any other error, answer.Status stays 0
	switch {
	case err == nil:
	case answer.Status == http.StatusUnauthorized, answer.Status == http.StatusTooManyRequests:
		checkup.Findings.Add(record.FindingLoginRefused, record.Case{Detail: answer.Message})
	default:
		checkup.Findings.Add(record.FindingIncomplete, record.Case{Detail: err.Error()})
	}
	return checkup
}

// askForCheckup requests a checkup from the reachable servers, trying ready servers first. If no server is reachable, it
// returns an empty checkup and no error.
func askForCheckup(ctx context.Context, config client.Config, servers []serverStatus, cluster string) (record.Checkup, error) {
	config.Servers, config.Patience, config.Delayed = nil, time.Nanosecond, nil // try each server only once
	for _, s := range slices.SortedStableFunc(slices.Values(servers), func(a, b serverStatus) int { return cmp.Compare(a.NotReady, b.NotReady) }) {
		if s.err == nil {
			config.Servers = append(config.Servers, s.url)
		}
	}
	if len(config.Servers) == 0 {
		return record.Checkup{}, nil
	}
	c, err := client.New(config)
	if err != nil {
		return record.Checkup{}, err
	}
	return c.CheckupOf(ctx, cluster)
}

// conditionOf returns the condition of a cluster for another command's output. It returns nil if the cluster has no nodes, or the replica
// is too old or too slow, because that command has to work all the same.
func conditionOf(ctx context.Context, c *client.Client, cluster string) *record.Condition {
	const timeout = 3 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	condition, err := c.Condition(ctx, cluster)
	if err != nil {
		return nil
	}
	return &condition
}
