package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/text"
	"github.com/replicante-io/playbooks/record"
)

// kind configures the list, get and delete commands for one kind of document. Item is an element of the list, and Document is
// the result of get.
type kind[Item, Document any] struct {
	name  string        // such as freeze
	names lookup.Source // provides the names for shell completion

	listHelp string
	list     func(*client.Client, context.Context) ([]Item, error)
	table    func([]Item) layout.Listing // not called for JSON or YAML output

	getHelp, getDetails string
	get                 func(*client.Client, context.Context, string) (Document, error)
	show                func(*Document) string // renders the text output; if nil, the document is printed as YAML
	manifest            func(*Document) record.Manifest
	source              func(*Document) string // the text that was applied; nil if the server does not keep it

	deleteHelp string
	deleted    string // what the output calls the deleted document; defaults to name
	delete     func(*client.Client, context.Context, string) error
}

func (k *kind[Item, Document]) listCommand(t *tool) *cobra.Command {
	return &cobra.Command{Use: "list", Short: k.listHelp, Args: usage.Needs(), RunE: listing(t, k.list, k.table)}
}

func (k *kind[Item, Document]) getCommand(t *tool) *cobra.Command {
	argument := strings.ToUpper(k.name)
	cmd := &cobra.Command{Use: "get " + argument, Short: k.getHelp, Args: usage.Needs(argument),
		Long: k.getHelp + ". " + cmp.Or(k.getDetails, "The output of -o yaml can be applied again."),
		RunE: t.calling(func(ctx context.Context, c *client.Client, args []string) error {
			document, err := k.get(c, ctx, args[0])
			switch {
			case err != nil:
				return err
			case t.Format == "json":
				return t.Print(document)
			case t.ForPeople() && k.show != nil:
				return t.Show(document, k.show(&document))
			case k.source != nil:
				return t.PrintDocument(k.manifest(&document), k.source(&document))
			}
			return t.PrintDocument(k.manifest(&document), "")
		})}
	return t.complete.Args(cmd, k.names)
}

func (k *kind[Item, Document]) deleteCommand(t *tool) *cobra.Command {
	argument := strings.ToUpper(k.name)
	cmd := &cobra.Command{Use: "delete " + argument, Short: k.deleteHelp, Args: usage.Needs(argument),
		RunE: t.calling(func(ctx context.Context, c *client.Client, args []string) error {
			if err := k.delete(c, ctx, args[0]); err != nil {
				return err
			}
			return t.Show(map[string]any{"kind": k.name, "name": args[0], "deleted": true}, cmp.Or(k.deleted, k.name)+" "+args[0]+" is deleted\n")
		})}
	return t.complete.Args(cmd, k.names)
}

func (t *tool) playbook() *cobra.Command {
	var revision int64
	var builtin bool
	var stored int
	k := kind[record.Playbook, record.Playbook]{name: "playbook", names: lookup.Playbooks,
		listHelp: "List the stored playbooks and campaigns, or the built-in ones", table: render.Playbooks,
		list: func(c *client.Client, ctx context.Context) ([]record.Playbook, error) {
			if builtin {
				return c.BuiltinPlaybooks(ctx)
			}
			items, err := c.Playbooks(ctx)
			stored = len(items)
			return items, err
		},
		getHelp: "Show a playbook as it was applied", getDetails: "The output can be applied again, except with -o json.",
		get: func(c *client.Client, ctx context.Context, name string) (record.Playbook, error) {
			found, err := c.WarnedPlaybook(ctx, name, revision)
			t.Warn(slices.DeleteFunc(found.Warnings, func(w record.Error) bool { return w.Code != record.CodeRulesChanged }))
			return found.Playbook, err
		},
		manifest: (*record.Playbook).Manifest, source: func(p *record.Playbook) string { return p.Text },
	}
	list, get := k.listCommand(t), k.getCommand(t)
	list.PostRun = func(*cobra.Command, []string) {
		if !builtin && t.ForPeople() && !t.OnlyNames() && (stored == 0 || t.Draws) {
			t.Suggest(render.Suggest("see the built-in playbooks", "playbook list --builtin"))
		}
	}
	list.Flags().BoolVar(&builtin, "builtin", false, "list the built-in playbooks instead, such as builtin.restart")
	get.Flags().Int64Var(&revision, "revision", 0, "the revision; 0 is the latest")
	return group("playbook", "Show stored playbooks and campaigns", list, get, t.playbookRevisions(), t.playbookStats())
}

func (t *tool) playbookRevisions() *cobra.Command {
	cmd := &cobra.Command{Use: "revisions PLAYBOOK", Short: "List the revisions of a playbook, newest first", Args: usage.Needs("PLAYBOOK"),
		RunE: t.calling(func(ctx context.Context, c *client.Client, args []string) error {
			items, err := c.Revisions(ctx, args[0])
			if err != nil {
				return err
			}
			return t.List(items, render.Playbooks(items))
		})}
	return t.complete.Args(cmd, lookup.Playbooks)
}

func (t *tool) schedule() *cobra.Command {
	k := kind[client.WarnedSchedule, client.WarnedSchedule]{name: "schedule", names: lookup.Schedules,
		listHelp: "List the schedules, with their next due times and last results", list: (*client.Client).WarnedSchedules, table: t.scheduleTable,
		getHelp: "Show a schedule, its next due time and its last results", get: (*client.Client).WarnedSchedule, manifest: (*client.WarnedSchedule).Manifest,
		show: func(s *client.WarnedSchedule) string {
			t.Warn(s.Warnings)
			return render.Schedule(&s.Schedule)
		},
		deleteHelp: "Delete a schedule; runs that it has started continue", delete: (*client.Client).DeleteSchedule,
	}
	return group("schedule", "Show, suspend and delete schedules", k.listCommand(t), k.getCommand(t), k.deleteCommand(t), t.scheduleSuspend(true), t.scheduleSuspend(false))
}

