package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/internal/bench"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/version"
)

func badDayCommand(log *config.Log) *cobra.Command {
	cmd := &cobra.Command{
		Use: "bad-day", Short: "Measure a control plane while many nodes fail at once", Args: cobra.NoArgs,
		Long: `Start a simulated fleet whose agents report as drivers do, a further cluster that stays healthy, and a control plane
in this process. Each shard has a primary and a replica. Then many primaries die at once, and their replicas name them
as the cause. Measure:

  - how long after they are due the findings show: those of the dead servers at once, of their shards' writes after 15 s,
    and of their replicas after 30 s. The target is 5 s;
  - the request of replictl doctor before the failure, and when all findings show. The target is a ratio of 2;
  - runs in the healthy cluster (ten batches with a health check) before the failure, and from the failure until all
    findings show. The target is a ratio of 1.5;
  - the messages in a chat that asks for all findings. The target is 10.

The ratios compare medians. A missed target is printed, and is no error. It is an error if a failed node lacks a finding,
another node has one, a replica's reason does not name the node of its primary, or an outage does not reach the pager.
The measurement takes about a minute.`,
	}
	fleet := bench.FleetConfig{Driver: true}
	healthy := bench.FleetConfig{Driver: true, Cluster: "healthy", Clusters: 1}
	var output, profile string
	c := bench.BadDayConfig{Config: bench.Config{Version: version.Text()}}
	flags := cmd.Flags()
	flags.IntVar(&fleet.Nodes, "nodes", 10000, "number of nodes, without those of the healthy cluster")
	flags.IntVar(&fleet.Clusters, "clusters", 1, "number of clusters that the nodes are in")
	flags.IntVar(&c.Failing, "failing", 1000, "number of nodes that fail: half are primaries, and half their replicas")
	flags.IntVar(&healthy.Nodes, "healthy", 100, "number of nodes in the healthy cluster")
	flags.IntVar(&c.Samples, "samples", 5, "number of checkups before and after the failure; three times as many runs precede it")
	flags.StringVar(&c.Store, "store", "", "`URL` of a MongoDB replica set, in which a new database replibench_… is kept; "+
		"default: SQLite in a temporary directory")
	flags.StringVarP(&output, "output", "o", "text", "text or json")
	flags.StringVar(&profile, "cpuprofile", "", "write a CPU profile of the control plane during the failure to `FILE`")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		switch {
		case fleet.Nodes < 2:
			return errors.New("--nodes must be at least 2")
		case fleet.Clusters < 1 || fleet.Clusters > fleet.Nodes/2:
			return errors.New("--clusters must be at least 1, and at most half of --nodes")
		case !bench.CanFail(fleet.Nodes, fleet.Clusters, c.Failing):
			return errors.New("--failing must be even, at least 2, and at most the number of nodes in shards with a replica")
		case healthy.Nodes < 1:
			return errors.New("--healthy must be at least 1")
		case c.Samples < 1:
			return errors.New("--samples must be at least 1")
		case output != "text" && output != "json":
			return fmt.Errorf("--output must be text or json, not %q", output)
		}
		c.Log = log.Logger("replibench", os.Stderr)
		if profile != "" {
			if c.Measuring, err = profiler(profile); err != nil {
				return err
			}
		}
		var endFleet, endHealthy func() error
		if c.Fleet, endFleet, err = startFleet(cmd.Context(), fleet); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, endFleet()) }()
		healthy.Endpoints = c.Fleet.Endpoints
		if c.Healthy, endHealthy, err = startFleet(cmd.Context(), healthy); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, endHealthy()) }()
		result, err := bench.BadDay(cmd.Context(), c)
		if err != nil {
			return err
		}
		if output == "json" {
			return json.NewEncoder(cmd.OutOrStdout()).Encode(result)
		}
		return showBadDay(cmd.OutOrStdout(), result)
	}
	return cmd
}

func showBadDay(w io.Writer, r bench.BadDayResult) error {
	var text strings.Builder
	verdict := func(value, target float64) string {
		if value > target {
			return "missed"
		}
		return "met"
	}
	compare := func(what string, days bench.Days, target float64) {
		good, bad := days.Medians()
		fmt.Fprintf(&text, "%s: %.3f s on the good day, %.3f s on the bad one (slowest %.3f s); ratio %.2f, target %g: %s\n",
			what, good, bad, slices.Max(days.BadS), bad/good, target, verdict(bad/good, target))
	}
	where := "one cluster"
	if r.Clusters > 1 {
		where = fmt.Sprintf("%d clusters", r.Clusters)
	}
	fmt.Fprintf(&text, "%d nodes in %s, of which %d fail\n", r.Nodes, where, r.Failing)
	fmt.Fprintf(&text, "findings: all show %.1f s after they are due; target %s: %s\n", r.LateS, bench.TargetLate, verdict(r.LateS, bench.TargetLate.Seconds()))
	for _, wave := range r.Waves {
		fmt.Fprintf(&text, "  %s: due after %.0f s, %.1f s late\n", wave.What, wave.DueS, wave.LateS)
	}
	compare("doctor", r.Doctor, bench.TargetDoctorRatio)
	compare("a run in a healthy cluster", r.Run, bench.TargetRunRatio)
	fmt.Fprintf(&text, "messages in a chat: %d; target %d: %s\nclusters that have paged: %d\n",
		r.ChatMessages, bench.TargetMessages, verdict(float64(r.ChatMessages), bench.TargetMessages), r.Paged)
	_, err := io.WriteString(w, text.String())
	return err
}
