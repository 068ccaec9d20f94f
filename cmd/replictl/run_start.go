package main

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/watch"
	"github.com/replicante-io/playbooks/record"
)

type startFlags struct {
	params         []string
	where          string
	nodes          []string
	reason         string
	ifBusy         string
	revision       int64
	overrideFreeze bool
	overrideLimit  bool
	overrideRules  []record.Rule
	at             string
	file           string // used only by "replictl plan"
	yes, wait      bool
	waitTimeout    time.Duration
}

func (t *tool) runStart() *cobra.Command {
	var flags startFlags
	cmd := &cobra.Command{Use: "start PLAYBOOK [--cluster C]", Short: "Run a playbook on a cluster, or a campaign on many", Args: usage.Needs("PLAYBOOK"),
		Long: `Run a playbook on a cluster. With --wait, show the run until it ends; the exit code says how it ended.

With --at, replictl creates a schedule that starts the run once, at that time. To cancel it, use replictl schedule delete.
Write the time as 03:00 (today or tomorrow), '2026-12-29 03:00', 2026-12-29T03:00:00+01:00, or relative to now, such as
+2h or +6d. A time without an offset is in your time zone.

PLAYBOOK may be a campaign, which covers all clusters by default. To narrow it, pass a pattern to --cluster, or cluster
names to --node. A campaign ignores RCTL_CLUSTER and the cluster of the context.`,
		RunE: func(cmd *cobra.Command, args []string) error { return t.start(cmd.Context(), args[0], flags) }}
	f := cmd.Flags()
	f.StringP("cluster", "c", "", "the `cluster` to run on")
	f.StringArrayVarP(&flags.params, "param", "p", nil, "a param as `name=value` (write lists and maps as YAML or JSON); repeatable")
	f.StringVar(&flags.where, "where", "", "run only on the nodes for which this `expression` is true, such as 'node.attributes.zone == \"a\"'")
	f.StringArrayVar(&flags.nodes, "node", nil, "run only on this `node`; repeatable")
	f.StringVar(&flags.reason, "reason", "", "the reason, recorded with the run")
	f.StringVar(&flags.ifBusy, "if-busy", "", "what to do if the cluster is busy with another run: queue (default) or fail")
	f.BoolVar(&flags.overrideFreeze, "override-freeze", false, "start even if the cluster is frozen; --reason is required")
	overrideFlags(cmd, &flags.overrideLimit, &flags.overrideRules)
	f.Int64Var(&flags.revision, "revision", 0, "the revision of the playbook; 0 is the latest")
	f.StringVar(&flags.at, "at", "", "start the run at this `time`, such as 03:00, '2026-12-29 03:00' or +2h")
	yesFlag(cmd, &flags.yes)
	f.BoolVarP(&flags.wait, "wait", "w", false, "wait until the run ends")
	f.DurationVar(&flags.waitTimeout, "wait-timeout", 0, "stop waiting and exit with code 6 after this long, such as 10m; the run continues")
	return t.complete.Args(cmd, lookup.Playbooks)
}

func (t *tool) start(ctx context.Context, name string, flags startFlags) error {
	switch {
	case flags.ifBusy != "" && flags.ifBusy != "queue" && flags.ifBusy != "fail":
		return exit.Usagef("%q is not a valid --if-busy\n  Use queue or fail.", flags.ifBusy)
	case flags.overrideFreeze && flags.reason == "":
		return exit.Usagef("--override-freeze requires --reason\n  Give the reason why this run cannot wait.")
	case flags.waitTimeout < 0 || flags.revision < 0:
		return exit.Usagef("--wait-timeout and --revision cannot be negative")
	}
	if err := checkOverride(flags.overrideLimit, flags.overrideRules, flags.reason); err != nil {
		return err
	}
	at, err := readAt(flags, time.Now())
	if err != nil {
		return err
	}
	cluster, err := t.find.ClusterFor(ctx, name)
	if err != nil {
		return err
	}
	c, err := t.conn.Client()
	if err != nil {
		return err
	}
	// Pin the revision, so that the run uses the same revision that the user confirms.
	found, err := c.WarnedPlaybook(ctx, name, flags.revision)
	if err != nil {
		return lookup.AsStart(ctx, c, record.RunRequest{Playbook: name, Cluster: cluster}, err)
	}
	applied := found.Playbook
	params, err := readParams(name, flags.params)
	if err != nil {
		return err
	}
	start := record.RunRequest{Playbook: name, Revision: applied.Revision, Cluster: cluster, Params: params,
		Where: flags.where, Nodes: flags.nodes,
		Reason: flags.reason, IfBusy: flags.ifBusy, OverrideFreeze: flags.overrideFreeze, OverrideLimit: flags.overrideLimit, Override: flags.overrideRules}
	typed := start // suggestions repeat the request as it was typed
	typed.Revision = flags.revision
	asks := t.Asks && !flags.yes
	var plan *record.Plan
	if asks || t.ForPeople() {
		plan, err = planOfStart(ctx, c, start)
		if errors.Is(err, client.ErrNoServer) || asks && isRefusal(err) {
			return t.refusal(ctx, c, typed, err)
		}
	}
	if asks {
		if plan != nil {
			t.NotePlan(plan)
		} else {
			t.NoteWrapped("warning: there is no plan for this run: " + err.Error())
			t.NoteLines(render.Problems(conditionOf(ctx, c, cluster)))
		}
		if refused := refusalOf(plan, typed); refused != nil && at.IsZero() {
			return refused
		}
		t.Warn(found.Warnings)
		if err := t.confirm(ctx, &render.Start{RunRequest: start, Servers: t.settings.Servers, TypedParams: flags.params, At: at}); err != nil {
			return err
		}
	}
	if !at.IsZero() {
		if !asks && plan != nil {
			t.NotePlan(plan)
		}
		t.Warn(found.Warnings)
		return t.startLater(ctx, c, start, at)
	}
	send, waits := c.Start, flags.wait || flags.waitTimeout > 0
	if t.ForPeople() && !waits {
		send = c.StartPlaced
	}
	// Without a question, the start itself decides. Its plan is shown afterwards, unless the cluster has changed in between.
	run, err := send(ctx, start)
	switch refused := refusalOf(plan, typed); {
	case refused != nil && plan.Refused() && slices.Equal(refusingRules(err), []record.Rule{record.RuleBadStart}):
		t.NotePlan(plan)
		return refused
	case err != nil:
		return t.refusal(ctx, c, typed, err)
	case plan == nil || refused != nil:
		t.noteWithoutPlan(ctx, c, &run)
	case !asks:
		t.NotePlan(plan)
	}
	t.Warn(slices.Concat(found.Warnings, run.Warnings))
	if !waits {
		return t.Show(run, render.Started(&run, t.Width(render.MaxSuggestion)))
	}
	return watch.Run(ctx, t.conn, watch.Request{RunID: run.ID, Timeout: flags.waitTimeout, UntilBlocked: true})
}

