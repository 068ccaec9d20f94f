package main

import (
	"bytes"
	"encoding/json"
	"io"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/record"
)

func (t *tool) playbookGet() *cobra.Command {
	var revision int64
	cmd := &cobra.Command{Use: "get PLAYBOOK", Short: "Show a playbook as it was applied", Args: needs("PLAYBOOK"),
		Long: "Show a playbook as it was applied. The output can be applied again, except with -o json.",
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			p, err := c.Playbook(cmd.Context(), args[0], revision)
			if err != nil {
				return err
			}
			if t.format == "json" {
				return t.print(p)
			}
			return writeManifest(t.out, p.Manifest())
		}}
	cmd.Flags().Int64Var(&revision, "revision", 0, "the revision; 0 is the latest")
	return t.completing(cmd, playbookNames)
}

func writeManifest(w io.Writer, manifest record.Manifest) error {
	var text bytes.Buffer
	if err := json.NewEncoder(&text).Encode(manifest); err != nil {
		return err
	}
	return writeYAML(w, text.Bytes())
}
