package main

import (
	"encoding/json"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
)

func (t *tool) freeze() *cobra.Command {
	return group("freeze", "Show and delete freezes", t.freezeList(), t.freezeGet(),
		t.deleteCommand("freeze", "Delete a freeze: runs may start again", freezeNames, (*client.Client).DeleteFreeze))
}

func (t *tool) freezeList() *cobra.Command {
	return &cobra.Command{Use: "list", Short: "List the freezes", Args: needs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			items, err := c.Freezes(cmd.Context())
			if err != nil {
				return err
			}
			return t.list(items, table{columns: "FREEZE\tNOW\tCLUSTERS\tWHEN\tREASON", text: "REASON"}, len(items), func(i int) []string {
				f := items[i]
				return []string{f.Name, nowText(f.Now), selectedText(list(f.Spec.Clusters), f.Spec.Selector), periodText(&f.Spec), dash(oneLine(f.Spec.Reason))}
			})
		}}
}

// nowText is whether a freeze holds now, and when that changes.
func nowText(now *record.FreezeNow) string {
	switch {
	case now == nil: // of an older replica
		return "-"
	case now.Holds && now.UntilTS != nil:
		return "frozen until " + when(now.UntilTS)
	case now.Holds:
		return "frozen"
	case now.NextTS != nil:
		return "free until " + when(now.NextTS)
	}
	return "over"
}

// periodText is when a freeze holds.
func periodText(spec *record.FreezeSpec) string {
	var parts []string
	for _, w := range spec.Windows {
		parts = append(parts, w.Cron+" ("+w.TimeZone+") for "+w.For)
	}
	if spec.From != nil {
		parts = append(parts, "from "+spec.From.UTC().Format(time.RFC3339))
	}
	if spec.To != nil {
		parts = append(parts, "until "+spec.To.UTC().Format(time.RFC3339))
	} else if len(spec.Windows) == 0 {
		parts = append(parts, "until it is deleted")
	}
	if len(spec.Windows) > 0 {
		return strings.Join(parts, ", ")
	}
	return strings.Join(parts, " ")
}

func (t *tool) freezeGet() *cobra.Command {
	cmd := &cobra.Command{Use: "get FREEZE", Short: "Show a freeze", Args: needs("FREEZE"),
		Long: "Show a freeze. The output of -o yaml can be applied again.",
		RunE: func(cmd *cobra.Command, args []string) error {
			c, err := t.client()
			if err != nil {
				return err
			}
			f, err := c.Freeze(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if t.format == "yaml" {
				return writeManifest(t.out, f.Manifest())
			}
			return t.one(f, func(w io.Writer) {
				_, _ = io.WriteString(w, rows([][]string{{"Freeze:", f.Name + " revision " + strconv.FormatInt(f.Revision, 10)}, {"Clusters:", selectedText(strings.Join(f.Spec.Clusters, ", "), f.Spec.Selector)},
					{"Now:", nowText(f.Now)}, {"When:", periodText(&f.Spec)}, {"Reason:", dash(oneLine(f.Spec.Reason))}}))
			})
		}}
	return t.completing(cmd, freezeNames)
}

// jsonText is a value as JSON on one line.
func jsonText(value any) string {
	text, _ := json.Marshal(value) // a Document holds JSON values only
	return string(text)
}
