package unit

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

// launch returns nil unless the service has one command, and its environment files can be read.
func (s *Service) launch() *supervisor.Launch {
	l, complete := s.surroundings()
	if len(s.Start) != 1 || !complete {
		return nil
	}
	args := s.Start[0].Args
	l.Args = Expand(args[min(1, len(args)):], l.Env)
	return l
}

// Variables returns the environment of the service, as far as it can be read.
func (s *Service) Variables() map[string]string {
	l, _ := s.surroundings()
	return l.Env
}

func (s *Service) surroundings() (_ *supervisor.Launch, complete bool) {
	l := &supervisor.Launch{Env: map[string]string{}, Dir: s.Dir, Origins: map[string]supervisor.Line{}}
	for _, assignment := range s.Environment {
		name, value, _ := strings.Cut(assignment, "=")
		l.Env[name] = value
	}
	for _, file := range s.EnvironmentFiles {
		for _, path := range machine.System().Glob(file.Path) {
			text, _, err := machine.System().ReadFile(path)
			if err != nil {
				return l, false
			}
			readVariables(l, path, string(text))
		}
	}
	return l, true
}

// variable matches what systemd expands in an argument.
var variable = regexp.MustCompile(`\$\{\w+\}|\$\$`)

// Expand replaces the variables in the arguments of a command as systemd does.
func Expand(args []string, env map[string]string) (expanded []string) {
	for _, arg := range args {
		if name, whole := strings.CutPrefix(arg, "$"); whole && !strings.ContainsAny(name, "{$") {
			expanded = append(expanded, machine.SplitWords(env[name])...)
		} else {
			expanded = append(expanded, variable.ReplaceAllStringFunc(arg, func(found string) string {
				return cmp.Or(env[strings.Trim(found, "${}")], map[string]string{"$$": "$"}[found])
			}))
		}
	}
	return expanded
}

// readVariables reads an environment file as systemd does. Only a whole line can be a comment.
func readVariables(l *supervisor.Launch, path, text string) {
	for line := 1; text != ""; {
		length := strings.IndexByte(text+"\n", '\n')
		if name, value, size := machine.Assignment(text); size > 0 {
			length, l.Env[name], l.Origins[name] = size, value, supervisor.Line{File: path, Number: line}
		}
		length = min(length+1, len(text))
		line, text = line+strings.Count(text[:length], "\n"), text[length:]
	}
}
