package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

type startFlags struct {
	params      []string
	where       string
	nodes       []string
	reason      string
	ifBusy      string
	revision    int64
	override    bool // freezes
	pastLimit   bool
	pastRules   []record.Rule
	at          string
	file        string // of a plan
	yes, wait   bool
	waitTimeout time.Duration
}

func (t *tool) runStart() *cobra.Command {
	var flags startFlags
	cmd := &cobra.Command{Use: "start PLAYBOOK [--cluster C]", Short: "Run a playbook on a cluster, or a campaign on many", Args: needs("PLAYBOOK"),
		Long: `Run a playbook on a cluster. With --wait, show the run until it ends; the exit code says how it ended.

With --at, the run starts once, at that time. This creates a schedule; replictl schedule delete revokes it. Write the time
as 03:00 (the next one), '2026-12-29 03:00', 2026-12-29T03:00:00+01:00, or relative to now, such as +2h or +6d. A time
without an offset is in your time zone.

PLAYBOOK may be a campaign. It is for all clusters, unless --cluster gives a pattern or --node names some. The cluster of
a context or of RCTL_CLUSTER does not narrow it.`,
		RunE: func(cmd *cobra.Command, args []string) error { return t.start(cmd.Context(), args[0], flags) }}
	f := cmd.Flags()
	f.StringP("cluster", "c", "", "the `cluster` to run on")
	f.StringArrayVarP(&flags.params, "param", "p", nil, "a param as `name=value`, lists and maps as YAML or JSON; repeatable")
	f.StringVar(&flags.where, "where", "", "run only on the nodes for which this `expression` is true, such as 'node.attributes.zone == \"a\"'")
	f.StringArrayVar(&flags.nodes, "node", nil, "run only on this `node`; repeatable")
	f.StringVar(&flags.reason, "reason", "", "the reason, recorded with the run")
	f.StringVar(&flags.ifBusy, "if-busy", "", "what to do while another run of the cluster is in the way: queue (default) or fail")
	f.BoolVar(&flags.override, "override-freeze", false, "start even if the cluster is frozen; --reason is required")
	overrideFlags(cmd, &flags.pastLimit, &flags.pastRules)
	f.Int64Var(&flags.revision, "revision", 0, "the revision of the playbook; 0 is the latest")
	f.StringVar(&flags.at, "at", "", "start it at this `time`, such as 03:00, '2026-12-29 03:00' or +2h")
	f.BoolVarP(&flags.yes, "yes", "y", false, "do not ask")
	f.BoolVarP(&flags.wait, "wait", "w", false, "wait until the run ends")
	f.DurationVar(&flags.waitTimeout, "wait-timeout", 0, "how long to wait, such as 10m; then the run continues (exit code 6)")
	return t.completing(cmd, playbookNames)
}

func (t *tool) start(ctx context.Context, name string, flags startFlags) error {
	switch {
	case flags.ifBusy != "" && flags.ifBusy != "queue" && flags.ifBusy != "fail":
		return usagef("%q is not a valid --if-busy: use queue or fail", flags.ifBusy)
	case flags.override && flags.reason == "":
		return usagef("--override-freeze requires --reason: why this run cannot wait")
	case flags.waitTimeout < 0 || flags.revision < 0:
		return usagef("--wait-timeout and --revision cannot be negative")
	}
	if err := checkOverride(flags.pastLimit, flags.pastRules, flags.reason); err != nil {
		return err
	}
	at, err := readAt(flags, time.Now())
	if err != nil {
		return err
	}
	cluster, err := t.clusterFor(ctx, name)
	if err != nil {
		return err
	}
	c, err := t.client()
	if err != nil {
		return err
	}
	// The revision that is confirmed is the one that is started.
	found, err := c.WarnedPlaybook(ctx, name, flags.revision)
	if err != nil {
		return err
	}
	applied := found.Playbook
	params, err := readParams(flags.params)
	if err != nil {
		return err
	}
	t.warn(found.Warnings)
	start := record.RunRequest{Playbook: name, Revision: applied.Revision, Cluster: cluster, Params: params,
		Where: flags.where, Nodes: flags.nodes,
		Reason: flags.reason, IfBusy: flags.ifBusy, OverrideFreeze: flags.override, OverrideLimit: flags.pastLimit, Override: flags.pastRules}
	switch {
	case !t.asks || flags.yes:
	case record.IsCampaign(applied.Spec):
		err = t.confirmCampaign(ctx, c, start, at)
	default:
		t.warnOfPlan(ctx, c, start)
		err = t.confirm(ctx, c, applied, cluster, flags, at)
	}
	if err != nil {
		return err
	}
	if !at.IsZero() {
		return t.startLater(ctx, c, start, at)
	}
	send, waits := c.Start, flags.wait || flags.waitTimeout > 0
	if t.format == "table" && !waits {
		send = c.StartPlaced
	}
	run, err := send(ctx, start)
	if err != nil {
		return err
	}
	t.warn(run.Warnings)
	if !waits {
		width := maxSuggestion
		if t.draws {
			width, _ = t.size()
		}
		return t.one(run, func(w io.Writer) { writeStarted(w, &run, width) })
	}
	return t.wait(ctx, c, run.ID, flags.waitTimeout, true)
}

