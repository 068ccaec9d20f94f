package usage

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/replicante-io/playbooks/internal/escape"
	"github.com/replicante-io/playbooks/internal/spelling"
)

// maxMeant is the maximum number of commands in a "did you mean" hint.
const maxMeant = 5

// Synonyms maps verbs from other tools to the equivalent replictl commands. Each value is a command's last word or its full path.
var Synonyms = map[string][]string{
	"backup":   {"run start"},
	"campaign": {"run start", "run list", "playbook list"},
	"check":    {"validate"},
	"config":   {"context"},
	"create":   {"apply", "create"},
	"describe": {"get"},
	"edit":     {"apply"},
	"follow":   {"watch"},
	"get":      {"get", "list"},
	"info":     {"get"},
	"inspect":  {"get"},
	"kill":     {"cancel"},
	"lint":     {"validate"},
	"ls":       {"list"},
	"output":   {"logs"},
	"ps":       {"list"},
	"remove":   {"delete", "forget"},
	"restart":  {"run start"},
	"rm":       {"delete", "forget"},
	"show":     {"get"},
	"status":   {"run get", "node get", "node list", "schedule get", "replica list"},
	"stop":     {"cancel", "pause", "suspend"},
	"tail":     {"watch", "logs"},
	"upgrade":  {"run start"},
}

// elsewhere maps a subcommand that users try in the wrong group, as in "playbook apply", to the correct command.
var elsewhere = map[string]string{
	"add": "apply", "apply": "apply", "create": "apply", "edit": "apply", "update": "apply", "check": "validate", "validate": "validate",
	"plan": "plan", "run": "run start", "start": "run start",
}

// commandHint returns the hint to append to the error about the unknown subcommand args[0].
func commandHint(cmd *cobra.Command, args []string) string {
	word, alike := strings.ToLower(args[0]), meant(cmd, args)
	switch {
	case cmd.Name() == "playbook" && slices.Contains([]string{"delete", "remove", "rm"}, word):
		return "; playbooks are kept, because runs, campaigns and schedules refer to their revisions"
	case cmd.Name() == "node" && word == "delete":
		return "; did you mean forget?"
	case len(alike) > 0:
		return "; did you mean " + either(alike) + "?"
	case !cmd.HasParent():
		return ""
	case elsewhere[word] != "" && slices.Contains([]string{"playbook", "schedule", "freeze", "cluster"}, cmd.Name()):
		return "; did you mean replictl " + elsewhere[word] + "?"
	case word == "logs":
		return "; did you mean replictl run logs?"
	case cmd.Name() == "run":
		return "; to run a playbook of that name: replictl run start " + escape.Shell(args[0])
	}
	var own []string
	for _, sub := range cmd.Commands() {
		own = append(own, sub.Name())
	}
	return "\n  Use " + either(own)
}

// meant returns the commands that the user probably meant, given that args[0] is not a subcommand of cmd. It searches all commands
// below cmd.
func meant(cmd *cobra.Command, args []string) []string {
	word := strings.ToLower(args[0])
	if group := subcommand(cmd, word); group != "" { // such as "nodes" for "node"
		return []string{group}
	}
	names, known := Synonyms[word]
	if !known {
		names = []string{word}
	}
	found := commandsNamed(cmd, names)
	if len(found) > 0 && len(args) > 1 { // such as "delete schedule NAME" or "get runs"
		if group := subcommand(cmd, strings.ToLower(args[1])); group != "" {
			found = slices.DeleteFunc(found, func(path string) bool { return !strings.HasPrefix(path, group+" ") })
			if len(found) == 0 {
				return []string{group}
			}
		}
	}
	if len(found) == 0 {
		found = cmd.SuggestionsFor(args[0])
	}
	if len(found) == 0 {
		found = commandsNamed(cmd, []string{spelling.Nearest(word, commandNames(cmd))})
	}
	return found[:min(len(found), maxMeant)]
}

// subcommand returns the subcommand of cmd that matches the word in its singular or plural form, or "".
func subcommand(cmd *cobra.Command, word string) string {
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() && (sub.Name() == word || sub.Name()+"s" == word) {
			return sub.Name()
		}
	}
	return ""
}

// commandsNamed returns the commands below cmd that have these names, as paths relative to cmd. The paths are sorted in the order
// of the given names, and then by commandRank.
func commandsNamed(cmd *cobra.Command, names []string) []string {
	var found []string
	for _, name := range names {
		var same []string
		eachBelow(cmd, func(sub *cobra.Command) {
			full := strings.TrimPrefix(sub.CommandPath(), sub.Root().Name()+" ")
			if sub.Name() == name || full == name || sub.Name()+"s" == name {
				same = append(same, strings.TrimPrefix(sub.CommandPath(), cmd.CommandPath()+" "))
			}
		})
		slices.SortStableFunc(same, func(a, b string) int { return cmp.Compare(commandRank(a), commandRank(b)) })
		found = append(found, same...)
	}
	return found
}

// commandRank orders commands by how often they are needed.
func commandRank(path string) int {
	group, _, _ := strings.Cut(path, " ")
	if i := slices.Index([]string{"run", "node", "playbook", "schedule", "freeze", "cluster"}, group); i >= 0 {
		return i
	}
	return maxMeant + 1
}

func commandNames(cmd *cobra.Command) []string {
	var names []string
	eachBelow(cmd, func(sub *cobra.Command) { names = append(names, sub.Name()) })
	return names
}

func eachBelow(cmd *cobra.Command, do func(*cobra.Command)) {
	for _, sub := range cmd.Commands() {
		if sub.IsAvailableCommand() && sub.Name() != "completion" {
			do(sub)
			eachBelow(sub, do)
		}
	}
}

// either formats words as a list of alternatives.
func either(words []string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + " or " + words[last]
}

// numberInName matches a number without its leading zeros.
var numberInName = regexp.MustCompile(`[1-9][0-9]*`)

// NameHint returns a "did you mean" hint for a misspelt name, or "". It never suggests a name with different numbers, because db-4
// is another node, not a typo for db-1.
func NameHint(name string, known []string) string {
	if slices.Contains(known, name) {
		return ""
	}
	numbers := numberInName.FindAllString(name, -1)
	return spelling.Hint(name, slices.DeleteFunc(slices.Clone(known), func(other string) bool {
		return !slices.Equal(numbers, numberInName.FindAllString(other, -1))
	}))
}

// WithAdvice adds a line with the next step to an error. The advice is a whole sentence.
func WithAdvice(err error, advice string) error { return fmt.Errorf("%w\n  %s", err, advice) }
