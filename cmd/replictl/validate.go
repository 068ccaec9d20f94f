package main

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
)

func (t *tool) validate() *cobra.Command {
	var from sources
	var offline bool
	cmd := &cobra.Command{Use: "validate -f FILE…", Short: "Check documents without storing them", Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			found, err := t.read(from, args)
			if err != nil {
				return err
			}
			items, err := t.validateFiles(cmd.Context(), found.files, offline)
			if t.format != "table" {
				return t.printValidation(items, err)
			}
			if err != nil {
				return err
			}
			t.warnOf(items)
			return t.list(items, table{columns: "KIND\tNAME\tVERSION\tRESULT"}, len(items), func(i int) []string {
				return []string{items[i].Kind, items[i].Name, dash(items[i].Version), "valid"}
			})
		}}
	from.addFlags(cmd)
	cmd.Flags().BoolVar(&offline, "offline", false, "check locally, without a server")
	return cmd
}

func (t *tool) validateFiles(ctx context.Context, files []client.File, offline bool) ([]client.Applied, error) {
	if offline {
		items, unchecked, err := validateOffline(files)
		for _, name := range unchecked {
			t.noteWrapped("replictl: the params and where of schedule " + name + " are not checked: that needs its playbook, which is not among the files")
		}
		return items, err
	}
	c, err := t.client()
	if err != nil {
		return nil, err
	}
	items, err := c.Validate(ctx, files)
	var answer *client.Error
	if errors.As(err, &answer) { // the API answers both calls alike
		answer.Message = strings.TrimSuffix(answer.Message, "; nothing was stored")
	}
	return items, err
}

// validation is the result of validate for programs.
type validation struct {
	Valid     bool             `json:"valid"`
	Documents []client.Applied `json:"documents"`
	Problems  []client.Problem `json:"problems"`
}

// printValidation prints a result, also where err is that there are problems; the exit code is 1 then.
func (t *tool) printValidation(items []client.Applied, err error) error {
	var answer *client.Error
	if err != nil && (!errors.As(err, &answer) || len(answer.Problems) == 0) {
		return err
	}
	result := validation{Valid: err == nil, Documents: items, Problems: []client.Problem{}}
	if err != nil {
		result.Documents, result.Problems = []client.Applied{}, answer.Problems
	}
	if failed := t.print(result); failed != nil || err == nil {
		return failed
	}
	return &exit{code: exitError}
}
