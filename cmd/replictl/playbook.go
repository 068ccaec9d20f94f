package main

import (
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/record"
)

func (t *tool) playbook() *cobra.Command {
	return group("playbook", "Show stored playbooks and campaigns", t.playbookList(), t.playbookGet(), t.playbookRevisions(), t.playbookStats())
}

func (t *tool) playbookList() *cobra.Command {
	return &cobra.Command{Use: "list", Short: "List the playbooks and campaigns", Args: needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			items, err := c.Playbooks(cmd.Context())
			if err != nil {
				return err
			}
			return t.revisions(items)
		}}
}

func (t *tool) playbookRevisions() *cobra.Command {
	cmd := &cobra.Command{Use: "revisions PLAYBOOK", Short: "List the revisions of a playbook, newest first", Args: needs("PLAYBOOK"),
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			items, err := c.Revisions(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			return t.revisions(items)
		}}
	return t.completing(cmd, playbookNames)
}

func (t *tool) revisions(items []record.Playbook) error {
	as := table{columns: "PLAYBOOK\tREVISION\tVERSION\tAPPLIED\tSOURCE", text: "SOURCE"}
	kinds := slices.ContainsFunc(items, func(p record.Playbook) bool { return record.IsCampaign(p.Spec) })
	if kinds {
		as.columns += "\tKIND" // last: scripts count columns
	}
	return t.list(items, as, len(items), func(i int) []string {
		p := items[i]
		row := []string{p.Name, strconv.FormatInt(p.Revision, 10), dash(p.Version), when(&p.CreatedTS), dash(sourceText(p.Source))}
		if kinds {
			row = append(row, p.Manifest().Kind)
		}
		return row
	})
}

func sourceText(s *record.Source) string {
	if s == nil {
		return ""
	}
	text := s.Repository
	if s.Path != "" {
		text += " " + s.Path
	}
	if s.Commit != "" {
		text += " @" + s.Commit
	}
	return strings.TrimSpace(text)
}
