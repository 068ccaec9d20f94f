package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/internal/flags"
	"github.com/replicante-io/playbooks/cmd/internal/holder"
	"github.com/replicante-io/playbooks/cmd/repliagent/internal/held"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/internal/config"
	"github.com/replicante-io/playbooks/record"
)

// The exit codes of hold and release follow sysexits.h, timeout(1) and the shell, so they rarely clash with a held command's codes.
const (
	exitNoServer    = 69
	exitServerDown  = 70
	exitBusy        = 75
	exitTimeout     = 124
	exitRefused     = 125
	exitNoCommand   = 127
	exitInterrupted = 130
)

// exitError makes the program exit with a specific code. If err is nil, nothing is printed.
type exitError struct {
	code int
	err  error
}

func (e *exitError) Error() string { return cmp.Or(e.err, errors.New("")).Error() }

// withExitCode wraps err with the matching exit code. It returns nil if err is nil.
func withExitCode(err error) error {
	switch {
	case err == nil || errors.As(err, new(*exitError)):
		return err
	case errors.Is(err, holder.ErrBusy):
		return &exitError{exitBusy, err}
	case errors.Is(err, holder.ErrTimeout):
		return &exitError{exitTimeout, err}
	case errors.Is(err, client.ErrNoServer):
		return &exitError{exitNoServer, err}
	case errors.Is(err, context.Canceled):
		return &exitError{exitInterrupted, errors.New("interrupted")}
	}
	return &exitError{exitRefused, err}
}

// holdFlags are the flags of both hold and release.
type holdFlags struct {
	file, holder, reason string
	timeout              time.Duration
	noWait               bool
	config               config.Agent // set by connect
}

func (f *holdFlags) add(cmd *cobra.Command, waitsFor string) {
	cmd.Flags().StringVar(&f.file, "config", cmp.Or(os.Getenv(held.EnvConfig), "/etc/replicante/repliagent.yaml"), "the agent's configuration `file`")
	cmd.Flags().StringVar(&f.holder, "holder", "", "the holder's `name` (default: the user's; with a command, that process)")
	cmd.Flags().StringVar(&f.reason, "reason", "", "the reason, shown to waiting holders and in the audit log")
	cmd.Flags().DurationVar(&f.timeout, "timeout", time.Hour, "the `duration` to wait for "+waitsFor+"; 0 means no limit")
	cmd.Flags().BoolVar(&f.noWait, "no-wait", false, "do not wait for "+waitsFor)
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error { return withExitCode(err) })
}

// connect returns a Holder for this node. The Holder authenticates with the node's certificate.
func (f *holdFlags) connect(cmd *cobra.Command, defaultName string) (*holder.Holder, error) {
	if f.timeout < 0 {
		return nil, errors.New("--timeout cannot be negative")
	}
	c, err := config.LoadAgent(f.file, cmd.Flags())
	if err != nil {
		return nil, err
	}
	f.config = c
	if len(c.Replicas) == 0 {
		return nil, fmt.Errorf("%s lacks the setting \"replicas\"; set REPLIAGENT_REPLICAS to the URLs of the control plane", f.file)
	}
	own, err := credentialsOf(c, hclog.NewNullLogger())
	if errors.Is(err, os.ErrPermission) {
		err = fmt.Errorf("%w; a hold needs the node's key, so run this with sudo", err)
	}
	if err != nil {
		return nil, err
	}
	replicas, err := clientOfReplicas(knownReplicas(c), own.peers, nil)
	say := func(format string, args ...any) {
		fmt.Fprintf(cmd.ErrOrStderr(), "repliagent: "+format+"\n", args...)
	}
	return &holder.Holder{Client: replicas, Cluster: c.Node.Cluster, Node: c.Node.ID, Name: cmp.Or(f.holder, defaultName),
		Say: say, OnTerminal: term.IsTerminal(int(os.Stderr.Fd()))}, err
}

// withDatastore calls do() with the node's datastore, if it has one.
func (f *holdFlags) withDatastore(do func(*datastore.Datastore) error) error {
	if f.config.Datastore == nil {
		return nil
	}
	store, err := datastoreBesideAgent(f.config)
	if err != nil {
		return err
	}
	defer store.Close()
	return do(store)
}

// checkReboot runs the local checks that can refuse a reboot. The control plane checks the other nodes of this machine.
func (f *holdFlags) checkReboot(ctx context.Context) error {
	return f.withDatastore(func(store *datastore.Datastore) error {
		if err := store.CheckReboot(ctx); err != nil {
			return fmt.Errorf("--reboot is refused on node %s: %w", f.config.Node.ID, err)
		}
		return nil
	})
}

// checkServer returns an error with exitServerDown if the command, which began at the given time, has left the server down.
func (f *holdFlags) checkServer(ctx context.Context, began time.Time) error {
	if f.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.timeout)
		defer cancel()
	}
	if err := f.withDatastore(func(store *datastore.Datastore) error { return store.AwaitServer(ctx, began) }); err != nil {
		return &exitError{exitServerDown, fmt.Errorf("the command has succeeded, but the server of node %s is down: %w", f.config.Node.ID, err)}
	}
	return nil
}

