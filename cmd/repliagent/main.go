// Command repliagent is the agent of one node: it runs the actions that the control plane sends, and reports the state of
// the node.
package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"os"
	"os/signal"
	"syscall"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/cmd/internal/flags"
	"github.com/replicante-io/playbooks/cmd/internal/node"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/agent/entries"
	"github.com/replicante-io/playbooks/internal/agent/tunnel"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/etcd"
	"github.com/replicante-io/playbooks/internal/systemd"
	"github.com/replicante-io/playbooks/internal/transport"
	"github.com/replicante-io/playbooks/internal/version"
	"github.com/replicante-io/playbooks/record"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal kills the program
	root := command(config.Hangups())
	root.SetOut(escape.Writer(os.Stdout)) // the output quotes untrusted text from datastores, readings and replicas
	root.SetErr(escape.Writer(os.Stderr))
	if err := root.ExecuteContext(ctx); err != nil {
		status := &exitError{1, err}
		errors.As(err, &status)
		if status.err != nil {
			fmt.Fprintln(root.ErrOrStderr(), "repliagent:", err)
		}
		os.Exit(status.code)
	}
}

func command(hangups <-chan os.Signal) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "repliagent --config FILE",
		Short: "The agent of one node",
		Long: `repliagent runs the actions that the control plane sends to this node, and reports the state of the node.

It runs only the commands in its config file and in the adjacent folder actions.d. Every configuration key with a single
value is also a flag and an environment variable: node.id is --node-id and REPLIAGENT_NODE_ID. A flag overrides the
environment, and the environment overrides the file. Only the file can set datastore, actions, actions_dir, secrets,
probe, health and node.attributes.

SIGTERM stops the agent and its running action. SIGHUP reloads the actions, the secrets, the probe, health, the log
level and the TLS files, and does not affect a running action.

Exit: 0 stopped by a signal, 1 error.`,
		Version: version.Text(), Args: cobra.NoArgs, SilenceErrors: true, SilenceUsage: true,
	}
	cmd.SetVersionTemplate("repliagent {{.Version}}\n")
	file := cmd.Flags().String("config", "", "configuration `file` (repliagent.yaml)")
	config.AgentFlags(cmd.Flags())
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return run(cmd.Context(), *file, func() (config.Agent, error) { return config.LoadAgent(*file, cmd.Flags()) }, hangups)
	}
	cmd.AddCommand(inspectCommand(), joinCommand(), pairCommand(), checkCommand(), handOverCommand(), holdCommand(), releaseCommand(), enrollCommand())
	flags.AcceptSpaces(cmd)
	flags.ShortHelp(cmd)
	return cmd
}

// credentials are the agent's TLS credentials. A field is nil if no files are configured for it.
type credentials struct{ peers, etcd *transport.Credentials }

func credentialsOf(c config.Agent, log hclog.Logger) (read credentials, err error) {
	read.peers, err = c.TLS.Credentials(func(peer transport.Peer) error {
		if peer.Cluster != c.Node.Cluster || peer.Node != c.Node.ID {
			return fmt.Errorf("the certificate is for %s, but this agent is configured as node %s of cluster %s", peer, c.Node.ID, c.Node.Cluster)
		}
		return nil
	}, log)
	if errors.Is(err, fs.ErrNotExist) && len(c.Replicas) > 0 {
		return read, fmt.Errorf("tls: %w; to get this node's certificate, run replictl node invite -c %s --node %s, then run the command that it prints (or: repliagent enroll --config FILE --token -)",
			err, c.Node.Cluster, c.Node.ID)
	}
	if err != nil {
		return read, fmt.Errorf("tls: %w", err)
	}
	if read.etcd, err = c.Etcd.TLS.Credentials(log); err != nil {
		return read, fmt.Errorf("etcd.tls: %w", err)
	}
	return read, nil
}