// scheduleTable prints any warnings about the scheduled playbooks, and returns the table of the schedules.
func (t *tool) scheduleTable(items []client.WarnedSchedule) layout.Listing {
	var schedules []record.Schedule
	var warnings []record.Error
	for i := range items {
		schedules, warnings = append(schedules, items[i].Schedule), append(warnings, items[i].Warnings...)
	}
	slices.SortFunc(warnings, func(a, b record.Error) int { return strings.Compare(a.Message, b.Message) })
	t.Warn(warnings)
	return render.Schedules(schedules)
}

func (t *tool) scheduleSuspend(suspended bool) *cobra.Command {
	verb, short := "resume", "Resume a suspended schedule; missed runs are skipped"
	if suspended {
		verb, short = "suspend", "Suspend a schedule: it starts no run until it is resumed"
	}
	cmd := &cobra.Command{Use: verb + " SCHEDULE", Short: short, Args: usage.Needs("SCHEDULE"),
		RunE: t.calling(func(ctx context.Context, c *client.Client, args []string) error {
			s, err := c.Suspend(ctx, args[0], suspended)
			if err != nil {
				return err
			}
			state := "starts runs again, the next at " + layout.When(s.NextTS)
			if s.Spec.Suspended {
				state = "is suspended"
			}
			return t.Show(s, fmt.Sprintf("schedule %s %s\n", s.Name, state))
		})}
	return t.complete.Args(cmd, lookup.Schedules)
}

func (t *tool) freeze() *cobra.Command {
	k := kind[record.Freeze, record.Freeze]{name: "freeze", names: lookup.Freezes,
		listHelp: "List the freezes", list: (*client.Client).Freezes, table: render.Freezes,
		getHelp: "Show a freeze", get: (*client.Client).Freeze, show: render.Freeze, manifest: (*record.Freeze).Manifest,
		deleteHelp: "Delete a freeze: runs may start again", delete: (*client.Client).DeleteFreeze,
	}
	return group("freeze", "Create, show and delete freezes", freezeCreate(t), k.listCommand(t), k.getCommand(t), k.deleteCommand(t))
}

func (t *tool) cluster() *cobra.Command {
	var selector []string
	var yes bool
	k := kind[client.Cluster, record.Cluster]{name: "cluster", names: lookup.Clusters,
		listHelp: "List the clusters", table: clusterTable,
		list: func(c *client.Client, ctx context.Context) ([]client.Cluster, error) {
			return c.ClustersWithServers(ctx, strings.Join(selector, ","))
		},
		deleteHelp: "Delete the document of a cluster, with its labels and rules; its nodes stay", deleted: "the document of cluster",
		delete: func(c *client.Client, ctx context.Context, name string) error {
			if err := confirmClusterDelete(ctx, t, c, name, yes); err != nil {
				return err
			}
			return c.DeleteCluster(ctx, name)
		},
	}
	list, remove := k.listCommand(t), k.deleteCommand(t)
	yesFlag(remove, &yes)
	list.Flags().StringArrayVarP(&selector, "selector", "l", nil, "only clusters with these `labels`, such as engine=redis,env!=staging; repeatable")
	return group("cluster", "Show clusters, and delete their documents", list, clusterGet(t), clusterBehind(t), clusterHistory(t), clusterCompare(t), remove)
}

// confirmClusterDelete prints the consequences of deleting a cluster's document. On a terminal, it then asks for confirmation,
// unless --yes was given.
func confirmClusterDelete(ctx context.Context, t *tool, c *client.Client, name string, yes bool) error {
	consequence, err := c.IfClusterDeleted(ctx, name)
	if err == nil {
		t.NoteWrapped("if you delete the document of cluster " + name + ", " + consequence)
	} else if t.Asks && !yes { // without a question, the deletion itself reports the error
		return err
	}
	if !t.Asks || yes {
		return nil
	}
	return t.Ask(ctx, "Delete the document? [y/N] ", "nothing was deleted")
}

// clusterTable lists clusters. It includes the label and description columns only if at least one cluster has a document.
func clusterTable(items []client.Cluster) layout.Listing {
	as, columns := layout.Table{Columns: "CLUSTER\tNODES\tPRESENT"}, 3
	if slices.ContainsFunc(items, func(c client.Cluster) bool { return c.Revision > 0 }) {
		as, columns = layout.Table{Columns: as.Columns + "\tLABELS\tDESCRIPTION", Text: "DESCRIPTION"}, 5
	}
	as.Columns, as.Text = as.Columns+"\tCONDITION\tDATASTORE\tPRIMARY", cmp.Or(as.Text, "CONDITION")
	return layout.List(as, items, func(c *client.Cluster) []string {
		cells := []string{c.ClusterID, strconv.Itoa(c.Nodes), strconv.Itoa(c.Present), layout.Dash(render.Labels(c.Labels)), layout.Dash(layout.OneLine(c.Description))}
		servers := cmp.Or(c.Servers, &record.Servers{})
		primaries := strings.Join(servers.Primaries, ",")
		if servers.MorePrimaries > 0 {
			primaries = text.Plural(len(servers.Primaries)+servers.MorePrimaries, "node")
		}
		return append(cells[:columns], render.ConditionCell(c.Condition), layout.Dash(strings.Join(servers.Datastores, ",")), layout.Dash(primaries))
	})
}