// noteHold lets the agent report a hold that was not granted, unless a person has seen that, or has asked not to wait. The argument
// failed is nil for a granted hold, which ends that report.
func (f *holdFlags) noteHold(h *holder.Holder, name string, failed error) {
	var refused *record.RefusedHold
	if failed != nil {
		if h.OnTerminal || errors.Is(failed, holder.ErrBusy) || errors.Is(failed, context.Canceled) {
			return
		}
		refused = &record.RefusedHold{TS: record.Now(), Holder: name, Why: failed.Error()}
		if errors.Is(failed, holder.ErrTimeout) && h.WaitedFor != "" {
			refused.Why = fmt.Sprint(holder.ErrTimeout, ": ", h.WaitedFor)
		}
	}
	if err := agent.NoteHold(f.config.DataDir, refused); err != nil {
		h.Say("warning: the agent cannot be told how the request has ended: %s", err)
	}
}

// userName returns the name of the calling user. Under sudo, this is the user who ran sudo.
func userName() string {
	name := os.Getenv("SUDO_USER")
	if current, err := user.Current(); name == "" && err == nil {
		name = current.Username
	}
	return cmp.Or(name, "user "+strconv.Itoa(os.Getuid()))
}

func holdCommand() *cobra.Command {
	var f holdFlags
	var lasts time.Duration
	var reboot, wholeMachine bool
	var override []string
	cmd := &cobra.Command{Use: "hold [flags] [-- COMMAND [ARG...]]", Short: "Wait until this node can be taken out of service, then run a command",
		Long: `Wait until the cluster can spare this node, and hand over its role if it is a primary. Then run the command, and release
the node.

Without a command, the node stays held until repliagent release. If hold is called from an action or from another hold
on this node, it runs the command immediately.

The hold is refused if the server would not start again. If your command repairs that, give --override bad_start and a
--reason. A restart that would lose data is refused even then.

Exit: the command's own code, or 70 if it has succeeded but left the server down.
If it was not run: 69 no control plane, 75 --no-wait, 124 --timeout, 125 refused, 127 no such command.`,
		Example: `  repliagent hold -- apt-get -y dist-upgrade
  repliagent hold --reboot -- systemctl reboot`}
	f.add(cmd, "the hold to be granted")
	cmd.Flags().DurationVar(&lasts, "for", record.DefaultHoldFor, "the `duration` after which the hold is reported as overdue; the node stays held")
	cmd.Flags().BoolVar(&reboot, "reboot", false, "keep the hold until the machine has rebooted; implies --machine")
	cmd.Flags().BoolVar(&wholeMachine, "machine", false, "hold the other nodes of this machine too")
	cmd.Flags().StringSliceVar(&override, "override", nil, "ignore this `rule` (only bad_start), unless data would be lost; requires --reason")
	cmd.Flags().SetInterspersed(false)
	flags.AcceptDays(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ask := record.HoldRequest{Reason: f.reason, For: lasts.String(), Reboot: reboot, Machine: wholeMachine, ByNode: true}
		for _, rule := range override {
			if rule != string(record.RuleBadStart) {
				return withExitCode(fmt.Errorf("a node may override only bad_start, not %q; a person can use replictl node hold", rule))
			}
			ask.Override = []record.Rule{record.RuleBadStart}
		}
		if ask.Override != nil && f.reason == "" {
			return withExitCode(errors.New("--override requires --reason"))
		}
		ask.Unnamed = f.holder == "" && len(args) == 0 // the name of a command is unique
		name := userName()
		process := ""
		if len(args) > 0 {
			if _, err := exec.LookPath(args[0]); err != nil {
				return &exitError{exitNoCommand, err}
			}
			name = filepath.Base(args[0]) + " of " + name
			process = fmt.Sprintf(" under repliagent[%d]@%s", os.Getpid(), time.Now().UTC().Format("150405"))
		}
		environment := os.Environ() // copied now, because reading the datastore's secrets changes the environment
		h, err := f.connect(cmd, name+process)
		if err != nil {
			return withExitCode(err)
		}
		if reboot && !held.InAction() {
			err = f.checkReboot(cmd.Context())
		}
		var ended held.Result
		if err == nil {
			ended, err = held.Run(cmd.Context(), h, held.Request{Hold: ask, Command: args, Env: environment, Config: f.file, Timeout: f.timeout, NoWait: f.noWait,
				Granted: func() { f.noteHold(h, name, nil) }})
		}
		switch {
		case err != nil:
			f.noteHold(h, cmp.Or(f.holder, name), err)
			return withExitCode(err)
		case ended.Code != 0:
			return &exitError{code: ended.Code}
		case ended.Freed:
			return f.checkServer(cmd.Context(), ended.Began)
		}
		return nil
	}
	return cmd
}

func releaseCommand() *cobra.Command {
	var f holdFlags
	var force bool
	cmd := &cobra.Command{Use: "release", Short: "Release this node, and wait until it is healthy",
		Long: `Release the hold on this node, and wait until the node is healthy again. The command also succeeds if the node is not held.

Exit: 0 done, 69 no control plane, 124 --timeout, 125 refused.`,
		Args: func(cmd *cobra.Command, args []string) error { return withExitCode(cobra.NoArgs(cmd, args)) }}
	f.add(cmd, "the node to become healthy")
	cmd.Flags().BoolVar(&force, "force", false, "release somebody else's hold even if it is not overdue; requires --reason")
	flags.AcceptDays(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if force && f.reason == "" {
			return withExitCode(errors.New("--force requires --reason; give the reason why the holder cannot release the node"))
		}
		h, err := f.connect(cmd, userName())
		if err == nil {
			_, err = h.End(cmd.Context(), record.ReleaseRequest{Own: f.holder != "" && !force, Force: force, Reason: f.reason}, f.timeout, f.noWait)
		}
		return withExitCode(err)
	}
	return cmd
}
