package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/rogpeppe/go-internal/diff"
	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/layout"
	"github.com/replicante-io/playbooks/playbook"
)

// errDiffers means that diff has found differences. The exit code is 1, as with diff(1) and kubectl diff.
var errDiffers = &exit.Status{Code: 1}

func diffCommand(t *tool) *cobra.Command {
	var flags applyFlags
	cmd := &cobra.Command{Use: "diff -f FILE…", Short: "Show what apply would change", Args: cobra.ArbitraryArgs,
		Long: `Show what apply would change with the same flags, as a unified diff. Nothing is stored or deleted.

The exit code is 0 if nothing would change, 1 if something would, and above 1 after an error.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			found, err := flags.read(t, args)
			if err != nil {
				return err
			}
			c, err := t.conn.Client()
			if err != nil {
				return err
			}
			items, err := c.Diff(cmd.Context(), found.Files)
			if err == nil && flags.prune {
				items, err = withPruned(cmd.Context(), t, c, items, flags.labels, found.InHidden())
			}
			if err != nil {
				return err
			}
			return showDiff(t, items)
		}}
	flags.add(cmd, "also show what apply --prune would delete")
	return cmd
}

// diffExitCode changes the exit code from 1 to 2 if replictl diff has failed, because diff uses 1 to report differences.
func diffExitCode(cmd *cobra.Command, err error, code int) int {
	if cmd.CommandPath() == "replictl diff" && code == exit.Error && !errors.Is(err, errDiffers) {
		return exit.Usage
	}
	return code
}

// withPruned adds the documents that apply --prune would delete.
func withPruned(ctx context.Context, t *tool, c *client.Client, items []client.Difference, labels map[string]string,
	hidden map[playbook.DocumentName]string) ([]client.Difference, error) {
	stored, err := prunable(ctx, c)
	if err != nil {
		return nil, err
	}
	inFiles := map[playbook.DocumentName]bool{}
	for i := range items {
		inFiles[playbook.DocumentName{Kind: items[i].Kind, Name: items[i].Name}] = true
	}
	for _, document := range toPrune(t, stored, labels, inFiles, hidden) {
		manifest, err := document.manifest(ctx)
		if err != nil {
			return nil, fmt.Errorf("read %s %s: %w", strings.ToLower(document.kind), document.name, err)
		}
		items = append(items, client.Difference{Kind: document.kind, Name: document.name, Result: "deleted", Revision: document.revision,
			Before: &client.DocumentVersion{Manifest: json.RawMessage(layout.JSON(manifest))}})
	}
	return items, nil
}

// shownDifference is the JSON or YAML output for one document.
type shownDifference struct {
	client.Difference
	Diff string `json:"diff,omitempty"`
}

func showDiff(t *tool, items []client.Difference) error {
	var outcome error
	var text strings.Builder
	shown := make([]shownDifference, len(items))
	for i, item := range items {
		shown[i].Difference = item
		t.printWarnings([]client.Applied{{Warnings: item.Warnings}})
		if item.Result == "unchanged" {
			continue
		}
		unified, err := unifiedDiff(&item)
		if err != nil {
			return fmt.Errorf("show %s %s: %w", strings.ToLower(item.Kind), item.Name, err)
		}
		outcome, shown[i].Diff = errDiffers, unified
		if t.OnlyNames() {
			unified = item.Name + "\n"
		}
		text.WriteString(unified)
	}
	if err := t.Show(shown, text.String()); err != nil {
		return err
	}
	return outcome
}

// unifiedDiff compares the source texts of a document's two versions, including comments. It compares the manifests instead if
// a text is missing, or if the texts do not show the change.
func unifiedDiff(d *client.Difference) (string, error) {
	byText := d.After != nil && d.After.Text != "" &&
		(d.Before == nil || d.Result == "text_changed" || d.Before.Text != "" && d.Before.Text != d.After.Text)
	var sides [2]strings.Builder
	for i, version := range []*client.DocumentVersion{d.Before, d.After} {
		switch {
		case version == nil:
		case byText && version.Text != "":
			sides[i].WriteString(version.Text)
		default:
			if err := layout.WriteYAML(&sides[i], version.Manifest); err != nil {
				return "", err
			}
		}
	}
	name := strings.ToLower(d.Kind) + "/" + d.Name
	from, to := "stored/"+name, "files/"+name
	_, hunks, _ := strings.Cut(string(diff.Diff(from, []byte(sides[0].String()), to, []byte(sides[1].String()))), "\n")
	return fmt.Sprintf("diff %s: %s\n%s", name, consequenceOf(d), hunks), nil
}

func consequenceOf(d *client.Difference) string {
	switch d.Result {
	case "changed":
		return fmt.Sprintf("changed, to revision %d", d.Revision+1)
	case "text_changed":
		return fmt.Sprintf("only comments or layout differ; it stays revision %d", d.Revision)
	}
	return d.Result
}
