// Package cmdline puts the arguments of a step into the command line of an action, without a shell. The agent's file declares which values
// each may have. The agent enforces that, and the control plane applies the same rule before it starts a run.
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
	// maxValue bounds a value, and maxPattern a pattern, in bytes.
	maxValue   = 4096
	maxPattern = 1024
	// maxListed is how many choices an error names.
	maxListed = 10
)

var (
	// ValidName matches the name of an argument.
	ValidName   = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)
	placeholder = regexp.MustCompile(`\$\{args\.([^}]*)\}`)
)

// Argument declares the values that an argument may have. Its tags are for package config.
type Argument struct {
	Choices []string `key:"choices" usage:"the allowed values"`
	Pattern string   `key:"pattern" usage:"or a regular expression for the whole value"`
}

// Arguments are the declarations of one command, by name. A command without any has no placeholders: its words stay as they are.
type Arguments map[string]Argument

// Check returns what is wrong with the declarations, or with the places that the command has for them.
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
	compiled.Longest() // so that it finds the whole value if that matches
	return compiled, nil
}

// checkWord has the rules that no declaration lifts. An empty value would let what follows it begin the word.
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

// Value returns the text of a value, or why it is refused. Given is its JSON, or nil. Secret is true if it names a secret.
func (a Argument) Value(name string, given json.RawMessage, secret bool) (string, error) {
	value := string(given) // a number or a boolean stays as JSON writes it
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

// Fill returns the command with the values of args, a JSON object, in its placeholders. It never looks for placeholders in a value.
// Secrets has the JSON Pointers of the texts in args that name a secret.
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
