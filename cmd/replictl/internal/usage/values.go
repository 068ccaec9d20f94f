package usage

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/internal/yamltree"
)

// Check trims the names in args and in cmd's flags, in place. It rejects empty values, and invisible or confusable characters.
func Check(cmd *cobra.Command, args []string) error {
	if err := cleanNames(cmd, args); err != nil {
		return err
	}
	if err := checkFilled(cmd); err != nil {
		return err
	}
	return checkVisible(cmd)
}

// WithoutCarriageReturns strips the trailing \r that a script with Windows line endings adds to an argument. Multi-line arguments
// are left unchanged.
func WithoutCarriageReturns(words []string) []string {
	clean := make([]string, 0, len(words))
	for _, word := range words {
		if !strings.Contains(word, "\n") {
			word = strings.TrimSuffix(word, "\r")
		}
		clean = append(clean, word)
	}
	return clean
}

// nameFlags are the flags whose values are names. Package "settings" trims its own flags.
var nameFlags = []string{"caller", "clusters", "group", "node", "operation", "playbook", "playbooks", "run", "stage", "state", "token", "user"}

// cleanNames applies VisibleLine to args and to the nameFlags of cmd, in place. It skips commands that take files, whose names may contain anything.
func cleanNames(cmd *cobra.Command, args []string) (err error) {
	if strings.Contains(cmd.Use, "-f FILE") || cmd.DisableFlagParsing {
		return nil
	}
	for i := range args {
		if args[i], err = VisibleLine(args[i]); err != nil {
			return exit.Usagef("argument %d: %w", i+1, err)
		}
	}
	for _, name := range nameFlags {
		if cmd.Flags().Changed(name) {
			if err := cleanFlag(cmd.Flags().Lookup(name).Value); err != nil {
				return exit.Usagef("--%s: %w", name, err)
			}
		}
	}
	return nil
}

func cleanFlag(value pflag.Value) (err error) {
	list, isList := value.(pflag.SliceValue)
	items := []string{value.String()}
	if isList {
		items = slices.Clone(list.GetSlice())
	}
	for i := range items {
		if items[i], err = VisibleLine(items[i]); err != nil {
			return err
		}
	}
	if isList {
		return list.Replace(items)
	}
	return value.Set(items[0])
}

// VisibleLine trims a single-line value. It rejects invisible and confusable characters.
func VisibleLine(value string) (string, error) {
	line, err := yamltree.Line(value)
	if err != nil {
		return "", err
	}
	return line, yamltree.CheckVisible(line)
}

// checkFilled rejects a flag with an empty value. For example, --where "$WHERE" would select every node if the variable is not
// set. --reason may be empty, and so may the flags of "context set".
func checkFilled(cmd *cobra.Command) error {
	var err error
	cmd.Flags().Visit(func(f *pflag.Flag) {
		empty := f.Value.String() == ""
		if list, ok := f.Value.(pflag.SliceValue); ok {
			empty = len(list.GetSlice()) == 0 || slices.Contains(list.GetSlice(), "")
		}
		if empty && err == nil && f.Name != "reason" && cmd.Name() != "set" {
			err = exit.Usagef("--%s has an empty value\n  Give a value, or omit the flag.", f.Name)
		}
	})
	return err
}

// checkVisible rejects invisible and confusable characters in --param and --where. Such characters come from pasted text, and could
// silently exclude a node or change a command's argument.
func checkVisible(cmd *cobra.Command) error {
	if where := cmd.Flags().Lookup("where"); where != nil {
		if err := yamltree.CheckVisible(where.Value.String()); err != nil {
			return exit.Usagef("--where: %w", err)
		}
	}
	params, _ := cmd.Flags().GetStringArray("param") // none if the command has no such flag
	for _, param := range params {
		name, value, _ := strings.Cut(param, "=")
		if err := yamltree.CheckVisible(name); err != nil {
			return exit.Usagef("--param: the name: %w", err)
		}
		if err := yamltree.CheckVisible(value); err != nil {
			return exit.Usagef("--param %s: the value: %w", name, err)
		}
	}
	return nil
}
