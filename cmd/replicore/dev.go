package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/internal/contexts"
	"github.com/replicante-io/playbooks/cmd/internal/dev"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/version"
)

const devListen = "127.0.0.1:16016"

func devCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use: "dev", Short: "Run everything in one process, to try it out", Args: cobra.NoArgs,
		Long: `Run everything in one process, to try it out on this machine: an embedded etcd, the control plane with an embedded store,
and agents of demo nodes (node-1, node-2 … of cluster demo, in zones a, b and c; node-1 is the primary). The agents support
the actions agent.replicante.io/test.success, test.fail and test.loop.

--fleet adds seven clusters on which the built-in playbooks run. Their datastores and machines are simulated in memory.
The servers of the cluster carts read files such as carts-1.conf in the directory of --data. Edit one to see a refused plan.

The first start stores example playbooks for these nodes. replictl playbook list shows them, and you may change them.

All connections use TLS, with certificates from a private authority, and callers need a token. The context replicore-dev
gives replictl the root certificate, the token and the cluster. It exists while this command runs. replictl uses it unless
you have chosen another context.`,
	}
	c := dev.Config{Version: version.Text()}
	var log config.Log
	flags := cmd.Flags()
	flags.IntVar(&c.Agents, "agents", 3, "number of nodes")
	flags.BoolVar(&c.Fleet, "fleet", false, "add simulated clusters")
	flags.StringVar(&c.Data, "data", "", "`directory` for all data; without it nothing is kept")
	flags.StringVar(&c.Listen, "listen", devListen, "`address` to serve on; port 0 chooses a free one")
	flags.StringVar(&c.Store, "store", "", "`URL` of a primary store to use instead of the embedded one, such as mongodb://…; it must be new or created by replicore dev")
	flags.StringVar(&c.Etcd, "etcd-listen", "", "`address` of the embedded etcd, where your own agents can register without certificates")
	flags.StringVar(&log.Level, "log-level", "warn", "trace, debug, info, warn or error")
	flags.StringVar(&log.Format, "log-format", "text", "text or json")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		c.Log = log.Logger("replicore", os.Stderr)
		path, err := contexts.Path()
		if err != nil {
			return err
		}
		others, err := contexts.Read(path)
		if err != nil {
			return err
		}
		own := contexts.Context{}
		c.Ready = func(access dev.Access) error {
			own = contexts.Context{Server: access.URL, CAFile: access.CAFile, Token: access.Token}
			if c.Agents > 0 {
				own.Cluster = dev.Cluster
			}
			if err := contexts.WriteDev(path, own); err != nil {
				return err
			}
			plane, err := access.Client()
			if err != nil {
				return err
			}
			page, err := plane.PageURL(cmd.Context())
			if cmd.Context().Err() != nil { // interrupted during startup
				return nil
			}
			if err != nil {
				return err
			}
			printReady(cmd.OutOrStdout(), c, access.URL, page, replictl(others))
			return nil
		}
		err = dev.Run(cmd.Context(), c)
		return errors.Join(err, contexts.DeleteDev(path, own))
	}
	return cmd
}

// replictl returns the command prefix for the printed examples. It adds --context if the user's settings would override the dev
// context.
func replictl(others contexts.File) string {
	_, chosen := others.Contexts[others.Current]
	for _, variable := range []string{"RCTL_CONTEXT", "RCTL_SERVER", "RCTL_CA_FILE", "RCTL_TOKEN", "RCTL_CLUSTER"} {
		chosen = chosen || os.Getenv(variable) != ""
	}
	if chosen {
		return "replictl --context " + contexts.Dev
	}
	return "replictl"
}

// printReady prints the installation's addresses, and the commands to try next.
func printReady(w io.Writer, c dev.Config, url, page, replictl string) {
	var b strings.Builder
	fmt.Fprintf(&b, "replicore dev is ready at %s\n", url)
	switch c.Agents {
	case 0:
		fmt.Fprintf(&b, "  no nodes\n")
	case 1:
		fmt.Fprintf(&b, "  node-1 in cluster %s\n", dev.Cluster)
	default:
		fmt.Fprintf(&b, "  node-1 … node-%d in cluster %s; node-1 is the primary\n", c.Agents, dev.Cluster)
	}
	if c.Fleet {
		fmt.Fprintf(&b, "  simulated clusters, for the built-in playbooks; %s cluster list shows them\n", replictl)
	}
	if c.Etcd != "" {
		fmt.Fprintf(&b, "  agents of your own can join with etcd: {endpoints: [http://%s]}\n", c.Etcd)
	}
	if c.Data == "" {
		fmt.Fprintf(&b, "  nothing is kept after it stops; use --data DIR to keep it\n")
	} else {
		fmt.Fprintf(&b, "  all data is kept in %s\n", c.Data)
	}
	fmt.Fprintf(&b, "\nIn a browser, which will warn that it does not know the certificate:\n  %s\n"+
		"The link logs in once, within 10 minutes; %s page prints another one.\n", page, replictl)
	fmt.Fprintf(&b, "\nIn another terminal:\n")
	if file := os.Getenv("RCTL_CONFIG"); file != "" {
		fmt.Fprintf(&b, "  export RCTL_CONFIG=%s\n", escape.Shell(file))
	}
	if c.Agents > 0 {
		fmt.Fprintf(&b, "  %[1]s playbook list                   # the examples are stored\n"+
			"  %[1]s plan rolling-restart            # what a run would do\n"+
			"  %[1]s run start rolling-restart --wait\n", replictl)
	} else {
		fmt.Fprintf(&b, "  %s cluster list\n", replictl)
	}
	fmt.Fprintf(&b, "\nCtrl-C stops it.\n")
	_, _ = io.WriteString(w, b.String())
}
