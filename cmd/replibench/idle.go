package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/internal/bench"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/version"
)

func idleCommand(log *config.Log) *cobra.Command {
	cmd := &cobra.Command{
		Use: "idle", Short: "Measure what a control plane uses while nothing happens", Args: cobra.NoArgs,
		Long: `Start etcd, replicore processes, and the agents of simulated nodes. The replicore processes
register the nodes as in a real installation. Wait until etcd has had no write for some seconds. Then measure the
processor use of each replicore process for a minute, and count the writes to etcd.`,
	}
	var output string
	c := bench.IdleConfig{Version: version.Text()}
	flags := cmd.Flags()
	flags.IntVar(&c.Nodes, "nodes", 10000, "number of nodes")
	flags.IntVar(&c.Replicas, "replicas", 1, "number of replicore processes")
	flags.BoolVar(&c.Direct, "direct", false, "agents register their nodes directly in etcd, not through the replicore processes")
	flags.BoolVar(&c.NoPort, "no-port", false, "agents have no port, as with api.listen: none")
	flags.DurationVar(&c.Time, "time", time.Minute, "how long to measure")
	flags.StringVar(&c.Store, "store", "", "`URL` of a MongoDB replica set, in which a new database replibench_… is kept; "+
		"default: SQLite in a temporary directory, for one replicore process")
	flags.StringVar(&c.Programs, "programs", "", "`directory` of replicore; default: the directory of this program")
	flags.StringVarP(&output, "output", "o", "text", "text or json")
	cmd.RunE = func(cmd *cobra.Command, _ []string) (err error) {
		switch {
		case c.Nodes < 1:
			return errors.New("--nodes must be at least 1")
		case c.Replicas < 1:
			return errors.New("--replicas must be at least 1")
		case c.Replicas > 1 && c.Store == "":
			return errors.New("--store is missing: several replicore processes need a MongoDB replica set")
		case c.Direct && c.NoPort:
			return errors.New("--direct and --no-port exclude each other: agents without a port register through the replicore processes")
		case c.Time < time.Second:
			return errors.New("--time must be at least 1s")
		case output != "text" && output != "json":
			return fmt.Errorf("--output must be text or json, not %q", output)
		}
		if c.Programs, err = programsIn(c.Programs); err != nil {
			return err
		}
		c.Log = log.Logger("replibench", os.Stderr)
		result, err := bench.Idle(cmd.Context(), c)
		if err != nil {
			return err
		}
		out := cmd.OutOrStdout()
		if output == "json" {
			return json.NewEncoder(out).Encode(result)
		}
		_, _ = fmt.Fprintf(out, "%d nodes, idle for %.0f s: %d writes to etcd\n", result.Nodes, result.TimeS, result.Writes)
		for _, r := range result.Replicas {
			role := "follows"
			if r.Leading {
				role = "leads"
			}
			if _, err := fmt.Fprintf(out, "%s %s: %.2f %% of a processor, %d MiB\n", r.Name, role, r.Percent, r.RSSMB); err != nil {
				return err
			}
		}
		return nil
	}
	return cmd
}
