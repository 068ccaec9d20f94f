package conf

import (
	"slices"
	"strings"
)

// topic returns what a directive sets, if Restore may take the directive from a rewritten file. Otherwise it returns "".
func topic(words []string) string {
	if len(words) < 2 {
		return ""
	}
	switch name := strings.ToLower(words[0]); name {
	case "replicaof", "slaveof":
		return "replicaof"
	case "masterauth", "masteruser", "primaryauth", "primaryuser":
		return strings.Replace(name, "primary", "master", 1)
	case "user":
		return "user " + words[1]
	}
	return ""
}

// UnsavedLogins returns the logins that the files lack, for Restore. A server needs these logins to rejoin its cluster: its own
// login at the primary, and the given users. The user "default" is left out, because its line would override requirepass.
func (f *Files) UnsavedLogins(users ...string) []string {
	logins := []string{"masterauth", "masteruser"}
	for _, user := range users {
		if user != "" && user != "default" && f.FirstWord("aclfile") == "" {
			logins = append(logins, "user "+user)
		}
	}
	for _, d := range f.directives {
		saved := topic(append([]string{d.name}, d.args...))
		logins = slices.DeleteFunc(logins, func(login string) bool { return login == saved || d.name == "" })
	}
	return logins
}

// Restore undoes a CONFIG REWRITE of the main file. It returns the original text, but with the rewritten file's replicaof and
// logins. These lines come last, so that they override all included files.
func Restore(original, rewritten []byte, logins []string) []byte {
	var restored []byte
	copyLines := func(text []byte, wanted func(topic string) bool) {
		for line := range strings.Lines(string(text)) {
			if words, _ := splitLine(line); wanted(topic(words)) {
				restored = append(restored, strings.TrimSuffix(line, "\n")+"\n"...)
			}
		}
	}
	taken := func(topic string) bool { return topic == "replicaof" || slices.Contains(logins, topic) }
	copyLines(original, func(topic string) bool { return !taken(topic) })
	copyLines(rewritten, taken)
	return restored
}
