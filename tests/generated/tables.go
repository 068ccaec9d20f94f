package generated

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// Table returns a Markdown table. Its first row is the header.
func Table(rows [][]string) string {
	var b strings.Builder
	for i, row := range rows {
		for _, cell := range row {
			b.WriteString("| " + strings.ReplaceAll(cell, "|", `\|`) + " ")
		}
		b.WriteString("|\n")
		if i == 0 {
			b.WriteString(strings.Repeat("|---", len(row)) + "|\n")
		}
	}
	return b.String()
}

// Plain escapes a text that was not written as Markdown.
var Plain = strings.NewReplacer("*", `\*`, "<", `\<`, "[", `\[`).Replace

// Commands returns a Markdown section for cmd and for each runnable subcommand. The optional callback keys() registers the flags
// that mirror config keys. Those flags get a link instead of a description. If several commands share a flag, only the first
// section describes it, and the other sections link there.
func Commands(t testing.TB, cmd *cobra.Command, keys func(*pflag.FlagSet)) string {
	return commands(t, cmd, keys, map[[2]string]string{})
}

// commands renders the sections recursively. described maps each flag's row to the anchor of the command that describes the flag.
func commands(t testing.TB, cmd *cobra.Command, keys func(*pflag.FlagSet), described map[[2]string]string) string {
	configuration := pflag.NewFlagSet("", pflag.ContinueOnError)
	if keys != nil {
		keys(configuration)
	}
	if cmd.Short == "" {
		t.Errorf("%s has no description", cmd.CommandPath())
	}
	rows, configured := [][]string{{"flag", "meaning"}}, 0
	var shared []string
	cmd.LocalFlags().VisitAll(func(flag *pflag.Flag) {
		row := flagRow(flag)
		switch {
		case flag.Usage == "":
			t.Errorf("--%s of %s has no description", flag.Name, cmd.CommandPath())
		case configuration.Lookup(flag.Name) != nil && configuration.Lookup(flag.Name).Usage == flag.Usage:
			configured++
		case flag.Hidden:
		case described[[2]string(row)] != "":
			shared = append(shared, "[`--"+flag.Name+"`](#"+described[[2]string(row)]+")")
		default:
			rows = append(rows, row)
			described[[2]string(row)] = strings.ReplaceAll(cmd.CommandPath(), " ", "-")
		}
	})
	text := ""
	if len(rows) > 1 || len(shared) > 0 || !cmd.HasSubCommands() {
		text = "### " + cmd.CommandPath() + "\n\n" + Plain(cmd.Short) + "."
		if usage := strings.TrimPrefix(strings.TrimSuffix(cmd.UseLine(), " [flags]"), cmd.CommandPath()); usage != "" {
			text += "\n\nArguments: `" + strings.TrimSpace(usage) + "`"
		}
		text += "\n\n"
	}
	if configured > 0 {
		text += "It also takes [configuration keys](configuration.md) as flags.\n\n"
	}
	if len(rows) > 1 {
		text += Table(rows) + "\n"
	}
	if len(shared) > 0 {
		text += "Shared flags: " + strings.Join(shared, ", ") + ".\n\n"
	}
	for _, sub := range cmd.Commands() {
		if !sub.Hidden {
			text += commands(t, sub, keys, described)
		}
	}
	return text
}

func flagRow(flag *pflag.Flag) []string {
	value, usage := pflag.UnquoteUsage(flag)
	name := "`" + strings.TrimSpace("--"+flag.Name+" "+strings.ToUpper(value)) + "`"
	if flag.Shorthand != "" {
		name = "`-" + flag.Shorthand + "`, " + name
	}
	usage = Plain(usage)
	switch value := strings.Trim(flag.DefValue, "[]"); value {
	case "", "0", "0s", "false":
	default:
		usage += " (default: `" + value + "`)"
	}
	return []string{name, usage}
}
