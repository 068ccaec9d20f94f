// Package flags gives the flags of all programs the same habits.
package flags

import (
	"cmp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/internal/duration"
)

// AcceptDays makes every duration flag of cmd and its subcommands read what duration.Parse reads.
func AcceptDays(cmd *cobra.Command) {
	visit(cmd, func(flag *pflag.Flag) {
		if flag.Value.Type() != "duration" {
			return
		}
		flag.Value = days{flag.Value}
		if flag.DefValue == "0s" { // help hides it only for pflag's own type
			flag.DefValue = "0"
		}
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

// String returns zero in the form that help hides.
func (v days) String() string {
	if text := v.Value.String(); text != "0s" {
		return text
	}
	return "0"
}

// Split returns the items of a list that commas separate, without the spaces around them.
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
		if flag.DefValue == "[]" { // help hides it only for pflag's own type
			flag.DefValue = ""
		}
	})
}

type spaced struct{ pflag.Value }

// spacedList stays a pflag.SliceValue.
type spacedList struct {
	spaced
	pflag.SliceValue
}

func (v spaced) Set(text string) error {
	if strings.Contains(text, `"`) { // pflag reads CSV, in which quotes keep commas and spaces
		return v.Value.Set(text)
	}
	// A value of only spaces stays as it is, and is refused: an empty list often means "all".
	return v.Value.Set(cmp.Or(strings.Join(Split(text), ","), text))
}
