package cmdline

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// These patterns match common programs that execute their arguments. They cannot be complete, but they keep a config file from
// exposing a shell by accident.
var (
	shell = regexp.MustCompile(`^(a|ba|c|da|fi|k|mk|rba|tc|z)?sh$`)
	// runner matches programs whose first operand is code, or another program.
	runner = regexp.MustCompile(`^((python|perl|ruby|php|lua|tclsh)[0-9.]*|node|nodejs|[gmn]?awk|sed|busybox|` +
		`env|sudo|doas|runuser|setpriv|nice|ionice|nohup|setsid|stdbuf|time|xargs|nsenter|unshare|systemd-run)$`)
	// lateRunner matches programs whose second operand is another program.
	lateRunner = regexp.MustCompile(`^(timeout|flock|chroot|taskset|chrt|gosu|su-exec)$`)
	// joiner matches programs that may give all their operands to a shell.
	joiner     = regexp.MustCompile(`^(su|sg|ssh|watch)$`)
	scriptFlag = regexp.MustCompile(`^-[a-z]*c$`)
	scriptName = regexp.MustCompile(`^\S+\.(sh|bash|py|pl|rb|js|lua)$`)
)

const viaShell = `to give a shell a value, write [sh, -c, 'program "$1"', sh, "${args.NAME}"]`

// checkPlace returns an error if a value substituted into command[at] would be run as code, or would choose the program to run.
func checkPlace(command []string, at int) error {
	if at == 0 {
		return errors.New("cannot be in the program's name; use a fixed name")
	}
	if strings.ContainsFunc(command[at], unicode.IsSpace) {
		return errors.New("cannot be in a word with spaces, which is probably a script; " + viaShell)
	}
	wrapped := false // true after a wrapper such as sudo, when any later word may be a program name
	inShell := false // true if the last wrapper was a shell
	for i, word := range command[:at] {
		name := filepath.Base(word)
		isZero := inShell && i > 2 && scriptFlag.MatchString(command[i-2]) // true for the word after "sh -c SCRIPT", which becomes $0
		if isZero || i > 0 && !wrapped && !shell.MatchString(name) {
			continue
		}
		if end := endOfCode(name, command[i+1:]); end >= 0 {
			if at <= i+1+end {
				return fmt.Errorf("cannot be where %s could run it as code; put the argument after the script or program, "+
					"and write -- before the script or program; %s", name, viaShell)
			}
			wrapped, inShell = true, shell.MatchString(name)
		}
	}
	return nil
}

// endOfCode returns the index of the last argument that can affect which code the program executes, or -1 if the program does not
// execute its arguments. The program's options are unknown, so every option is assumed to take a value.
func endOfCode(program string, words []string) int {
	operands := 1
	switch {
	case joiner.MatchString(program), program == "runuser" && !slices.ContainsFunc(words, namesUser):
		return len(words)
	case lateRunner.MatchString(program):
		operands = 2
	case !shell.MatchString(program) && !runner.MatchString(program):
		return -1
	}
	options, isValue := true, false
	for i, word := range words {
		switch {
		case options && word == "--":
			options, isValue = false, false
		case options && (strings.HasPrefix(word, "-") || strings.HasPrefix(word, "+")):
			isValue = !strings.Contains(word, "=")
		case isValue && !scriptName.MatchString(word):
			isValue = false
		case strings.Contains(word, "=") && (program == "env" || program == "sudo"): // a variable, such as LD_PRELOAD
		case operands > 1:
			operands, isValue = operands-1, false
		default:
			return i
		}
	}
	return len(words)
}

func namesUser(word string) bool { return word == "-u" || strings.HasPrefix(word, "--user") }