// readParams reads params written as name=value. It sends the values as text: the server converts them to the types that the playbook declares.
//
// A switchover takes an empty successor for "any node". On a command line, that value usually comes from a shell variable that is not
// set, so it is refused.
func readParams(playbook string, given []string) (map[string]any, error) {
	params := map[string]any{}
	for _, text := range given {
		name, value, ok := strings.Cut(text, "=")
		if !ok || name == "" {
			return nil, exit.Usagef("%q is not a valid param\n  Write it as name=value", text)
		}
		if record.IsBuiltin(playbook) && name == "to" && strings.TrimSpace(value) == "" {
			return nil, exit.Usagef("param %s is empty\n  Give a value, or leave the param out to use its default.", name)
		}
		if _, twice := params[name]; twice {
			return nil, exit.Usagef("param %s is given twice", name)
		}
		params[name] = value
	}
	return params, nil
}

// planOfStart returns the plan of a request, or nil and the reason. A start must not depend on its plan, so the time is limited.
func planOfStart(ctx context.Context, c *client.Client, start record.RunRequest) (*record.Plan, error) {
	const timeout = 30 * time.Second
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	plan, err := c.Plan(ctx, start)
	if err != nil {
		return nil, cmp.Or(ctx.Err(), err)
	}
	return &plan, nil
}

// refusalOf returns the exit status for a start that its plan refuses, or nil. The plan may be nil.
func refusalOf(plan *record.Plan, start record.RunRequest) error {
	const message = "nothing was started"
	switch {
	case plan == nil:
	case plan.Error.LiftedByBadStart():
		return exit.Failure(message, render.OverrideAtStart(start, record.RuleBadStart))
	case plan.Refused():
		return exit.Failure(message)
	case plan.Freeze != nil && !start.OverrideFreeze:
		return exit.Failure(message, render.OverrideFreezeAtStart(start)...)
	case plan.Campaign != nil && plan.Error != nil:
		return exit.Failure(message)
	}
	return nil
}

// noteWithoutPlan prints what is known about a new run for which there is no plan.
func (t *tool) noteWithoutPlan(ctx context.Context, c *client.Client, run *record.Run) {
	if t.ForPeople() && run.Campaign == nil {
		t.NoteLines(append(render.Problems(conditionOf(ctx, c, run.Cluster)), render.Forecast(run.Forecast)...))
	}
}

// confirm repeats the request, and asks the user for confirmation.
func (t *tool) confirm(ctx context.Context, start *render.Start) error {
	t.NoteLines(start.Lines())
	if start.At.IsZero() {
		return t.Ask(ctx, "Start it? [y/N] ", "not started")
	}
	return t.Ask(ctx, "Schedule it? [y/N] ", "not scheduled")
}

// readAt returns the time of --at, or the zero time if the flag is not given.
func readAt(flags startFlags, now time.Time) (time.Time, error) {
	if flags.at == "" {
		return time.Time{}, nil
	}
	for _, other := range []struct {
		given     bool
		name, why string
	}{
		{flags.wait || flags.waitTimeout != 0, "--wait", "check the result later with replictl schedule get"},
		{flags.overrideFreeze, "--override-freeze", "choose a time at which the cluster is not frozen"},
		{flags.overrideLimit, "--override-limit", "use that flag only for nodes that are down now"},
		{len(flags.overrideRules) > 0, "--override", "use that flag only for a rule that blocks a run now"},
		{flags.ifBusy == "fail", "--if-busy fail", "remove that flag, because a scheduled run already gives up if it cannot start within an hour"},
	} {
		if other.given {
			return time.Time{}, exit.Usagef("--at cannot be given together with %s; %s", other.name, other.why)
		}
	}
	at, err := usage.ParseAt("--at", flags.at, now)
	if err != nil {
		return at, err
	}
	if !at.After(now) {
		return at, exit.Usagef("--at %s has passed (it is %s now)\n  Write a later time.", render.Clock(at), render.Clock(now))
	}
	return at, nil
}

// startLater schedules a run for a later time, and says how to revoke it.
func (t *tool) startLater(ctx context.Context, c *client.Client, start record.RunRequest, at time.Time) error {
	s, err := c.StartLater(ctx, start, at)
	if err != nil {
		return err
	}
	return t.Show(s, render.Scheduled(&s.Schedule, at, t.Width(render.MaxSuggestion)))
}
