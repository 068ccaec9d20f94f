package bench

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/controller"
	"github.com/replicante-io/playbooks/record"
)

// measure benchmarks a running control plane. The argument "initial" is the control plane's memory usage at startup, in KiB.
func (c Config) measure(ctx context.Context, api *client.Client, initial int) (result Result, err error) {
	if err := c.Fleet.awaitKnown(ctx, api, c.Log); err != nil {
		return result, err
	}
	warmUp := plainBatch
	if c.Fleet.Clusters == 1 {
		warmUp += fmt.Sprintf("      targets: 'node.id <= %q'\n", nodeID(warmUpNodes-1))
	}
	if _, err := c.run(ctx, api, "warm-up", warmUp, false); err != nil {
		return result, err
	}
	if _, err := c.floor(ctx, postWait); err != nil { // warm up the fan-out too
		return result, err
	}
	measure := c.measureOnce
	if c.Pairs > 0 {
		measure = c.measurePairs
	}
	if result, err = measure(ctx, api); err != nil {
		return result, err
	}
	rss, err := c.plane.memory("VmHWM")
	if err != nil {
		return result, err
	}
	result.Nodes, result.Clusters, result.Starts = c.Fleet.Nodes, c.Fleet.Clusters, c.Fleet.Nodes
	result.RSSMB, result.NodeKiB = rss>>10, float64(rss-initial)/float64(c.Fleet.Nodes)
	if c.Limits {
		if result.Limits, err = c.measureLimits(ctx, api, result.ProcessorS); err != nil {
			return result, err
		}
	}
	if c.Ansible {
		result.Ansible, err = measureAnsible(ctx, c.Fleet)
	}
	return result, err
}

// measureOnce measures one run. Both kinds of bare fan-out are measured before and after the run.
func (c Config) measureOnce(ctx context.Context, api *client.Client) (Result, error) {
	var run spent
	var postAndGet, post []float64
	for i := range c.FanOuts {
		two, err := c.floor(ctx, 0)
		if err != nil {
			return Result{}, err
		}
		one, err := c.floor(ctx, postWait)
		if err == nil && i == (c.FanOuts-1)/2 {
			run, err = c.plainRun(ctx, api, !c.Limits)
		}
		if err != nil {
			return Result{}, err
		}
		postAndGet, post = append(postAndGet, two.Seconds()), append(post, one.Seconds())
	}
	floor, took := median(postAndGet), run.time.Seconds()
	return Result{FloorS: floor, FloorPostS: median(post), RunS: took, ProcessorS: run.processor.Seconds(), Ratio: took / floor}, nil
}

// measurePairs alternates between bare fan-outs and runs, so that a drift in the machine's speed affects both equally.
func (c Config) measurePairs(ctx context.Context, api *client.Client) (result Result, err error) {
	var floors, runs, used, ratios []float64
	for i := range c.Pairs {
		floor, err := c.floor(ctx, postWait)
		if err != nil {
			return result, err
		}
		run, err := c.plainRun(ctx, api, !c.Limits && i == c.Pairs-1)
		if err != nil {
			return result, err
		}
		pair := Pair{RunS: run.time.Seconds(), FloorS: floor.Seconds(), ProcessorS: run.processor.Seconds()}
		result.Pairs, floors, runs, used = append(result.Pairs, pair), append(floors, pair.FloorS), append(runs, pair.RunS), append(used, pair.ProcessorS)
		ratios = append(ratios, pair.RunS/pair.FloorS)
		c.Log.Info(fmt.Sprintf("pair %d of %d", i+1, c.Pairs), "floor", floor, "run", run.time)
	}
	result.Ratio = median(ratios)
	result.FloorS, result.FloorPostS, result.RunS, result.ProcessorS = median(floors), median(floors), median(runs), median(used)
	return result, nil
}

// floor returns how long a bare fan-out takes, which is the lower bound for a run. For the meaning of "wait", see act().
func (c Config) floor(ctx context.Context, wait time.Duration) (time.Duration, error) {
	used := c.plane.processorTime()
	took, err := fanOut(ctx, c.Fleet, controller.Concurrency, func(ctx context.Context, agent wire.Agent) error {
		return act(ctx, c.agents, c.Fleet.action(), agent, wait)
	})
	c.Log.Info("bare fan-out", "wait", wait, "took", took, "processor", c.plane.processorTime()-used)
	return took, err
}

