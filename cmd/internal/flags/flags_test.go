package flags_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/replicante-io/playbooks/cmd/internal/flags"
)

func TestListsMayHaveSpacesAroundTheirItems(t *testing.T) {
	for _, test := range []struct{ args, want string }{
		{"--list=restart, patch", `["restart" "patch"] map[]`},
		{"--list= a ,b\r|--list=c d", `["a" "b" "c d"] map[]`},
		{`--list="a, b",c`, `["a, b" "c"] map[]`},
		{"--list= ", `[" "] map[]`},
		{"--map=env=live, tier=1", `[] map["env":"live" "tier":"1"]`},
	} {
		root, sub := &cobra.Command{}, &cobra.Command{Use: "sub"}
		list, labels := sub.Flags().StringSlice("list", nil, ""), sub.Flags().StringToString("map", nil, "")
		root.AddCommand(sub)
		flags.AcceptSpaces(root)
		err := sub.ParseFlags(strings.Split(test.args, "|"))
		if got := fmt.Sprintf("%q %q", *list, *labels); err != nil || got != test.want {
			t.Errorf("%q: want %s; got %s, %v", test.args, test.want, got, err)
		}
		if _, isList := sub.Flag("list").Value.(pflag.SliceValue); !isList || strings.Contains(sub.Flags().FlagUsages(), "strings (default") {
			t.Errorf("want a list that help shows without a default; got %T, and %s", sub.Flag("list").Value, sub.Flags().FlagUsages())
		}
	}
}

func TestHelpShowsABooleanFlagByItsNameAlone(t *testing.T) {
	root, sub := &cobra.Command{Use: "root"}, &cobra.Command{Use: "sub"}
	root.PersistentFlags().Bool("quiet", false, "")
	yes := sub.Flags().Bool("yes", false, "")
	root.AddCommand(sub)
	flags.ShortHelp(root)
	if usage := sub.UsageString(); !strings.Contains(usage, "--quiet") || !strings.Contains(usage, "--yes") || strings.Contains(usage, "false") {
		t.Errorf("want both flags without values; got\n%s", usage)
	}
	if err := sub.ParseFlags([]string{"--yes"}); err != nil || !*yes {
		t.Errorf("want the flag to work as before; got %t, %v", *yes, err)
	}
}
