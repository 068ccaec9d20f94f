package main

import (
	"errors"
	"strconv"

	"github.com/spf13/cobra"
)

func (t *tool) apply() *cobra.Command {
	var from sources
	var prune bool
	var labels map[string]string
	cmd := &cobra.Command{Use: "apply -f FILE…", Short: "Store playbooks, campaigns, schedules, freezes and clusters: all of them, or none", Args: cobra.ArbitraryArgs,
		Long: `Store the documents in files: all of them, or none if one has a problem. An unchanged document
gets no new revision.

A file may contain several documents; - is the standard input. In a folder, the .yaml, .yml and .json files are read,
except hidden ones. With -R, subfolders are read too.

With --prune, schedules, freezes and documents of clusters are deleted afterwards if they have the labels of --label and
are in none of the files. Subfolders are then always read. Playbooks and campaigns are never pruned: they do nothing by
themselves, and runs refer to them.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if prune != (len(labels) > 0) {
				return usagef("--prune and --label belong together: --prune --label repo=dba deletes what has the label and is in none of the files")
			}
			from.recursive = from.recursive || prune // a file that has moved into a subfolder is still there
			found, err := t.read(from, args)
			if err != nil {
				return err
			}
			c, err := t.client()
			if err != nil {
				return err
			}
			stored, err := c.Apply(cmd.Context(), found.files)
			if err != nil {
				return err
			}
			t.warnOf(stored)
			items := make([]applied, len(stored))
			for i := range stored {
				items[i].Applied = stored[i]
			}
			if prune {
				items, err = t.prune(cmd.Context(), c, labels, items, inHidden(found.hidden))
			}
			return errors.Join(t.list(items, table{columns: "KIND\tNAME\tREVISION\tVERSION\tRESULT"}, len(items), func(i int) []string {
				revision := "-"
				if !items[i].Deleted {
					revision = strconv.FormatInt(items[i].Revision, 10)
				}
				return []string{items[i].Kind, items[i].Name, revision, dash(items[i].Version), items[i].result()}
			}), err)
		}}
	from.addFlags(cmd)
	cmd.Flags().BoolVar(&prune, "prune", false, "delete schedules, freezes and clusters with the labels of --label that are in none of the files")
	cmd.Flags().StringToStringVarP(&labels, "label", "l", nil, "a `label` as key=value, for --prune; repeatable")
	return cmd
}
