package conf

import (
	"errors"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/machine"
)

// This file expands the pattern of an include as glob(3) does in the locale C. Go's filepath.Glob differs in its character classes,
// in hidden files, and in the order of the results.

// maxEntries limits the directory entries that all patterns of a server may visit together.
const maxEntries = 20_000

var (
	errPattern     = errors.New("the pattern has a form that is not supported")
	errManyEntries = errors.New("the directories have too many entries")
)

func isPattern(name string) bool { return strings.ContainsAny(name, "*?[") }

// glob returns the sorted paths that match a pattern. A relative pattern begins in f.Dir.
func (f *Files) glob(pattern string) ([]string, error) {
	paths := []string{f.Dir}
	if filepath.IsAbs(pattern) {
		paths[0] = "/"
	}
	for part := range strings.SplitSeq(pattern, "/") {
		var found []string
		for _, dir := range paths {
			names, err := f.namesIn(dir, part)
			if err != nil {
				return nil, err
			}
			for _, name := range names {
				found = append(found, strings.TrimSuffix(dir, "/")+"/"+name) // filepath.Join would resolve ".." without regard to links
			}
		}
		paths = found
	}
	slices.Sort(paths)
	return paths, nil
}

// namesIn returns the names in a directory that match one part of a pattern.
func (f *Files) namesIn(dir, part string) ([]string, error) {
	if !isPattern(part) && !strings.Contains(part, `\`) {
		_, err := f.view.Lstat(dir + "/" + part)
		if machine.IsAbsent(err) {
			f.noteChange(dir) // the entry may have been removed
			return nil, nil
		}
		return []string{part}, err
	}
	matcher, err := compilePart(part)
	if err != nil {
		return nil, err
	}
	names, err := f.view.Names(dir, maxEntries)
	if machine.IsAbsent(err) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	f.noteChange(dir) // a file may have been removed
	f.entries += len(names) + 1
	if f.entries > maxEntries {
		return nil, errManyEntries
	}
	wantsHidden := strings.HasPrefix(strings.TrimPrefix(part, `\`), ".")
	return slices.DeleteFunc(append(names, ".", ".."), func(name string) bool { return name[0] == '.' && !wantsHidden || !matcher.MatchString(name) }), nil
}

// bracket matches a bracket expression at the start of a text. Its groups are the negation and the members.
var bracket = regexp.MustCompile(`^\[([!^]?)(\]?(?:\[:[a-z]+:\]|[^\]\[\\])*)\]`)

// compilePart translates one part of a pattern. It rejects the rare forms of brackets, such as [[=a=]].
func compilePart(part string) (*regexp.Regexp, error) {
	var expression strings.Builder
	for i := 0; i < len(part); i++ {
		switch c := part[i]; {
		case c == '*':
			expression.WriteString(".*")
		case c == '?':
			expression.WriteString(".")
		case c == '[' && strings.Contains(part[i:], "]"):
			groups := bracket.FindStringSubmatch(part[i:])
			if groups == nil || groups[2] == "" {
				return nil, errPattern
			}
			expression.WriteString("[" + strings.Replace(groups[1], "!", "^", 1) + groups[2] + "]")
			i += len(groups[0]) - 1
		case c == '\\' && i+1 < len(part):
			i++
			fallthrough
		default:
			expression.WriteString(regexp.QuoteMeta(part[i : i+1]))
		}
	}
	matcher, err := regexp.Compile("(?s)^" + expression.String() + "$")
	if err != nil { // that error would quote the pattern
		return nil, errPattern
	}
	return matcher, nil
}