// writeStarted writes a run that was started, and what it waits for. Its hints take at most width columns.
func writeStarted(w io.Writer, run *record.Run, width int) {
	_, _ = fmt.Fprintf(w, "run %s of %s revision %d on %s: %s\n", run.ID, run.Playbook.Name, run.Playbook.Revision, placeText(run.Cluster), run.State)
	if run.Error != nil { // it ended at once
		_, _ = fmt.Fprintln(w, "  "+run.Error.Message)
	}
	if !hasBegun(run) && run.Waiting != nil {
		_, _ = fmt.Fprintln(w, "  "+waitingLine(run))
	}
	var hints []suggestion
	if waitsForApproval(run) {
		hints = afterRun(view{run: *run})
	}
	for _, s := range append(hints, suggestion{"watch it", "run watch " + run.ID}) {
		_, _ = fmt.Fprintln(w, strings.Join(s.lines(width), "\n"))
	}
}

func hasBegun(run *record.Run) bool {
	return run.State != record.RunPending && run.State != record.RunPendingApprove
}

// warnOfPlan shows the warnings of a plan before a person confirms its start. If there is no plan, the start itself says why, or warns.
func (t *tool) warnOfPlan(ctx context.Context, c *client.Client, start record.RunRequest) {
	if plan, err := c.Plan(ctx, start); err == nil {
		t.warn(plan.Warnings)
	}
}

// confirm shows what would start, where, and what is in the way, and asks.
func (t *tool) confirm(ctx context.Context, c *client.Client, applied record.Playbook, cluster string, flags startFlags, at time.Time) error {
	nodes, err := c.Nodes(ctx, cluster)
	if err != nil {
		return noNodes(err)
	}
	open, err := c.Runs(ctx, client.RunFilter{Cluster: cluster, States: openStates()})
	if err != nil {
		return err
	}
	names, disabled, unreachable, noted := []string{}, []string{}, []string{}, []string{}
	for _, node := range nodes {
		if node.Disabled {
			disabled = append(disabled, nodeAndReason(node))
			continue
		}
		names = append(names, node.NodeID)
		if !node.Present || node.Status == record.StatusUnreachable {
			unreachable = append(unreachable, nodeAndReason(node))
		} else if node.StatusReason != "" {
			noted = append(noted, nodeAndReason(node))
		}
	}
	t.note("server:    %s", list(t.servers))
	t.note("playbook:  %s revision %d %s", applied.Name, applied.Revision, applied.Version)
	if len(flags.params) > 0 {
		t.note("params:    %s", strings.Join(flags.params, " "))
	}
	t.note("cluster:   %s", cluster)
	t.note("nodes:     %d: %s", len(names), list(names))
	if len(disabled) > 0 {
		t.note("left out:  %s", list(disabled))
	}
	if flags.where != "" {
		t.note("where:     %s", flags.where)
	}
	if len(flags.nodes) > 0 {
		t.note("only:      %s", list(flags.nodes))
	}
	if len(unreachable) > 0 {
		t.note("           %d of them unreachable: %s", len(unreachable), list(unreachable))
	}
	if len(noted) > 0 {
		t.note("           %d of them with a warning: %s", len(noted), list(noted))
	}
	if flags.override {
		t.note("freezes:   are overridden")
	}
	if flags.pastLimit {
		t.note("limit:     it goes on however many nodes are down")
	}
	if len(flags.pastRules) > 0 {
		t.note("overrides: %s", list(record.RuleNames(flags.pastRules)))
	}
	if !at.IsZero() { // what runs now says nothing
		t.note("starts:    %s", atText(at, time.Now()))
		return t.ask(ctx, "Start it then? [y/N] ", "not scheduled")
	}
	for _, run := range open {
		t.note("other run: %s of %s is %s", run.ID, run.Playbook.Name, run.State)
	}
	if len(open) > 0 && flags.ifBusy == "fail" {
		t.note("           with --if-busy fail the start is refused if one of them is in the way")
	} else if len(open) > 0 {
		t.note("           the new run waits in the queue while one of them is in the way")
	}
	return t.ask(ctx, "Start it? [y/N] ", "not started")
}

// nodeAndReason is a node with the reason for its status.
func nodeAndReason(node record.Node) string {
	if node.StatusReason == "" {
		return node.NodeID
	}
	return node.NodeID + " (" + cut(node.StatusReason, 160) + ")"
}

// ask asks a person. The error says otherwise where the answer is not yes.
func (t *tool) ask(ctx context.Context, question, otherwise string) error {
	_, _ = fmt.Fprint(t.err, question)
	lines := make(chan string, 1)
	go func() { // nobody can wait for it: a read of a terminal cannot be interrupted and ends with the process
		line, _ := bufio.NewReader(t.in).ReadString('\n')
		lines <- line
	}()
	select {
	case line := <-lines:
		if answer := strings.ToLower(strings.TrimSpace(line)); answer == "y" || answer == "yes" {
			return nil
		}
		return &exit{code: exitError, err: errors.New(otherwise)}
	case <-ctx.Done():
		t.note("")
		return ctx.Err()
	}
}

// readParams reads name=value. The values are sent as they are written: the server reads them by the types that the playbook
// declares.
func readParams(given []string) (map[string]any, error) {
	params := map[string]any{}
	for _, text := range given {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return nil, usagef("%q is not a valid param: write it as name=value", text)
		}
		if _, twice := params[name]; twice {
			return nil, usagef("param %s is given twice", name)
		}
		params[name] = value
	}
	return params, nil
}
