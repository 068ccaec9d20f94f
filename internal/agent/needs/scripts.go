package needs

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// SetAtStart returns a function that reports whether a command or a script which runs at each start names a setting. The server's files then do not
// tell its next value. A script that has been edited since the start does not count, because it has not given the present value.
func (l *List) SetAtStart() func(setting string) bool {
	const maxScript = 1 << 20
	var lines []string
	read := func(path string) {
		if info, err := l.View.Stat(path); filepath.IsAbs(path) && err == nil && info.Size() < maxScript && !l.Edited(path) {
			if text, _, _ := l.View.ReadFile(path); !slices.Contains(text, 0) { // a program names all settings
				lines = append(lines, strings.Split(string(text), "\n")...)
			}
		}
	}
	for _, path := range l.Scripts {
		read(path)
	}
	if l.Definition != nil && !l.DefinitionChanged() {
		for _, command := range l.Definition.After {
			lines = append(lines, strings.Join(command.Args, " "))
			for _, word := range machine.SplitWords(lines[len(lines)-1]) {
				read(word)
			}
		}
	}
	return func(setting string) bool {
		sets := regexp.MustCompile(`(?i)^[^#]*\bset\b[^#]*[^\w-]` + regexp.QuoteMeta(setting) + `[^\w-]`)
		return slices.ContainsFunc(lines, func(line string) bool { return !strings.HasPrefix(line, "--") && sets.MatchString(line) })
	}
}
