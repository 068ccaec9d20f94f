package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime/pprof"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/internal/bench"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/version"
)

func runCommand(log *config.Log) *cobra.Command {
	cmd := &cobra.Command{
		Use: "run", Short: "Measure one run over a simulated fleet against the bare fan-out", Args: cobra.NoArgs,
		Long: `Start a simulated fleet with its own etcd in another process, and a control plane in this one. Measure on the same fleet:

  - one run over all nodes (one stage, one batch, one step that does nothing, no health gate), from the request until the
    HTTP interface reports it DONE;
  - with --clusters, a run for each cluster, all at the same time, until all are DONE;
  - the bare fan-out: one POST and one GET per node, with the controller's HTTP client and concurrency but without a store.
    The result is the median of five (--fan-outs), before and after the run. The ratio is the run's time divided by this median;
  - a bare fan-out with only one POST per node, which the agent answers when the action ends (POST /action?wait=20ms).

With --pairs, measure that many runs, each after a fan-out of one POST. This fan-out is the floor, the least work that
any tool must do. The result shows the median times and the median ratio. --log-level info shows the progress.

With --ansible, also measure how long Ansible takes to run the same command on as many hosts. All hosts are this machine,
without SSH (connection local). Ansible runs once with the "command" module, and once with "raw", which needs no Python.

With --limits, run the same step again in about 100 batches with groups, order_by, guard and max_unavailable. Compare the
control plane's processor time per node with that of the first run. All agents are asked for facts before each batch;
the cost of that without a control plane is measured too.

With --replicas, start that many separate replicore processes. The agents dial them. The bare
fan-out then goes through them too, and the memory is that of all replicore processes together.

The memory figures are the control plane's peak memory, and its growth per node since startup.`,
	}
	var fleet bench.FleetConfig
	var output, profile string
	replicas := bench.ReplicasConfig{StartPart: startPart}
	c := bench.Config{Version: version.Text()}
	flags := cmd.Flags()
	flags.IntVar(&fleet.Nodes, "nodes", 1000, "number of nodes")
	flags.IntVar(&fleet.Clusters, "clusters", 1, "number of clusters that the nodes are in; all have a run at the same time")
	flags.StringVar(&c.Store, "store", "", "`URL` of a MongoDB replica set, in which a new database replibench_… is kept; "+
		"default: SQLite in a temporary directory")
	flags.BoolVar(&fleet.TLS, "tls", true, "use mutual TLS between the control plane and each agent, in the run and in the bare fan-out")
	flags.IntVar(&c.FanOuts, "fan-outs", 5, "number of times that each kind of bare fan-out is measured")
	flags.IntVar(&c.Pairs, "pairs", 0, "number of runs to measure, each after a fan-out of one POST; replaces --fan-outs")
	flags.StringVar(&fleet.Command, "command", "", "`program` that each agent runs; default: an action that does nothing")
	flags.BoolVar(&c.Ansible, "ansible", false, "also measure Ansible (must be installed) with one host per node; it runs --command, or else \"true\"")
	flags.BoolVar(&c.Limits, "limits", false, "also measure a run in about 100 batches with groups, order_by, guard and max_unavailable")
	flags.IntVar(&replicas.Replicas, "replicas", 0, "number of replicore processes, to which the agents connect; default: a control plane inside this process, which connects to the agents")
	flags.StringVar(&replicas.Programs, "programs", "", "with --replicas, the `directory` of replicore; default: the directory of this program")
	flags.BoolVar(&replicas.Kill, "kill", false, "with several replicore processes, kill a follower at the end, and measure how long its agents take to reconnect")
	flags.StringVarP(&output, "output", "o", "text", "text or json")
	flags.StringVar(&profile, "cpuprofile", "", "write a CPU profile of the control plane during the run to `FILE`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		switch {
		case fleet.Nodes < 1:
			return errors.New("--nodes must be at least 1")
		case fleet.Clusters < 1 || fleet.Clusters > fleet.Nodes:
			return errors.New("--clusters must be at least 1, and at most --nodes")
		case c.FanOuts < 1:
			return errors.New("--fan-outs must be at least 1")
		case c.Pairs < 0:
			return errors.New("--pairs must not be negative")
		case replicas.Replicas < 0:
			return errors.New("--replicas must not be negative")
		case replicas.Replicas > 1 && c.Store == "":
			return errors.New("--store is missing: several replicore processes need a MongoDB replica set")
		case replicas.Kill && replicas.Replicas < 2:
			return errors.New("--kill requires --replicas to be at least 2")
		case replicas.Replicas > 0 && (profile != "" || c.Limits):
			return errors.New("--cpuprofile and --limits cannot be used with --replicas, because they measure only this process")
		case output != "text" && output != "json":
			return fmt.Errorf("--output must be text or json, not %q", output)
		}
		if c.Ansible {
			fleet.Command = cmp.Or(fleet.Command, "true")
		}
		c.Log = log.Logger("replibench", os.Stderr)
		if replicas.Replicas > 0 {
			if replicas.Programs, err = programsIn(replicas.Programs); err != nil {
				return err
			}
			c.Fleet, replicas.TLS = bench.Fleet{Nodes: fleet.Nodes, Clusters: fleet.Clusters, Command: fleet.Command}, fleet.TLS
			result, err := bench.RunReplicas(cmd.Context(), c, replicas)
			if err != nil {
				return err
			}
			return show(cmd.OutOrStdout(), output, result)
		}
		var end func() error
		if c.Fleet, end, err = startFleet(cmd.Context(), fleet); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, end()) }()
		if profile != "" {
			if c.Measuring, err = profiler(profile); err != nil {
				return err
			}
		}
		result, err := bench.Run(cmd.Context(), c)
		if err != nil {
			return err
		}
		return show(cmd.OutOrStdout(), output, result)
	}
	return cmd
}

