package bench

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/go-hclog"
	clientv3 "go.etcd.io/etcd/client/v3"
	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/installation"
	"github.com/replicante-io/playbooks/internal/retry"
)

// IdleConfig describes the idle installation to measure.
type IdleConfig struct {
	Nodes    int
	Replicas int
	Time     time.Duration // how long to measure
	Store    string        // URL of the primary store; if empty, a single replica uses SQLite
	Programs string        // the directory that contains the replicore binary
	// Direct registers the nodes in etcd without the replicas, as agents with access to etcd do.
	Direct bool
	// NoPort makes the agents dial the replicas instead of listening on a port.
	NoPort  bool
	Version string
	Log     hclog.Logger
}

// IdleResult is the resource usage of an idle installation.
type IdleResult struct {
	Nodes int     `json:"nodes"`
	TimeS float64 `json:"time_s"`
	// Writes is the number of etcd writes during the measurement, taken from etcd's revision.
	Writes int64 `json:"etcd_writes"`
	// Replicas lists all replicas, the leader first.
	Replicas []IdleReplica `json:"replicas"`
}

// IdleReplica is one replica of an idle installation.
type IdleReplica struct {
	Name    string `json:"name"`
	Leading bool   `json:"leading"`
	// Percent is the replica's CPU usage, as a percentage of one core.
	Percent float64 `json:"processor_percent"`
	RSSMB   int     `json:"rss_mb"`
}

// idleAfter is how long etcd must go without a write before the installation counts as idle.
const idleAfter = 5 * time.Second

// Idle measures what replicas do while there is no run. Each replica has a process of its own. Etcd and the agents run in this process.
func Idle(ctx context.Context, c IdleConfig) (result IdleResult, err error) {
	in, end, err := startReplicas(ctx, installation.Config{Programs: c.Programs, Store: c.Store, Replicas: c.Replicas, LeaseTTL: 5 * time.Second})
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, end()) }()

	ctx, stop := context.WithCancel(ctx)
	work, ctx := errgroup.WithContext(ctx)
	defer func() {
		stop()
		err = errors.Join(err, work.Wait())
	}()
	ready := make(chan Fleet, 1)
	agents := FleetConfig{Nodes: c.Nodes, Cluster: "bench", Listen: "127.0.0.1:0", Endpoints: in.Endpoints, Prefix: prefix,
		NoPort: c.NoPort, Version: c.Version, Log: c.Log, Ready: func(f Fleet) { ready <- f }}
	if !c.Direct {
		agents.Replicas = in.Servers()
	}
	work.Go(func() error { return RunFleet(ctx, agents) })
	var fleet Fleet
	select {
	case fleet = <-ready:
	case <-ctx.Done():
		return result, context.Cause(ctx)
	}
	api, err := client.New(client.Config{Servers: in.Servers(), Version: c.Version})
	if err != nil {
		return result, err
	}
	if err := fleet.awaitKnown(ctx, api, c.Log); err != nil {
		return result, err
	}
	return c.measure(ctx, in)
}

// measure waits until the installation is idle, and measures it.
func (c IdleConfig) measure(ctx context.Context, in *installation.Installation) (result IdleResult, err error) {
	client, err := etcd.Dial(etcd.DialConfig{Endpoints: in.Endpoints})
	if err != nil {
		return result, err
	}
	defer func() { _ = client.Close() }()
	var before int64
	if err := await(ctx, idleAfter, "etcd to have no more writes", func(ctx context.Context) (bool, error) {
		last := before
		before, err = revision(ctx, client)
		return before == last, err
	}); err != nil {
		return result, err
	}
	leader, err := in.Leader(ctx)
	if err != nil {
		return result, err
	}
	used := make([]time.Duration, len(in.Replicas))
	for i, m := range in.Replicas {
		if used[i], err = processorTimeOf(m.Pid()); err != nil {
			return result, err
		}
	}
	begin := time.Now()
	if !retry.Sleep(ctx, c.Time) {
		return result, context.Cause(ctx)
	}
	took := time.Since(begin)
	result = IdleResult{Nodes: c.Nodes, TimeS: took.Seconds()}
	for i, m := range in.Replicas {
		now, err := processorTimeOf(m.Pid())
		if err != nil {
			return result, err
		}
		memory, err := memoryOf(m.Pid(), "VmRSS")
		if err != nil {
			return result, err
		}
		replica := IdleReplica{Name: m.Name, Leading: m == leader, Percent: 100 * (now - used[i]).Seconds() / took.Seconds(), RSSMB: memory >> 10}
		if replica.Leading {
			result.Replicas = append([]IdleReplica{replica}, result.Replicas...)
		} else {
			result.Replicas = append(result.Replicas, replica)
		}
	}
	after, err := revision(ctx, client)
	result.Writes = after - before
	return result, err
}

// revision returns etcd's current revision, which every write increments.
func revision(ctx context.Context, client *clientv3.Client) (int64, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	answer, err := client.Get(ctx, "/", clientv3.WithCountOnly())
	if err != nil {
		return 0, fmt.Errorf("ask etcd for its revision: %w", err)
	}
	return answer.Header.Revision, nil
}
