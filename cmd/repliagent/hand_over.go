package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/cmd/repliagent/internal/join"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/prompt"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/escape"
)

func handOverCommand() *cobra.Command {
	cmd := &cobra.Command{Use: "hand-over", Short: "Set up the hand-over of a plain primary, or end one that is stuck", Args: cobra.NoArgs,
		Long: `Set up the hand-over of a primary in plain replication, or end one that is stuck.
To move the role, run builtin.switchover with replictl. These commands need no control plane.`,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() }}
	given := cmd.PersistentFlags().String("config", "", "the agent's configuration `file` (default: that of this machine's only such node)")
	file := func(ctx context.Context) (string, error) {
		if *given != "" {
			return filepath.Abs(*given)
		}
		return join.FindFile(ctx, func(c *config.Agent) bool { return c.Datastore != nil && datastore.CanMove(c.Datastore.Driver) })
	}
	// withRecord returns a command that gets the node's last hand-over.
	withRecord := func(run func(cmd *cobra.Command, args []string, dir string, r handover.Record) error) func(*cobra.Command, []string) error {
		return func(cmd *cobra.Command, args []string) error {
			path, err := file(cmd.Context())
			if err != nil {
				return err
			}
			c, err := config.LoadAgent(path, nil)
			if err != nil {
				return err
			}
			r, err := handover.Read(c.DataDir)
			if err != nil {
				return err
			}
			r.Move.Self = c.Node.ID
			return run(cmd, args, c.DataDir, r)
		}
	}

	var flags join.HandOverFlags
	setUp := &cobra.Command{Use: "set-up", Short: "Let this node take part in hand-overs", Args: cobra.NoArgs,
		Long: `Add primary: hand_over to the file of a node that has joined. Run this command on the primary and on each of its replicas.

It finds the other members, asks how clients find the primary and for the login of replication, tests this node's part, and
prints what is left to grant. It then restarts a packaged agent. Repeat it after a replica has been added.

By setting this up, you state that no failover manager and no configuration management assigns the roles of these servers.

Exit: 0 the file is written, 1 an error occurred.`,
		Example: `  repliagent hand-over set-up
  repliagent hand-over set-up --clients find_primary --replication-user replicator --replication-password-file pw`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			path, err := file(cmd.Context())
			if err != nil {
				return err
			}
			return join.SetUpHandOver(cmd.Context(), path, flags, new(readers).of, prompt.New(os.Stdin, cmd.OutOrStdout()))
		}}
	setUp.Flags().SortFlags = false
	addHandOverFlags(setUp.Flags(), &flags)

	status := &cobra.Command{Use: "status", Short: "Show this node's last hand-over, and the way on if it is stuck", Args: cobra.NoArgs,
		Long:    "Show this node's last hand-over, and the way on if it is stuck.\n\nExit: 0 the state is shown, 1 an error occurred.",
		Example: "  repliagent hand-over status",
		RunE: withRecord(func(cmd *cobra.Command, _ []string, _ string, r handover.Record) error {
			printHandOver(cmd.OutOrStdout(), r)
			return nil
		})}

	var othersAreOff bool
	takeOver := &cobra.Command{Use: "take-over [RELEASE]", Short: "Make the successor take over without the control plane", Args: cobra.MaximumNArgs(1),
		Long: `Make this node take over, after the old primary has released its role. RELEASE is printed by repliagent hand-over status on
the old primary. The agent makes its usual checks. It declines if it lacks a write, or if another member takes writes.

Exit: 0 the server is the primary, 1 it is not.`,
		Example: "  repliagent hand-over take-over 1799445000000000000/67620297",
		RunE: withRecord(func(cmd *cobra.Command, args []string, dir string, r handover.Record) error {
			order := handover.Order{ID: r.Move.ID, Position: r.Position, OthersAreOff: othersAreOff}
			if len(args) > 0 {
				order.ID, order.Position, _ = strings.Cut(args[0], "/")
			}
			if order.Position == "" {
				return errors.New("the release is missing\n  repliagent hand-over status on the old primary prints the whole command")
			}
			return giveOrder(cmd, dir, r.Move.Self, order, handover.Moved)
		})}
	reclaim := &cobra.Command{Use: "reclaim --others-are-off", Short: "Make the old primary take its role back", Args: cobra.NoArgs,
		Long: `Make this node the primary again, although it cannot see that the successor has not taken over.

Use it only if each member that does not answer is switched off, and will be rebuilt before it starts again. Otherwise the
cluster can get two primaries. Writes that the successor has already taken are lost. The agent refuses while the
successor's server answers, and if another member takes writes.

Exit: 0 the server is the primary again, 1 it is not.`,
		Example: "  repliagent hand-over reclaim --others-are-off",
		RunE: withRecord(func(cmd *cobra.Command, _ []string, dir string, r handover.Record) error {
			if !othersAreOff {
				return errors.New("the successor may have taken over\n  Add --others-are-off if each member that does not answer is switched off, and will be rebuilt")
			}
			return giveOrder(cmd, dir, r.Move.Self, handover.Order{ID: r.Move.ID, OthersAreOff: true}, handover.Undone)
		})}
	for _, c := range []*cobra.Command{takeOver, reclaim} {
		c.Flags().BoolVar(&othersAreOff, "others-are-off", false, "state that the members which do not answer are switched off, and will be rebuilt")
	}
	cmd.AddCommand(setUp, status, takeOver, reclaim)
	return cmd
}

