// Package usage validates a command line without a server, and suggests corrections for mistakes.
package usage

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/render"
	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/schema"
	"github.com/replicante-io/playbooks/internal/spelling"
	"github.com/replicante-io/playbooks/record"
)

// Permissions lists the valid arguments of "replictl auth can-i".
var Permissions = []string{"read", "start", "control", "approve", "reject", "write", "forget", "enroll", "grant", "audit", "describe"}

// arguments explains each placeholder that appears in usage lines, for the error about a missing argument.
var arguments = map[string]string{
	"RUN":         "a run id, a prefix of an id, or \"last\"\n  List the runs with: replictl run list",
	"PLAYBOOK":    "the name of a playbook\n  List the playbooks with: replictl playbook list",
	"ACTION":      "an action that is marked read_only in the agent's config file\n  List the actions of a node with: replictl node get NODE -o wide",
	"SCHEDULE":    "the name of a schedule\n  List the schedules with: replictl schedule list",
	"FREEZE":      "the name of a freeze\n  List the freezes with: replictl freeze list",
	"CLUSTER":     "the name of a cluster\n  List the clusters with: replictl cluster list",
	"NODE":        "the name of a node\n  List the nodes of a cluster with: replictl node list --cluster C",
	"NAME":        "the name of a context\n  List the contexts with: replictl context list",
	"HOOK":        "the name of a hook from the notify section of replicore.yaml\n  List the hooks that have pending events with: replictl notify list",
	"KIND":        "a kind of file: " + strings.Join(schema.Kinds, ", "),
	"TOKEN":       "the id of a token\n  List the tokens with: replictl auth token list",
	"BINDING":     "the id of a binding\n  List the bindings with: replictl auth bindings",
	"CALLER":      "the name of the program that the token is for, as used in role bindings",
	"ROLE":        "a role: " + render.Roles(record.Roles),
	"PERMISSION":  "what you want to do: " + strings.Join(Permissions, ", "),
	"DONE|FAILED": "how the node ended, DONE or FAILED",
}

// Needs checks the number of arguments. Names in brackets are optional.
func Needs(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > len(names) {
			return fmt.Errorf("%q is one argument too many: %s takes %s%s", args[len(names)], cmd.CommandPath(), takes(names), flagMeant(cmd, args))
		}
		for _, name := range names[len(args):] {
			if !strings.HasPrefix(name, "[") {
				return fmt.Errorf("%s is missing: %s", name, arguments[name])
			}
		}
		return nil
	}
}

// FirstArgument returns the first placeholder in cmd's usage line, such as RUN.
func FirstArgument(cmd *cobra.Command) string {
	_, rest, _ := strings.Cut(cmd.Use, " ")
	first, _, _ := strings.Cut(rest, " ")
	return strings.Trim(first, "[]")
}

// flagMeant finds the first argument that was probably meant as a flag, and says how to write it. It returns "" if there is none.
func flagMeant(cmd *cobra.Command, args []string) string {
	for _, arg := range args {
		switch name := strings.TrimLeft(arg, "-‐‑–—−"); {
		case name != arg && name != "" && arg[0] != '-':
			return "\n  Use plain hyphens instead of a typographic dash, as in " + strings.Repeat("-", min(len(name), 2)) + name
		case strings.Contains(arg, "=") && cmd.Flags().Lookup("param") != nil:
			return "; for a param, write -p " + escape.Shell(arg)
		}
	}
	return ""
}

func takes(names []string) string {
	if len(names) == 0 {
		return "none"
	}
	return strings.Join(names, " ")
}

// NeedsCommand rejects an argument that is not a subcommand, and names the commands that were probably meant.
func NeedsCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return fmt.Errorf("%s has no command %q%s", cmd.CommandPath(), args[0], commandHint(cmd, args))
}

// WrongFlag improves the error for an unknown or invalid flag. If a subcommand is misspelled, as in "replictl nodes list --cluster C", it reports that
// instead.
func WrongFlag(cmd *cobra.Command, err error) error {
	if cmd.HasSubCommands() {
		if misspelled := NeedsCommand(cmd, cmd.Flags().Args()); misspelled != nil {
			return misspelled
		}
	}
	var unknown *pflag.NotExistError
	var invalid *pflag.InvalidValueError
	switch {
	case errors.As(err, &unknown):
		return fmt.Errorf("%w%s", err, flagHint(cmd, unknown.GetSpecifiedName()))
	case errors.As(err, &invalid):
		flag := invalid.GetFlag()
		if form, known := valueForms[flag.Value.Type()]; known {
			_, usage := pflag.UnquoteUsage(flag)
			return fmt.Errorf("--%s must be %s, not %q: %s", flag.Name, form, invalid.GetValue(), usage)
		}
	}
	return err
}

// valueForms describes the valid values of each flag type, for error messages.
var valueForms = map[string]string{"int": "a whole number", "int64": "a whole number", "bool": "true or false", "duration": "a duration such as 90s, 1h30m or 7d"}

// dryRuns maps a command to its dry-run equivalent.
var dryRuns = map[string]string{"apply": "diff", "start": "plan"}

// flagHint suggests what was probably meant by an unknown flag.
func flagHint(cmd *cobra.Command, name string) string {
	if other := dryRuns[cmd.Name()]; other != "" && (name == "dry-run" || name == "check") {
		return "; did you mean replictl " + other + "?"
	}
	var known []string
	cmd.Flags().VisitAll(func(flag *pflag.Flag) { known = append(known, "--"+flag.Name) })
	return spelling.Hint(name, known)
}