// plainRun runs one action on each node, and verifies that each action started exactly once.
func (c Config) plainRun(ctx context.Context, api *client.Client, profiled bool) (spent, error) {
	before, err := c.Fleet.count(ctx)
	if err != nil {
		return spent{}, err
	}
	took, err := c.run(ctx, api, "measured", plainBatch, profiled)
	if err != nil {
		return took, err
	}
	after, err := c.Fleet.count(ctx)
	if starts, distinct := after.Starts-before.Starts, after.Distinct-before.Distinct; err == nil && (starts != c.Fleet.Nodes || distinct != starts) {
		err = fmt.Errorf("the agents started %d actions (%d distinct) for a run over %d nodes", starts, distinct, c.Fleet.Nodes)
	}
	return took, err
}

// spent is the wall-clock time and the CPU time of a measurement.
type spent struct{ time, processor time.Duration }

// run runs a one-stage playbook in all clusters concurrently, and measures the time until all runs are DONE. The argument "keys"
// is extra YAML for the stage. Before returning, it waits until the store has marked the records as finished, so that this
// background work does not slow the next measurement.
func (c Config) run(ctx context.Context, api *client.Client, name, keys string, profiled bool) (spent, error) {
	text := fmt.Sprintf(playbookText, name, c.Fleet.action(), keys)
	if _, err := api.Apply(ctx, []client.File{{Name: name, Data: []byte(text)}}); err != nil {
		return spent{}, fmt.Errorf("apply playbook %s: %w", name, err)
	}
	if err := c.awaitIdle(ctx); err != nil {
		return spent{}, err
	}
	measured := func() {}
	if profiled && c.Measuring != nil {
		measured = c.Measuring()
	}
	begin, used := time.Now(), c.plane.processorTime()
	ids, err := c.Fleet.start(ctx, api, name)
	if err == nil {
		err = awaitRuns(ctx, api, ids, begin, func(run *record.Run) bool { return run.State.Final() })
	}
	took := spent{time.Since(begin), c.plane.processorTime() - used}
	measured()
	if err != nil {
		return took, err
	}
	c.Log.Info("run", "playbook", name, "runs", len(ids), "took", took.time, "processor", took.processor)
	if err := awaitRuns(ctx, api, ids, begin, func(run *record.Run) bool { return run.Stamped }); err != nil {
		return took, err
	}
	return took, c.awaitIdle(ctx)
}

// start starts a playbook in each cluster, and returns the IDs of the runs.
func (f Fleet) start(ctx context.Context, api *client.Client, playbook string) ([]string, error) {
	ids := make([]string, f.Clusters)
	starting, ctx := errgroup.WithContext(ctx)
	starting.SetLimit(startsAtOnce)
	for i := range ids {
		starting.Go(func() error {
			run, err := api.Start(ctx, record.RunRequest{Playbook: playbook, Cluster: f.agent(i).Cluster})
			if err != nil {
				return fmt.Errorf("start a run: %w", err)
			}
			ids[i] = run.ID
			return nil
		})
	}
	return ids, starting.Wait()
}

// awaitRuns waits until over() returns true for every run. It fails if a run ends in a state other than DONE.
func awaitRuns(ctx context.Context, api *client.Client, ids []string, begin time.Time, over func(*record.Run) bool) error {
	var polled time.Time
	return await(ctx, pollInterval, "the runs to end", func(ctx context.Context) (bool, error) {
		if time.Since(polled) < time.Since(begin)/pollShare {
			return false, nil
		}
		polled = time.Now()
		for ; len(ids) > 0; ids = ids[1:] {
			run, err := api.Run(ctx, ids[0])
			if err != nil || !over(&run) {
				return false, err
			}
			if run.State != record.RunDone {
				return false, fmt.Errorf("run %s ended %s: %+v", run.ID, run.State, run.Error)
			}
		}
		return true, nil
	})
}

// awaitIdle waits until the control plane's CPU usage drops to the level needed to answer the agents' pings.
func (c Config) awaitIdle(ctx context.Context) error {
	used, first := c.plane.processorTime(), true
	idle := 20*time.Millisecond + time.Duration(c.Fleet.Nodes*len(c.Fleet.parts))*time.Microsecond/2
	return await(ctx, 200*time.Millisecond, "the control plane to be idle", func(context.Context) (bool, error) {
		before := used
		used = c.plane.processorTime()
		calm := !first && used-before < idle
		first = false
		return calm, nil
	})
}

func median[T cmp.Ordered](all []T) T {
	slices.Sort(all)
	return all[len(all)/2]
}