func addHandOverFlags(flags *pflag.FlagSet, f *join.HandOverFlags) {
	flags.StringVar(&f.Clients, "clients", "", "write `find_primary` if the clients find a new primary by themselves")
	flags.StringVar(&f.LeaveCommand, "leave-command", "", "otherwise, the shell `command` that takes the clients away from this server")
	flags.StringVar(&f.ArriveCommand, "arrive-command", "", "the shell `command` that brings the clients to this server")
	flags.StringVar(&f.ReplicationUser, "replication-user", "", "the `user` with which this server would replicate")
	flags.StringVar(&f.ReplicationPasswordFile, "replication-password-file", "", "the `file` with that user's password, of which a copy is kept")
	flags.StringSliceVar(&f.Members, "members", nil, "the `addresses` of the primary and its replicas (default: found)")
	flags.StringVar(&f.AdminUser, "admin-user", "", "the `user` with which the agent changes this server, over its socket")
	flags.StringVar(&f.AdminPasswordFile, "admin-password-file", "", "the `file` with that user's password, of which a copy is kept")
	flags.StringVar(&f.OptionFile, "option-file", "", "for MariaDB, the option `file` that makes the primary writable")
}

// giveOrder passes an order to the running agent, and waits for the end of the hand-over.
func giveOrder(cmd *cobra.Command, dir, node string, order handover.Order, wanted handover.Phase) error {
	ctx, cancel := context.WithTimeout(cmd.Context(), 2*time.Minute)
	defer cancel()
	r, err := order.Give(ctx, dir)
	if err != nil {
		return err
	}
	r.Move.Self = node
	printHandOver(cmd.OutOrStdout(), r)
	if r.Phase != wanted {
		return errors.New("this server has not become the primary; see the agent's log")
	}
	return nil
}

var handOverPhases = map[handover.Phase]string{
	handover.Prepared: "this node is prepared", handover.Fencing: "the primary is ending its writes", handover.Released: "the primary has released its role",
	handover.Undoing: "the primary is taking its role back", handover.Taking: "this server is being promoted", handover.Arriving: "the clients are being moved to this server",
	handover.Following: "this server has yet to follow the new primary", handover.Cleaning: "this node has declined", handover.Declined: "this node has declined",
	handover.Moved: "the role has moved", handover.Undone: "the role has not moved", handover.Superseded: "it was given up",
}

func printHandOver(out io.Writer, r handover.Record) {
	if r.Phase == "" {
		fmt.Fprintln(out, "this node has taken part in no hand-over")
		return
	}
	to := r.Move.Successor.Node
	fmt.Fprintf(out, "hand-over from %s to %s: %s, since %s\n", r.Move.Primary.Node, to, handOverPhases[r.Phase], r.Since.Format(time.RFC3339))
	if r.Why != "" {
		fmt.Fprintf(out, "  Cause: %s\n", r.Why)
	}
	switch r.Phase {
	case handover.Released:
		fmt.Fprintf(out, "It goes on by itself once the agents of both nodes and the control plane run. If that takes too long:\n"+
			"  If %[1]s runs, run this there:\n    %[2]s\n"+
			"  Only if %[1]s is switched off and will be rebuilt, run this here:\n    repliagent hand-over reclaim --others-are-off\n",
			to, escape.Shell("repliagent", "hand-over", "take-over", r.Move.ID+"/"+r.Position))
	case handover.Superseded:
		fmt.Fprintln(out, "The agent changes nothing more. Make sure that this server follows the present primary, unless it is that primary.")
	case handover.Moved, handover.Undone, handover.Declined:
	default:
		fmt.Fprintln(out, "It goes on by itself while this node's agent and server run. Start them if they are down. replictl node get shows what else it waits for.")
	}
}
