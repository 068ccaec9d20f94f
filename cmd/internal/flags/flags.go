// Package flags gives the flags of all programs the same habits.
package flags

import (
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/internal/duration"
)

// AcceptDays makes every duration flag of cmd and its subcommands read what duration.Parse reads.
func AcceptDays(cmd *cobra.Command) {
	wrap := func(flag *pflag.Flag) {
		if flag.Value.Type() != "duration" {
			return
		}
		flag.Value = days{flag.Value}
		if flag.DefValue == "0s" { // help hides it only for pflag's own type
			flag.DefValue = "0"
		}
	}
	cmd.Flags().VisitAll(wrap)
	cmd.PersistentFlags().VisitAll(wrap)
	for _, sub := range cmd.Commands() {
		AcceptDays(sub)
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
