package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/files"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/lookup"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/usage"
	"github.com/replicante-io/playbooks/internal/schema"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) apply() *cobra.Command {
	var flags applyFlags
	cmd := &cobra.Command{Use: "apply -f FILE…", Short: "Store the playbooks, campaigns, schedules, freezes and clusters defined in files", Args: cobra.ArbitraryArgs,
		Long: `Store the documents that the files define. If any document is invalid, nothing is stored. An unchanged document
gets no new revision.

A file may contain several documents. Use -f - to read standard input. In a folder, apply reads the .yaml, .yml and .json
files that are not hidden. With -R, it reads subfolders too.

With --prune, apply also deletes the schedules, freezes and cluster documents that match --label but are no longer in
the files. --prune implies -R. Playbooks and campaigns are never pruned, because they do nothing by themselves, and runs
refer to them.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			found, err := flags.read(t, args)
			if err != nil {
				return err
			}
			c, err := t.conn.Client()
			if err != nil {
				return err
			}
			stored, err := c.Apply(cmd.Context(), found.Files)
			if err != nil {
				return err
			}
			t.printWarnings(stored)
			items := make([]applied, len(stored))
			for i := range stored {
				items[i].Applied = stored[i]
			}
			if flags.prune {
				items, err = t.prune(cmd.Context(), c, flags.labels, items, found.InHidden())
			}
			return errors.Join(t.List(items, layout.List(layout.Table{Columns: "KIND\tNAME\tREVISION\tVERSION\tRESULT", Name: "NAME"}, items, func(a *applied) []string {
				revision := "-"
				if !a.Deleted {
					revision = strconv.FormatInt(a.Revision, 10)
				}
				return []string{a.Kind, a.Name, revision, layout.Dash(a.Version), a.result()}
			})), err)
		}}
	flags.add(cmd, "delete schedules, freezes and cluster documents that match --label but are not in the files")
	return cmd
}

// applyFlags are the flags that apply and diff share.
type applyFlags struct {
	from   files.Sources
	prune  bool
	labels map[string]string
}

func (f *applyFlags) add(cmd *cobra.Command, pruneHelp string) {
	fileFlags(cmd, &f.from)
	cmd.Flags().BoolVar(&f.prune, "prune", false, pruneHelp)
	cmd.Flags().StringToStringVarP(&f.labels, "label", "l", nil, "a `label` as key=value, for --prune; repeatable")
}

// read checks the flags, and reads the files that they name.
func (f *applyFlags) read(t *tool, args []string) (none *files.Set, _ error) {
	if f.prune != (len(f.labels) > 0) {
		return none, exit.Usagef("--prune and --label must be used together\n  Give both, as in --prune --label repo=dba")
	}
	// --prune implies -R. Otherwise, moving a file into a subfolder would delete the file's documents from the server.
	f.from.Recursive = f.from.Recursive || f.prune
	return files.Read(t.Console, f.from, args)
}

// fileFlags adds the flags that name files.
func fileFlags(cmd *cobra.Command, s *files.Sources) {
	cmd.Flags().StringArrayVarP(&s.Values, "file", "f", nil, "a `file` or folder, or - for the standard input; repeatable")
	cmd.Flags().BoolVarP(&s.Recursive, "recursive", "R", false, "also read subfolders")
}

// applied is the result for one document of apply.
type applied struct {
	client.Applied
	Deleted bool `json:"deleted,omitempty"`
}

func (a *applied) result() string {
	switch {
	case a.Deleted:
		return "deleted"
	case a.Created:
		return "created"
	}
	return "unchanged"
}

// printWarnings prints the warnings about accepted documents. It
// prints nothing with -o json or -o yaml, because that output already contains both.
func (t *tool) printWarnings(items []client.Applied) {
	if !t.ForPeople() {
		return
	}
	for _, item := range items {
		for _, w := range item.Warnings {
			w.Message = "warning: " + w.Message
			t.NoteWrapped(record.Problem(w).String())
		}
		if item.TextChanged {
			t.NoteWrapped(fmt.Sprintf("%s %s: only comments or layout differ; revision %d has the new text", strings.ToLower(item.Kind), item.Name, item.Revision))
		}
	}
}

func (t *tool) validate() *cobra.Command {
	var from files.Sources
	var offline bool
	cmd := &cobra.Command{Use: "validate -f FILE…", Short: "Check documents without storing them", Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			found, err := files.Read(t.Console, from, args)
			if err != nil {
				return err
			}
			items, err := t.validateFiles(cmd.Context(), found.Files, offline)
			if !t.ForPeople() {
				return t.printValidation(items, err)
			}
			if err != nil {
				return err
			}
			t.printWarnings(items)
			return t.List(items, layout.List(layout.Table{Columns: "KIND\tNAME\tVERSION\tRESULT", Name: "NAME"}, items, func(a *client.Applied) []string {
				return []string{a.Kind, a.Name, layout.Dash(a.Version), "valid"}
			}))
		}}
	fileFlags(cmd, &from)
	cmd.Flags().BoolVar(&offline, "offline", false, "check locally, without a server")
	return cmd
}

func (t *tool) validateFiles(ctx context.Context, found []client.File, offline bool) ([]client.Applied, error) {
	if offline {
		items, unchecked, err := files.Validate(found)
		for _, name := range unchecked {
			t.NoteMessage("replictl: ", &record.Explanation{
				Headline: "schedule " + name + " is only partly checked",
				Cause:    []string{"Checking its `params` and `where` needs its playbook, which is not among the files."},
			})
		}
		return items, err
	}
	c, err := t.conn.Client()
	if err != nil {
		return nil, err
	}
	items, err := c.Validate(ctx, found)
	// Remove the part of the message that makes sense only for "replictl apply". Validation never stores anything.
	if answer, ok := errors.AsType[*client.Error](err); ok {
		answer.Message = strings.TrimSuffix(answer.Message, "; nothing was stored")
	}
	return items, err
}

// validation is the JSON or YAML output of validate.
type validation struct {
	Valid     bool             `json:"valid"`
	Documents []client.Applied `json:"documents"`
	Problems  []client.Problem `json:"problems"`
}

// printValidation prints the result as JSON or YAML. If err lists problems, they become the result, and the exit code is 1.
func (t *tool) printValidation(items []client.Applied, err error) error {
	var answer *client.Error
	if err != nil && (!errors.As(err, &answer) || len(answer.Problems) == 0) {
		return err
	}
	result := validation{Valid: err == nil, Documents: items, Problems: []client.Problem{}}
	if err != nil {
		result.Documents, result.Problems = []client.Applied{}, answer.Problems
	}
	if failed := t.Print(result); failed != nil || err == nil {
		return failed
	}
	return &exit.Status{Code: exit.Error}
}

func (t *tool) schema() *cobra.Command {
	cmd := &cobra.Command{Use: "schema KIND", Short: "Print the JSON Schema of a kind of file, for editors and validators", Args: usage.Needs("KIND"),
		Long: "Print the JSON Schema (draft-07) of a kind of file: " + strings.Join(schema.Kinds, ", ") + ". It needs no server.\n" +
			"A server has the same schemas at /schemas/KIND.json.",
		RunE: func(cmd *cobra.Command, args []string) error {
			if !slices.Contains(schema.Kinds, args[0]) {
				return exit.Usagef("%q is not a kind of file\n  Use one of %s.", args[0], strings.Join(schema.Kinds, ", "))
			}
			_, err := fmt.Fprint(t.Out, string(schema.JSON(args[0], playbook.Keys)))
			return err
		}}
	return t.complete.Args(cmd, lookup.Fixed(schema.Kinds...))
}
