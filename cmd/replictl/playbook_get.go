package main

import (
	"bytes"
	"encoding/json"
	"io"
	"strings"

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
			return t.writePlaybook(&p)
		}}
	cmd.Flags().Int64Var(&revision, "revision", 0, "the revision; 0 is the latest")
	return t.completing(cmd, playbookNames)
}

// writePlaybook writes the text of a revision. If it has none, or a terminal would not show all of it, it writes the values as YAML.
func (t *tool) writePlaybook(p *record.Playbook) error {
	if t.draws && strings.ContainsFunc(strings.ReplaceAll(p.Text, "\r\n", "\n"), notPrintedInYAML) {
		t.noteWrapped("the text has characters that cannot be seen, so it is shown without its comments; to get it as it was applied, write it to a file")
	} else if p.Text != "" {
		_, err := io.WriteString(t.out, p.Text)
		if err == nil && !strings.HasSuffix(p.Text, "\n") && t.draws { // elsewhere it could change the last value
			_, err = io.WriteString(t.out, "\n")
		}
		return err
	}
	return writeManifest(t.out, p.Manifest())
}

func writeManifest(w io.Writer, manifest record.Manifest) error {
	var text bytes.Buffer
	if err := json.NewEncoder(&text).Encode(manifest); err != nil {
		return err
	}
	return writeYAML(w, text.Bytes())
}
