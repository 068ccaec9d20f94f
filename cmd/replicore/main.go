// Command replicore is the control plane: it runs playbooks over the nodes of clusters.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/cmd/internal/flags"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/version"
)

// Exit codes.
const (
	exitError = 1
	exitUsage = 2
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal kills the program
	root, entered := command(config.Hangups())
	root.SetOut(escape.Writer(os.Stdout)) // the output quotes untrusted text from certificates, etcd and the store
	root.SetErr(escape.Writer(os.Stderr))
	if err := root.ExecuteContext(ctx); err != nil {
		fmt.Fprintln(root.ErrOrStderr(), "replicore:", err)
		if !*entered {
			fmt.Fprintln(os.Stderr, "See replicore --help.")
			os.Exit(exitUsage)
		}
		os.Exit(exitError)
	}
}

// command returns the root command. *entered becomes true once the arguments and flags are validated and a subcommand starts.
func command(hangups <-chan os.Signal) (root *cobra.Command, entered *bool) {
	entered = new(bool)
	root = &cobra.Command{
		Use:   "replicore",
		Short: "The control plane: it runs playbooks over the nodes of clusters",
		Long: `replicore is the control plane: it runs playbooks over the nodes of clusters.

Every configuration key with a single value is also a flag and an environment variable: store.url is --store-url and
REPLICORE_STORE_URL. A flag overrides the environment, and the environment overrides the file.

Exit: 0 done, 1 error, 2 usage.`,
		Version: version.Text(), Args: cobra.NoArgs, SilenceErrors: true, SilenceUsage: true,
		RunE:             func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		PersistentPreRun: func(*cobra.Command, []string) { *entered = true },
	}
	root.SetVersionTemplate("replicore {{.Version}}\n")
	root.AddCommand(initCommand(), prepareCommand(), applyCommand(), awaitOthersCommand(), serverCommand(hangups), devCommand(), storeCommand(), caCommand(), authCommand(), etcdCommand())
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		var unknown *pflag.NotExistError
		if server, _, _ := root.Find([]string{"server"}); cmd == root && errors.As(err, &unknown) && server.Flag(unknown.GetSpecifiedName()) != nil {
			return fmt.Errorf("%w; did you mean replicore server --%s?", err, unknown.GetSpecifiedName())
		}
		return err
	})
	flags.AcceptDays(root)
	flags.ShortHelp(root)
	flags.AcceptSpaces(root)
	return root, entered
}
