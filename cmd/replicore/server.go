package main

import (
	"context"
	"net"
	"os"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/internal/replica"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/systemd"
	"github.com/replicante-io/playbooks/internal/version"
)

func serverCommand(hangups <-chan os.Signal) *cobra.Command {
	cmd := &cobra.Command{
		Use: "server --config FILE", Short: "Run one replicore process", Args: cobra.NoArgs,
		Long: `Run one replicore process. Any number of replicore processes can share the same etcd and primary store. One replicore process
leads, and another takes over if the leader fails. A single replicore process with SQLite embeds etcd, unless etcd.endpoints is set.`,
	}
	file := cmd.Flags().String("config", "", "configuration `file` (replicore.yaml)")
	config.CoreFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		core, err := config.LoadCore(*file, cmd.Flags())
		if err != nil {
			return err
		}
		log := core.Log.Logger("replicore", os.Stderr)
		replica.RenewExpired(cmd.Context(), core, log)
		credentials, err := replica.NewCredentials(core, log)
		if err != nil {
			return err
		}
		go config.Reload(cmd.Context(), hangups, log, func() (config.Log, error) {
			core, err := config.LoadCore(*file, cmd.Flags())
			return core.Log, err
		}, credentials.Reload)
		return serve(cmd.Context(), core, credentials, log)
	}
	return cmd
}

// serve runs a replica until ctx ends, and notifies systemd. A replica that waits for etcd or the store counts as alive.
func serve(ctx context.Context, core config.Core, credentials replica.Credentials, log hclog.Logger) error {
	watching, stop := context.WithCancel(ctx)
	serving, watched := make(chan struct{}), make(chan struct{})
	var listening net.Addr
	go func() {
		defer close(watched)
		select {
		case <-serving:
			systemd.Notify(watching, systemd.Answers(listening, "/healthz", credentials.Peers))
		case <-watching.Done():
		}
	}()
	defer func() {
		stop()
		<-watched
	}()
	return replica.New(replica.Config{
		Core: core, Credentials: credentials, Version: version.Text(), Log: log,
		Listening: func(address net.Addr) { listening = address },
		Serving:   func(string) { close(serving) },
	}).Run(ctx)
}
