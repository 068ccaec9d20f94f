package conf

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
)

// This file finds the errors in ACL rules. A single one keeps the server from starting.

var (
	passwordHash = regexp.MustCompile(`^#[0-9a-f]{64}$`)
	aclFlags     = strings.Fields(`on off nopass resetpass reset allkeys resetkeys allchannels resetchannels allcommands nocommands sanitize-payload
		skip-sanitize-payload clearselectors alldbs resetdbs`)
	aclCategories = strings.Fields(`all keyspace read write set sortedset list hash string bitmap hyperloglog geo stream pubsub admin fast slow blocking dangerous
		connection transaction scripting`)
)

// ruleError describes the first error in the rules of a user, or returns "". Modules and later releases bring further names.
func (e *evaluation) ruleError(rules []string) string {
	knowsAll := e.table.exact && e.Complete && !e.hasModules
	all := map[byte]bool{} // whether the user has all keys (~) and all channels (&)
	for _, rule := range rules {
		rule = cmp.Or(map[string]string{"allkeys": "~*", "allchannels": "&*"}[strings.ToLower(rule)], rule)
		name := strings.ToLower(rule)
		if name == "" || name[0] == '(' { // a selector has rules of its own
			return ""
		}
		switch sign := name[0]; {
		case sign == '#' && !passwordHash.MatchString(rule):
			return "has a comment or an invalid password hash in an ACL rule"
		case (sign == '~' || sign == '&') && all[sign] && name[1:] != "*":
			return "has a pattern in an ACL rule after one that allows everything"
		case sign == '~' || sign == '&':
			all[sign] = name[1:] == "*"
		case strings.HasPrefix(name, "reset"):
			all['~'], all['&'] = all['~'] && name != "reset" && name != "resetkeys", all['&'] && name != "reset" && name != "resetchannels"
		case !knowsAll || strings.ContainsAny(name[:1], "><#!%") || strings.ContainsAny(name, ".="):
		case sign != '+' && sign != '-':
			if !slices.Contains(aclFlags, name) {
				return "has an unknown word in an ACL rule; a password needs > before it"
			}
		case strings.HasPrefix(name[1:], "@"):
			if !slices.Contains(aclCategories, name[2:]) && e.files.version.Major < 8 {
				return "has an unknown category in an ACL rule"
			}
		default:
			if command, _, _ := strings.Cut(name[1:], "|"); !IsCommand(command) && !e.newNames[command] {
				return "has an unknown command in an ACL rule"
			}
		}
	}
	return ""
}

// checkUsers checks the user lines and the aclfile, once all modules and renamed commands are known.
func (e *evaluation) checkUsers() {
	e.files.Each("user", func(args []string, at Place) {
		if what := e.ruleError(args[1:]); what != "" {
			e.reject(at, "user", what, true)
		}
	})
	at, seen := Place{File: e.Values.Path("aclfile")}, map[string]bool{}
	text, _, _ := e.view.ReadFile(at.File) // the needs have that file
	for line := range strings.Lines(string(text)) {
		at.Line++
		var what string
		switch words := strings.Split(strings.Trim(line, blanks), " "); {
		case words[0] == "", isComment(line) && e.files.version.Major >= 8: // some later releases allow comments
		case words[0] != "user" || len(words) < 2:
			what = "does not begin with the word user; an aclfile allows no comments"
		case seen[words[1]] && e.files.version.Major >= 7:
			what = "declares a user for the second time"
		default:
			seen[words[1]], what = true, e.ruleError(slices.DeleteFunc(words[2:], func(word string) bool { return word == "" }))
		}
		if what != "" {
			e.aclFile = append(e.aclFile, Problem{Place: at, Setting: "aclfile", What: what, Fatal: !e.server.Replaced})
			return
		}
	}
}
