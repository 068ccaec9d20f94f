package record

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

const (
	maxPatterns = 100
	maxName     = 200
)

var nameForm = regexp.MustCompile(`^[^\s\p{C}]([^\p{C}]*[^\s\p{C}])?$`)

// CheckCallerName checks the name of a user, a group or a token. It refuses a name that a person could mistake for another.
func CheckCallerName(name string) error {
	if len(name) > maxName || !utf8.ValidString(name) || !nameForm.MatchString(name) {
		return fmt.Errorf("%q is not a valid name; use 1 to %d bytes of text, with no control characters and no leading or trailing spaces", CleanText(name, maxName), maxName)
	}
	return nil
}

var patternForm = regexp.MustCompile(`^[A-Za-z0-9._*?-]{1,253}$`)

// Check validates a requested binding.
func (b *Binding) Check() error {
	subjects := slices.DeleteFunc([]string{b.User, b.Group, b.Token}, func(name string) bool { return name == "" })
	switch {
	case len(subjects) != 1:
		return errors.New("a binding must name exactly one user, group or token name")
	case CheckCallerName(subjects[0]) != nil:
		return CheckCallerName(subjects[0])
	case !slices.Contains(Roles, b.Role):
		return fmt.Errorf("%q is not a role; the roles are %s", b.Role, joined(Roles))
	case b.Role == RoleDelegate && b.Token == "":
		return errors.New("the role delegate is for programs only: bind the role to the program's token name")
	}
	for what, patterns := range map[string][]string{"clusters": b.Clusters, "playbooks": b.Playbooks} {
		if len(patterns) == 0 || len(patterns) > maxPatterns {
			return fmt.Errorf("%s: name 1 to %d patterns; \"*\" is for all", what, maxPatterns)
		}
		for _, pattern := range patterns {
			if !patternForm.MatchString(pattern) {
				return fmt.Errorf("%s: %q is not a valid pattern; use letters (a to z), digits, ., _ and -, * for any characters and ? for one", what, pattern)
			}
		}
	}
	return nil
}

func joined(roles []Role) string {
	names := make([]string, len(roles))
	for i, role := range roles {
		names[i] = string(role)
	}
	return strings.Join(names, ", ")
}