// startFleet runs "replibench fleet" in a child process.
func startFleet(ctx context.Context, config bench.FleetConfig) (fleet bench.Fleet, end func() error, err error) {
	self, err := os.Executable()
	if err != nil {
		return fleet, nil, fmt.Errorf("start the fleet: %w", err)
	}
	child := exec.CommandContext(ctx, self, "fleet", "--until-stdin-ends", "--nodes", strconv.Itoa(config.Nodes),
		"--clusters", strconv.Itoa(config.Clusters), "--command", config.Command, fmt.Sprintf("--tls=%t", config.TLS))
	if config.Driver {
		child.Args = append(child.Args, "--driver")
	}
	if config.Cluster != "" {
		child.Args = append(child.Args, "--cluster", config.Cluster)
	}
	for _, endpoint := range config.Endpoints {
		child.Args = append(child.Args, "--etcd", endpoint)
	}
	child.Stderr = os.Stderr
	input, err := child.StdinPipe()
	if err != nil {
		return fleet, nil, fmt.Errorf("start the fleet: %w", err)
	}
	child.Cancel, child.WaitDelay = input.Close, 30*time.Second // stop gracefully, so that the fleet removes its directory
	out, err := child.StdoutPipe()
	if err != nil {
		return fleet, nil, fmt.Errorf("start the fleet: %w", err)
	}
	if err := child.Start(); err != nil {
		return fleet, nil, fmt.Errorf("start the fleet: %w", err)
	}
	end = func() error {
		_ = input.Close()
		if err := child.Wait(); err != nil && ctx.Err() == nil {
			return fmt.Errorf("the fleet: %w", err)
		}
		return nil
	}
	if err := json.NewDecoder(out).Decode(&fleet); err != nil {
		return fleet, nil, errors.Join(fmt.Errorf("start the fleet: read its address: %w", err), end())
	}
	return fleet, end, nil
}

func profiler(path string) (func() func(), error) {
	file, err := os.Create(path)
	if err != nil {
		return nil, fmt.Errorf("write a profile: %w", err)
	}
	return func() func() {
		_ = pprof.StartCPUProfile(file)
		return func() {
			pprof.StopCPUProfile()
			_ = file.Close()
		}
	}, nil
}

func show(w io.Writer, output string, r bench.Result) error {
	if output == "json" {
		return json.NewEncoder(w).Encode(r)
	}
	if r.Clusters > 1 {
		if _, err := fmt.Fprintf(w, "%d clusters with a run each, ", r.Clusters); err != nil {
			return err
		}
	}
	floors := fmt.Sprintf("bare fan-out %.3f s by POST and GET, ratio %.2f; %.3f s by POST with a wait", r.FloorS, r.Ratio, r.FloorPostS)
	if len(r.Pairs) > 0 {
		floors = fmt.Sprintf("floor %.3f s, ratio %.2f; medians of %d pairs", r.FloorS, r.Ratio, len(r.Pairs))
	}
	if _, err := fmt.Fprintf(w, "%d nodes: run %.3f s, %.3f s of processor time; %s; %d starts; %d MiB, %.1f KiB a node\n",
		r.Nodes, r.RunS, r.ProcessorS, floors, r.Starts, r.RSSMB, r.NodeKiB); err != nil {
		return err
	}
	if s := r.Replicas; s != nil {
		text := fmt.Sprintf("%d replicas: %.1f KiB for each connected agent; processor time of the run: leader %.1f s, followers %.1f s, agents %.1f s\n",
			s.Replicas, s.AgentKiB, s.LeaderS, s.FollowersS, s.AgentsS)
		if s.MovedS > 0 {
			text += fmt.Sprintf("a follower was killed: the others held its %d agents after %.1f s\n", s.Moved, s.MovedS)
		}
		if _, err := io.WriteString(w, text); err != nil {
			return err
		}
	}
	if a := r.Ansible; a != nil {
		if _, err := fmt.Fprintf(w, "ansible, %d forks, connection local: %.3f s by module command, %.3f s by module raw; the run is %.0f and %.0f times as fast\n",
			a.Forks, a.CommandS, a.RawS, a.CommandS/r.RunS, a.RawS/r.RunS); err != nil {
			return err
		}
	}
	if r.Limits == nil {
		return nil
	}
	l := r.Limits
	_, err := fmt.Fprintf(w, "processor time per node: one plain batch %.3f ms; with limits %.3f ms, ratio %.1f; bare, the %.0f questions to its agent take %.3f ms\n"+
		"in 100 batches with a health check: %.3f s, processor time per node %.3f ms\n",
		l.PlainMS, l.LimitsMS, l.Ratio, l.Asked, l.AskingMS, l.CheckedS, l.CheckedMS)
	return err
}
