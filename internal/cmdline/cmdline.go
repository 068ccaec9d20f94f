// Package cmdline substitutes a step's arguments into the command line of an action, without a shell. The agent's config file declares the
// allowed values of each argument. The agent enforces the declarations, and the control plane also checks them before it starts a run.
package cmdline

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

const (
	// maxValue and maxPattern are the maximum lengths of a value and a pattern, in bytes.
	maxValue   = 4096
	maxPattern = 1024
	// maxListed is the maximum number of choices listed in an error message.
	maxListed = 10
)

var (
	// ValidName matches the name of an argument.
	ValidName   = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
	placeholder = regexp.MustCompile(`\$\{args\.([^}]*)\}`)
)

// Argument declares the values that an argument may have. Package config reads its struct tags.
type Argument struct {
	Choices []string `key:"choices" usage:"the allowed values"`
	Pattern string   `key:"pattern" usage:"a regular expression that the whole value must match; use it instead of choices"`
}

// Arguments holds the argument declarations of one command, by name. If a command declares none, nothing is substituted in it.
type Arguments map[string]Argument

// Check validates the declarations, and the positions of their placeholders in the command line.
func (declared Arguments) Check(command []string) error {
	if len(declared) == 0 {
		return nil
	}
	used := map[string]bool{}
	for i, word := range command {
		for _, found := range placeholder.FindAllStringSubmatch(word, -1) {
			if _, known := declared[found[1]]; !known {
				return fmt.Errorf("the command has %s, which is not declared; add %q to args", found[0], found[1])
			}
			if err := checkPlace(command, i); err != nil {
				return fmt.Errorf("%s %w", found[0], err)
			}
			used[found[1]] = true
		}
	}
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		if !ValidName.MatchString(name) {
			return fmt.Errorf("%q is not a valid name of an argument; use letters, digits and '_'", name)
		}
		if err := declared[name].check(); err != nil {
			return fmt.Errorf("argument %s %w", name, err)
		}
		if !used[name] {
			return fmt.Errorf("argument %s is not in the command; write \"${args.%[1]s}\" there, or remove it", name)
		}
	}
	return nil
}

func (a Argument) check() error {
	if (len(a.Choices) == 0) == (a.Pattern == "") {
		return errors.New("needs either choices or pattern; write for example {choices: [fast, slow]} or {pattern: '[0-9]+'}")
	}
	for _, choice := range a.Choices {
		if err := checkWord(choice); err != nil {
			return fmt.Errorf("has the choice %.60q, but a value %w", choice, err)
		}
	}
	_, err := compile(a.Pattern)
	return err
}

func compile(pattern string) (*regexp.Regexp, error) {
	if len(pattern) > maxPattern {
		return nil, fmt.Errorf("has a pattern of more than %d bytes; shorten it", maxPattern)
	}
	compiled, err := regexp.Compile(pattern)
	if err != nil {
		return nil, fmt.Errorf("has a pattern that is not a regular expression: %w", err)
	}
	compiled.Longest() // so that FindString returns the whole value if the whole value matches
	return compiled, nil
}

// checkWord applies the rules that hold regardless of the declaration. It rejects an empty value, because "${args.a}-x" would then
// turn into the option -x.
func checkWord(value string) error {
	switch {
	case value == "":
		return errors.New("cannot be empty")
	case value[0] == '-':
		return errors.New("cannot begin with -")
	case len(value) > maxValue:
		return fmt.Errorf("cannot be longer than %d bytes", maxValue)
	case strings.ContainsFunc(value, unicode.IsControl):
		return errors.New("cannot contain a line break or another control character")
	}
	return nil
}

// Value validates an argument's value and returns it as a string. The parameter "given" is the value as JSON, or nil if it is
// missing. The parameter "secret" is true if the value refers to a secret.
func (a Argument) Value(name string, given json.RawMessage, secret bool) (string, error) {
	value := string(given) // numbers and booleans keep their JSON form
	switch {
	case secret:
		return "", fmt.Errorf("argument %s cannot contain a secret, because every user of the machine can read a command line", name)
	case value == "" || value == "null":
		return "", fmt.Errorf("argument %s is missing; it %s", name, a.rule())
	case value[0] == '{' || value[0] == '[':
		return "", fmt.Errorf("argument %s must be one value, not a list or a mapping", name)
	case value[0] == '"':
		if err := json.Unmarshal(given, &value); err != nil {
			return "", fmt.Errorf("argument %s: %w", name, err)
		}
	}
	if err := checkWord(value); err != nil {
		return "", fmt.Errorf("argument %s is %.60q, but %w", name, value, err)
	}
	if !a.allows(value) {
		return "", fmt.Errorf("argument %s is %.60q, but %s", name, value, a.rule())
	}
	return value, nil
}

func (a Argument) allows(value string) bool {
	if a.Pattern == "" {
		return slices.Contains(a.Choices, value)
	}
	pattern, err := compile(a.Pattern)
	return err == nil && pattern.FindString(value) == value
}

func (a Argument) rule() string {
	if a.Pattern != "" {
		return "must match " + a.Pattern
	}
	if len(a.Choices) > maxListed {
		return fmt.Sprintf("must be one of %s and %d more", strings.Join(a.Choices[:maxListed], ", "), len(a.Choices)-maxListed)
	}
	return "must be one of " + strings.Join(a.Choices, ", ")
}

// Fill returns the command line with its placeholders replaced by the values in args, a JSON object. Placeholders inside a value
// are not expanded. The parameter "secrets" holds a JSON Pointer to each string in args that refers to a secret.
func (declared Arguments) Fill(command []string, args json.RawMessage, secrets []string) ([]string, error) {
	if len(declared) == 0 {
		return command, nil
	}
	var given map[string]json.RawMessage
	if len(args) > 0 && json.Unmarshal(args, &given) != nil {
		return nil, errors.New("args must be an object like {name: value}")
	}
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		value, err := declared[name].Value(name, given[name], slices.Contains(secrets, "/"+name))
		if err != nil {
			return nil, err
		}
		pairs = append(pairs, "${args."+name+"}", value)
	}
	filled, values := slices.Clone(command), strings.NewReplacer(pairs...)
	for i := range filled {
		filled[i] = values.Replace(filled[i])
	}
	return filled, nil
}