// run serves the agent and keeps its node registered until ctx ends. It reloads the configuration on each SIGHUP.
func run(ctx context.Context, file string, load func() (config.Agent, error), hangups <-chan os.Signal) error {
	c, err := load()
	if err != nil {
		return err
	}
	log := c.Log.Logger("repliagent", os.Stderr)
	own, err := credentialsOf(c, log)
	if err != nil {
		return err
	}
	prepareProcess(c, log)
	if err := entries.System.Refresh(entries.Of(file, &c)); err != nil {
		log.Warn("the node's neighbours know an older version of its file; run repliagent pair", "error", err)
	}
	reaper, err := agent.NewReaper()
	if err != nil {
		return err
	}
	configured, store, err := agentConfig(c, reaper, log)
	if err != nil {
		return err
	}
	defer store.Close()
	// The Ansible role reads this status before it restarts the agent.
	configured.OnStart = func(action wire.Action) { systemd.SetStatus("running action " + action.Kind) }
	configured.OnEnd = func() { systemd.SetStatus("idle") }
	configured.OnEnd()
	var listener net.Listener // nil if the agent has no port
	address, url := c.API.Listen, wire.NoPort
	if address != config.ListenNone {
		if listener, err = net.Listen("tcp", address); err != nil {
			return fmt.Errorf("listen on api.listen: %w", err)
		}
		address, url = listener.Addr().String(), advertised(c, listener)
	}
	nodeConfig := node.Config{
		Agent: configured, URL: url, CheckURL: listener != nil, TLS: own.peers, Version: version.Text(),
		Prefix: c.Etcd.Prefix, Replicas: c.Replicas, Discovered: tunnel.LoadDiscovered(c.DataDir, c.Replicas), TTL: c.Etcd.LeaseTTL, Log: log,
	}
	if len(c.Etcd.Endpoints) > 0 {
		password, err := c.Etcd.Password()
		if err != nil {
			return err
		}
		nodeConfig.Etcd, err = etcd.Dial(etcd.DialConfig{Endpoints: c.Etcd.Endpoints, Username: c.Etcd.Username, Password: password, TLS: own.etcd.ByName})
		if err != nil {
			return err
		}
		defer func() { _ = nodeConfig.Etcd.Close() }()
	}
	n := node.New(nodeConfig)
	store.Attach(n.Agent())
	log.Info("agent starts", "node", c.Node.ID, "cluster", c.Node.Cluster, "listen", address, "version", version.Text())
	work, ctx := errgroup.WithContext(ctx)
	// The watchdog polls the queue endpoint, which is served from memory. A slow disk or command therefore does not trigger it.
	const watched = wire.Base + "/actions/queue"
	alive := systemd.Handles(n.Handler(), watched)
	if listener != nil {
		alive = systemd.Answers(listener.Addr(), watched, own.peers)
		work.Go(func() error { return node.Serve(ctx, listener, n.Handler(), 1, c.API.Names(), own.peers, log) })
	}
	work.Go(func() error { return n.Run(ctx) })
	work.Go(func() error { return reaper.Run(ctx) })
	work.Go(func() error { store.CountUpdates(ctx); return nil })
	work.Go(func() error { store.KeepFresh(ctx); return nil })
	work.Go(func() error {
		select {
		case <-n.Agent().Ready():
			store.FinishHandOvers(ctx)
		case <-ctx.Done():
		}
		return nil
	})
	r := &reloader{load: load, started: c, node: n, store: store, reaper: reaper, log: log}
	// Nothing waits for this goroutine, so a hung disk cannot delay the shutdown.
	go config.Reload(ctx, hangups, log, r.reload, func() { own.peers.Reload(); own.etcd.Reload() })
	for _, one := range []*transport.Credentials{own.peers, own.etcd} {
		work.Go(func() error {
			one.Watch(ctx)
			return nil
		})
	}
	if len(c.Replicas) > 0 && c.TLS.Used() {
		work.Go(func() error {
			renewal(c, own.peers, log).Run(ctx)
			return nil
		})
	}
	work.Go(func() error {
		select {
		case <-n.Agent().Ready():
			systemd.Notify(ctx, alive)
		case <-ctx.Done():
		}
		return nil
	})
	return work.Wait()
}

// advertised returns the agent's URL. If api.listen uses port 0, the URL contains the port that the system chose.
func advertised(c config.Agent, listener net.Listener) string {
	if c.API.Advertise == c.TLS.Scheme()+c.API.Listen {
		return c.TLS.Scheme() + listener.Addr().String()
	}
	return c.API.Advertise
}

// agentConfig converts the config file to an agent.Config. If a datastore is configured, it also returns the datastore, which the
// caller must close.
func agentConfig(c config.Agent, reaper *agent.Reaper, log hclog.Logger) (agent.Config, *datastore.Datastore, error) {
	setup := setupOf(c, reaper)
	a := agent.Config{
		NodeID: c.Node.ID, ClusterID: c.Node.Cluster, Attributes: c.Node.Attributes, DataDir: c.DataDir,
		Actions: setup.Actions, Secrets: setup.Secrets, Reaper: reaper, Log: log.Named("agent"),
		Output: agent.OutputConfig{Disabled: c.Output.MaxBytes() == 0, MaxSize: c.Output.MaxBytes(), TTL: c.Output.TTL},
	}
	var secrets readers
	defer secrets.hide()
	a.Passwords = secrets.all(c.Health.Passwords())
	var d *datastore.Datastore
	key := record.NodeKey{Cluster: c.Node.Cluster, Node: c.Node.ID}
	a.Neighbours = func() (named []record.Neighbour) {
		all, _ := entries.System.Beside(key) // the datastore reports the error
		for _, e := range all {
			named = append(named, record.Neighbour{Cluster: e.Cluster, Node: e.Node, Actions: d.Affects(e)})
		}
		return named
	}
	if c.Datastore != nil {
		var err error
		d, err = datastore.New(datastore.Config{File: *c.Datastore, Secret: secrets.of, Probe: setup.Probe, AskUnit: c.ReadingsReport(),
			RestartCommand: c.Actions[c.Datastore.Replace.Restart].Command, DataDir: c.DataDir, Reaper: reaper, Log: log.Named("datastore"),
			Entries: entries.System, Node: key})
		if err != nil {
			return a, nil, err
		}
		a.Builtins, a.Predict, a.PredictAfter, a.Settings = d.Builtins(), d.Predict, d.PredictAfter, d.Settings
		a.AcceptMissedWrites, a.AnswerMember = d.AcceptMissedWrites, d.AnswerMember
		a.CheckSeries, a.CheckStop = d.CheckSeries, d.CheckStop
		maps.Copy(a.Passwords, secrets.all(c.Datastore.Passwords()))
	}
	setup = withReadings(withDatastore(setup, c.Datastore, d), c, reaper)
	a.Probe, a.ProbeInterval, a.ProbeTimeout = setup.Probe, setup.ProbeInterval, setup.ProbeTimeout
	return a, d, nil
}
