package main

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/files"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) plan() *cobra.Command {
	var flags startFlags
	cmd := &cobra.Command{Use: "plan [PLAYBOOK] [--cluster C]", Short: "Show what a run would do, without starting it",
		Args: func(cmd *cobra.Command, args []string) error {
			if flags.file != "" {
				return usage.Needs("[PLAYBOOK]")(cmd, args)
			}
			return usage.Needs("PLAYBOOK")(cmd, args)
		},
		Long: `Show whether a run of a playbook on a cluster is ready, would wait or is refused, and why. The plan then lists the settings
that change, the order of the nodes, what clients notice, and who is left out. With -o wide, it adds the arguments, conditions
and limits. The plan assumes that nothing fails and that the nodes stay as they are. Nothing is started or stored. The exit
code is 0 if the run is ready or would wait, and 1 if it is refused, would fail, or if the plan is incomplete.

PLAYBOOK may be a campaign, which covers all clusters by default. To narrow it, pass a pattern to --cluster, or cluster
names to --node. A campaign ignores RCTL_CLUSTER and the cluster of the context.

To see what a run with overrides would do, give the same override flags as to run start. A plan needs no --reason.

With --file, PLAYBOOK is needed only if the file has several playbooks.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			return t.showPlan(cmd.Context(), strings.Join(args, ""), flags)
		}}
	f := cmd.Flags()
	f.StringP("cluster", "c", "", "the `cluster` to plan for")
	f.StringArrayVarP(&flags.params, "param", "p", nil, "a param as `name=value` (write lists and maps as YAML or JSON); repeatable")
	f.StringVar(&flags.where, "where", "", "plan only for the nodes for which this `expression` is true, such as 'node.attributes.zone == \"a\"'")
	f.StringArrayVar(&flags.nodes, "node", nil, "plan only for this `node`; repeatable")
	f.BoolVar(&flags.overrideFreeze, "override-freeze", false, "plan a run that starts even if the cluster is frozen")
	f.BoolVar(&flags.overrideLimit, "override-limit", false, "plan a run that does not wait for nodes that are down, for missing copies, or for the rules of the cluster")
	rulesFlag(cmd, &flags.overrideRules)
	f.Lookup("override").Usage = "plan a run that ignores this `rule` (" + strings.Join(record.RuleNames(record.Rules), ", ") + "); repeatable"
	f.StringVar(&flags.reason, "reason", "", "the reason, as for run start; a plan does not need it")
	f.Int64Var(&flags.revision, "revision", 0, "the revision of the playbook; 0 is the latest")
	f.StringVarP(&flags.file, "file", "f", "", "plan the playbook in this `file` without applying it; use - for standard input")
	return t.complete.Args(cmd, lookup.Playbooks)
}

func (t *tool) showPlan(ctx context.Context, name string, flags startFlags) error {
	var draft client.File
	var cluster string
	var err error
	if flags.file != "" {
		draft, name, cluster, err = t.readDraft(ctx, name, flags)
	} else {
		cluster, err = t.find.ClusterFor(ctx, name)
	}
	if err != nil {
		return err
	}
	if flags.revision < 0 {
		return exit.Usagef("--revision cannot be negative")
	}
	params, err := readParams(name, flags.params)
	if err != nil {
		return err
	}
	c, err := t.conn.Client()
	if err != nil {
		return err
	}
	start := record.RunRequest{Playbook: name, Revision: flags.revision, Cluster: cluster, Params: params, Where: flags.where, Nodes: flags.nodes,
		Reason: flags.reason, OverrideFreeze: flags.overrideFreeze, OverrideLimit: flags.overrideLimit, Override: flags.overrideRules}
	if start.OverrideFreeze || start.OverrideLimit || len(start.Override) > 0 {
		start.Reason = cmp.Or(start.Reason, "only a plan") // the API requires a reason with each override
	}
	var plan record.Plan
	if flags.file != "" {
		plan, err = c.PlanDraft(ctx, draft, start)
	} else {
		plan, err = c.Plan(ctx, start)
	}
	if err != nil {
		return t.refusedPlan(ctx, c, start, flags.file, err)
	}
	switch err := t.printPlan(plan); {
	case err != nil:
		return err
	case plan.Error.LiftedByBadStart():
		t.Note("")
		return &exit.Status{Code: exit.Error, Next: []render.Suggestion{render.OverrideAtStart(start, record.RuleBadStart)}}
	case plan.Refused() || slices.Contains([]record.Verdict{record.VerdictRefused, record.VerdictWouldFail, record.VerdictIncomplete}, plan.Verdict):
		return &exit.Status{Code: exit.Error}
	}
	return nil
}

// refusedPlan handles the error of a request for a plan. After a refusal, scripts get a plan that has only the verdict and the error,
// and people the command that shows the plan with overrides. The argument file is that of --file, or "".
func (t *tool) refusedPlan(ctx context.Context, c *client.Client, start record.RunRequest, file string, err error) error {
	err = t.refusal(ctx, c, start, err)
	refused, _ := errors.AsType[*hinted](err)
	if !isRefusal(err) {
		return err
	}
	if rules := refusingRules(err); rules != nil {
		refused.next = append(refused.next, render.OverrideInPlan(start, file, rules...))
	}
	if t.ForPeople() {
		return err
	}
	answer, _ := errors.AsType[*client.Error](err)
	why := &record.Error{Code: answer.Code, Message: answer.Message, Explanation: answer.Explanation}
	plan := record.Plan{Cluster: start.Cluster, Playbook: record.PlanPlaybook{Name: start.Playbook, Revision: start.Revision}, Params: start.Params,
		Where: start.Where, Only: start.Nodes, ObservedTS: t.Now(), Stages: []record.PlanStage{}, Error: why, Verdict: record.VerdictRefused,
		Summary: &record.PlanSummary{Verdict: record.VerdictRefused, Headline: text.Refused(start), Reasons: []record.Explanation{*why.Explained()}}}
	return cmp.Or(t.Print(struct {
		record.Plan
		Also []string `json:"also,omitempty"`
	}{plan, answer.Also}), err)
}

// refusal prints the verdict if the control plane has refused a plan or a start. It returns err with what follows the reason: the
// cluster's problems, and the command that repeats the request with an override.
func (t *tool) refusal(ctx context.Context, c *client.Client, start record.RunRequest, err error) error {
	answer, answered := errors.AsType[*client.Error](err)
	if !answered {
		return err
	}
	h := &hinted{error: err}
	if rules := refusingRules(err); rules != nil {
		h.next = []render.Suggestion{render.OverrideAtStart(start, rules...)}
	} else if answer.Code == record.CodeFrozen {
		h.next = render.OverrideFreezeAtStart(start)
	}
	if t.ForPeople() && isRefusal(err) && len(answer.Problems) == 0 {
		t.Note("%s\n", text.Refused(start))
		h.notes = render.Problems(conditionOf(ctx, c, start.Cluster))
	}
	return h
}

// isRefusal reports whether the control plane has understood a request, and refuses to carry it out.
func isRefusal(err error) bool {
	answer, answered := errors.AsType[*client.Error](err)
	return answered && (answer.Status == http.StatusConflict || answer.Status == http.StatusUnprocessableEntity)
}

// refusingRules returns the rules that have refused a request, or nil if overriding them would not be enough.
func refusingRules(err error) []record.Rule {
	if refused, ok := errors.AsType[*client.Error](err); ok {
		return record.OverridesFor(append([]string{refused.Code}, refused.Also...))
	}
	return nil
}

// hinted is an error of the API with what to print after it.
type hinted struct {
	error
	notes []string
	next  []render.Suggestion // if not nil, they replace the usual suggestions
}

func (h *hinted) Unwrap() error { return h.error }

// readDraft reads the file of plan --file. It returns the file, the name of the playbook or campaign in it, and the cluster to plan for.
func (t *tool) readDraft(ctx context.Context, given string, flags startFlags) (draft client.File, name, cluster string, err error) {
	if flags.revision != 0 {
		return draft, "", "", exit.Usagef("--file and --revision cannot be given together\n  Choose either a file or a stored revision.")
	}
	found, err := files.Read(t.Console, files.Sources{}, []string{flags.file})
	if err != nil {
		return draft, "", "", err
	}
	if len(found.Files) > 1 {
		return draft, "", "", exit.Usagef("--file must be one file, but %s has %d", flags.file, len(found.Files))
	}
	draft, name = found.Files[0], given
	parsed, unread := playbook.Parse(draft.Name, draft.Data)
	if name == "" {
		if name, err = onlyPlaybook(draft); err != nil {
			return draft, "", "", err
		}
	}
	isCampaign := slices.ContainsFunc(parsed, func(p *playbook.Playbook) bool { return p.Name == name && p.Spec.IsCampaign() })
	switch {
	case isCampaign && !t.settings.ClusterGiven:
		return draft, name, record.AllClusters, nil
	case unread != nil: // leave the problems to the server, which may support newer keys
		return draft, name, t.settings.Cluster, nil
	}
	cluster, err = t.find.ClusterFor(ctx, "")
	return draft, name, cluster, err
}

// onlyPlaybook returns the name of the only playbook or campaign in a file.
func onlyPlaybook(draft client.File) (string, error) {
	names := playbook.PlaybookNames(draft.Data)
	switch {
	case len(names) == 1:
		return names[0], nil
	case len(names) > 1:
		return "", exit.Usagef("PLAYBOOK is missing: %s has %s\n  Name one of them.", draft.Name, text.List(names))
	}
	if _, _, err := files.Validate([]client.File{draft}); err != nil {
		return "", err
	}
	return "", exit.Usagef("%s has no playbook or campaign", draft.Name)
}

func (t *tool) runPlan() *cobra.Command {
	var fresh bool
	cmd := &cobra.Command{Use: "plan RUN", Short: "Show a run's remaining work, and what has changed since the run was requested", Args: usage.Needs("RUN"),
		Long: `Show the batches that a run has not opened yet, with their steps, and what has changed in the cluster since the run was
requested. The plan assumes that the run goes on now, and that nothing fails. Anyone who may read the run can see its plan.`,
		RunE: t.onRun(func(ctx context.Context, c *client.Client, runID string) error {
			plan, err := c.PlanRun(ctx, runID, fresh)
			if err != nil {
				return err
			}
			return t.printPlan(plan)
		})}
	cmd.Flags().BoolVar(&fresh, "fresh", false, "get the current status from all agents first; requires permission to approve or start the run")
	return t.complete.Args(cmd, lookup.Runs)
}

func (t *tool) printPlan(plan record.Plan) error {
	return t.Show(plan, layout.Lines(render.Plan(&plan, t.Width(render.PlainWidth), t.Wide())...))
}
