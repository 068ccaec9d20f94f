package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
)

func allCommands(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, sub := range cmd.Commands() {
		all = append(all, allCommands(sub)...)
	}
	return all
}

func TestCommandsWithArgumentsHaveExamplesThatParse(t *testing.T) {
	word, argument := regexp.MustCompile(`'[^']*'|\S+`), regexp.MustCompile(`^\S+ (\[?[A-Z]|-)`)
	var paths []string
	for _, cmd := range allCommands(newTool(console.Terminal{}, nil).root()) {
		paths = append(paths, strings.TrimPrefix(cmd.CommandPath(), "replictl "))
		if cmd.Example == "" && argument.MatchString(cmd.Use) {
			t.Errorf("%s has no example", cmd.CommandPath())
		}
		for line := range strings.Lines(cmd.Example) {
			typed, _, _ := strings.Cut(line, " > ")
			words := word.FindAllString(typed, -1)
			for i := range words {
				words[i] = strings.Trim(words[i], "'")
			}
			found, rest, err := newTool(console.Terminal{}, nil).root().Find(words[1:])
			if err == nil {
				err = found.ParseFlags(rest)
			}
			if err == nil {
				err = found.ValidateArgs(found.Flags().Args())
			}
			if err != nil || found.CommandPath() != cmd.CommandPath() {
				t.Errorf("%s: it runs %s: %v", line, found.CommandPath(), err)
			}
		}
	}
	for path := range examples {
		if !slices.Contains(paths, path) {
			t.Errorf("there is no command %s", path)
		}
	}
}

func TestTheHelpHasGroupsBeforeTheExitCodes(t *testing.T) {
	if out := offline(t).ok("--help"); !regexp.MustCompile(`(?s)\nRun playbooks:\n.*\n  run .*\nExit codes:\n`).MatchString(out) {
		t.Error(out)
	}
	for _, cmd := range newTool(console.Terminal{}, nil).root().Commands() {
		if cmd.GroupID == "" && cmd.Name() != "version" {
			t.Errorf("%s is in no group", cmd.Name())
		}
	}
}

func TestFlagsAreTheSameInEveryCommand(t *testing.T) {
	for _, cmd := range allCommands(newTool(console.Terminal{}, nil).root()) {
		if yes := cmd.Flags().Lookup("yes"); yes != nil && yes.Shorthand != "y" {
			t.Errorf("%s has no -y", cmd.CommandPath())
		}
		for _, name := range []string{"ttl", "wait-timeout", "since"} {
			if flag := cmd.Flags().Lookup(name); flag != nil && flag.Value.Set("1d12h") != nil {
				t.Errorf("--%s of %s takes no days", name, cmd.CommandPath())
			}
		}
	}
}
