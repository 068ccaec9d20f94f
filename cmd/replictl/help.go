package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
)

// addGroup adds commands under one heading of the help.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
	}
	root.AddCommand(commands...)
}

// commandsFirst reorders the top-level help: the first paragraph of the description, then the commands, then the other paragraphs.
func commandsFirst(root *cobra.Command) {
	usual := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, args []string) {
		if cmd != root {
			usual(cmd, args)
			return
		}
		first, rest, _ := strings.Cut(root.Long, "\n\n")
		_, _ = fmt.Fprintf(root.OutOrStdout(), "%s\n\n%s\n%s\n", first, root.UsageString(), rest)
	})
}

// addExamples adds the examples to cmd and its subcommands, for the help and the man pages.
func addExamples(cmd *cobra.Command) {
	path := cmd.CommandPath()
	for _, rest := range examples[strings.TrimPrefix(path, "replictl ")] {
		cmd.Example = strings.TrimPrefix(cmd.Example+"\n  "+strings.TrimSpace(path+" "+rest), "\n")
	}
	for _, sub := range cmd.Commands() {
		addExamples(sub)
	}
}

// examples maps each command to the arguments of its examples. Every command that takes arguments needs an example.
var examples = map[string][]string{
	"apply":    {"-f restart.yaml", "-f playbooks/ --prune --label repo=dba"},
	"diff":     {"-f restart.yaml", "-f playbooks/ --prune --label repo=dba"},
	"validate": {"-f restart.yaml", "-f playbooks/ -R --offline"},
	"schema":   {"playbook > playbook.schema.json"},
	"plan":     {"builtin.restart -c orders", "-f restart.yaml -c orders", "upgrade -c orders -p version=7.2.5"},

	"run start":   {"builtin.restart -c orders --wait", "upgrade -c orders -p version=7.2.5 --node db-1", "builtin.restart -c orders --at 03:00"},
	"run list":    {"-A --since 7d", "--state RUNNING,PAUSED -o name"},
	"run get":     {"last", "01a298c5-56ab -o json"},
	"run plan":    {"last"},
	"run nodes":   {"last --state FAILED"},
	"run events":  {"last"},
	"run report":  {"last"},
	"run logs":    {"last", "last db-1 --follow"},
	"run watch":   {"last", "last -c orders --wait-timeout 10m"},
	"run pause":   {"last --reason 'peak traffic'"},
	"run resume":  {"last", "last --override limit --reason 'db-3 is being replaced'"},
	"run cancel":  {"last", "last --kill --reason 'the backup hangs'"},
	"run approve": {"01a298c5-56ab", "01a298c5-56ab --stage primaries"},
	"run confirm": {"last", "last --stage primaries"},
	"run reject":  {"01a298c5-56ab --reason 'not during the sale'"},
	"run retry":   {"last --wait", "last --node db-2", "last --revision latest"},
	"run resolve": {"last db-2 DONE --reason 'it has restarted and is in sync'"},

	"playbook list":      {"", "--builtin"},
	"playbook get":       {"builtin.restart", "upgrade --revision 3 > upgrade.yaml"},
	"playbook revisions": {"upgrade"},
	"playbook stats":     {"", "upgrade -c orders"},

	"schedule get":     {"nightly-backup"},
	"schedule delete":  {"nightly-backup"},
	"schedule suspend": {"nightly-backup"},
	"schedule resume":  {"nightly-backup"},

	"freeze create": {"incident -c orders --reason 'lost a disk'", "release -A --for 4h", "sale -l env=production --until '2026-12-29 03:00'"},
	"freeze get":    {"incident"},
	"freeze delete": {"incident"},

	"cluster list":    {"-l engine=redis,env!=staging"},
	"cluster get":     {"orders", "orders -o yaml > orders.yaml"},
	"cluster history": {"orders --since 12h"},
	"cluster compare": {"orders"},
	"cluster delete":  {"orders"},

	"node list":    {"-c orders", "-A -o wide"},
	"node get":     {"db-1 -c orders"},
	"node history": {"db-1 -c orders"},
	"node hold":    {"db-2 -c orders --for 2h --reason 'new disk'"},
	"node release": {"db-2 -c orders"},
	"node disable": {"db-3 -c orders --reason 'its disk is being replaced'"},
	"node enable":  {"db-3 -c orders"},
	"node forget":  {"db-3 -c orders"},

	"exec": {"version -c orders", "disk-free -c orders --node db-1 --node db-2 -o json"},

	"notify test":  {"chat"},
	"notify list":  {"", "chat"},
	"notify retry": {"chat", "chat last"},

	"context set":    {"production --server https://core.example:16016 --ca-file ca.crt"},
	"context use":    {"production"},
	"context delete": {"staging"},

	"auth can-i":        {"start -c orders --playbook builtin.restart"},
	"auth token create": {"pipeline --ttl 30d", "laptop --user alice"},
	"auth token revoke": {"5f2c9a71d03e8b46"},
	"auth bind":         {"operator --user alice --clusters 'orders-*'", "viewer --token dashboard"},
	"auth unbind":       {"9d41b7e20c6a3f58"},
	"audit":             {"--since 7d --caller alice", "--run last"},
}
