// Package flags makes all programs parse duration and list flags in the same way.
package flags

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/internal/duration"
)

// AcceptDays makes every duration flag of cmd and its subcommands use duration.Parse, which also accepts days, such as "7d".
func AcceptDays(cmd *cobra.Command) {
	visit(cmd, func(flag *pflag.Flag) {
		if flag.Value.Type() != "duration" {
			return
		}
		flag.Value = days{flag.Value}
		if flag.DefValue == "0s" { // pflag would show "0s" as the default of a custom type
			flag.DefValue = "0"
		}
	})
}

// ShortHelp makes the help of a command and its subcommands show a boolean flag as "--yes". pflag would show "--yes[=true|false]".
func ShortHelp(root *cobra.Command) {
	usage := root.UsageFunc()
	root.SetUsageFunc(func(cmd *cobra.Command) error {
		for _, set := range []*pflag.FlagSet{cmd.LocalFlags(), cmd.InheritedFlags()} {
			set.VisitAll(func(flag *pflag.Flag) {
				if flag.Value.Type() == "bool" {
					flag.Value = struct{ pflag.Value }{flag.Value} // hides the method IsBoolFlag
				}
			})
		}
		return usage(cmd)
	})
}

func visit(cmd *cobra.Command, do func(*pflag.Flag)) {
	cmd.Flags().VisitAll(do)
	cmd.PersistentFlags().VisitAll(do)
	for _, sub := range cmd.Commands() {
		visit(sub, do)
	}
}

type days struct{ pflag.Value }

func (v days) Set(text string) error {
	d, err := duration.Parse(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}

// String returns "0" instead of "0s", so that pflag omits a zero default from the help.
func (v days) String() string {
	if text := v.Value.String(); text != "0s" {
		return text
	}
	return "0"
}

// Split splits a comma-separated list, and trims the spaces around each item.
func Split(list string) []string {
	items := strings.Split(list, ",")
	for i := range items {
		items[i] = strings.TrimSpace(items[i])
	}
	return items
}

// AcceptSpaces makes every list and map flag of cmd and its subcommands ignore spaces around its items, as in --allow "restart, patch".
func AcceptSpaces(cmd *cobra.Command) {
	visit(cmd, func(flag *pflag.Flag) {
		if kind := flag.Value.Type(); kind != "stringSlice" && kind != "stringToString" {
			return
		}
		list, ok := flag.Value.(pflag.SliceValue)
		if !ok {
			flag.Value = spaced{flag.Value}
			return
		}
		flag.Value = spacedList{spaced{flag.Value}, list}
		if flag.DefValue == "[]" { // pflag would show "[]" as the default of a custom type
			flag.DefValue = ""
		}
	})
}

type spaced struct{ pflag.Value }

// spacedList wraps a list flag, and still implements pflag.SliceValue.
type spacedList struct {
	spaced
	pflag.SliceValue
}

func (v spaced) Set(text string) error {
	if strings.Contains(text, `"`) { // pflag reads CSV, in which quotes keep commas and spaces
		return v.Value.Set(text)
	}
	// A value that contains only spaces is passed on unchanged, so that validation rejects it. Trimming it would give an empty
	// list, which often means "all".
	return v.Value.Set(cmp.Or(strings.Join(Split(text), ","), text))
}
