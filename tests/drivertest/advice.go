package drivertest

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Advice is one command or edit that the product advises, and the way to carry it out.
type Advice struct {
	// Pattern is a regular expression that finds the advice in an output. Each run of white space in the output counts as one space.
	Pattern string
	// Follow carries the advice out. It gets the text of each group of Pattern, or the whole match if Pattern has no group. It must
	// take the command, the file, the setting and the value from these parts, so that wrong advice fails the test.
	Follow func(f *Fleet, c Cluster, parts []string)
}

// Replictl returns advice that is a replictl command. The pattern, or its only group, matches the command's arguments.
func Replictl(pattern string) Advice {
	return Advice{pattern, func(f *Fleet, _ Cluster, parts []string) { f.Do(strings.Fields(parts[0])...) }}
}

// Arguments returns advice to plan and start the run of a Drift with more arguments, such as "-p primary_first=true". The pattern, or
// its only group, matches those arguments.
func Arguments(pattern string) Advice {
	return Advice{pattern, func(f *Fleet, _ Cluster, parts []string) {
		f.advisedArgs = append(f.advisedArgs, strings.Fields(parts[0])...)
	}}
}

// Follow waits until the output of a replictl command, such as "run get last", has the advice. It then carries the advice out. The
// caller checks that the problem is gone. The cluster is only passed on to Advice.Follow, and may be nil.
func (f *Fleet) Follow(advice Advice, c Cluster, args ...string) {
	f.T.Helper()
	f.FollowIn(advice, c, func() string {
		printed := f.Try("", nil, args...)
		return printed.Stdout + printed.Stderr
	})
}

// FollowIn works like Follow, for any other output, such as that of repliagent check. It calls read() until the advice appears.
func (f *Fleet) FollowIn(advice Advice, c Cluster, read func() string) {
	f.T.Helper()
	pattern := regexp.MustCompile(advice.Pattern)
	var parts []string
	f.Timeout.For(f.T, "the operator is advised to "+advice.Pattern, func() error {
		screen := read()
		if parts = pattern.FindStringSubmatch(oneLine(screen)); parts == nil {
			return fmt.Errorf("the operator reads:\n%s", screen)
		}
		return nil
	})
	f.T.Logf("following the advice %q", parts[0])
	advice.Follow(f, c, parts[min(1, pattern.NumSubexp()):])
}

// EditFile replaces the lines of a file with what edit() returns. The lines have no line ends.
func (f *Fleet) EditFile(path string, edit func(lines []string) []string) {
	f.T.Helper()
	content, err := os.ReadFile(path)
	f.Must(err)
	lines := edit(strings.Split(strings.TrimSuffix(string(content), "\n"), "\n"))
	f.Must(os.WriteFile(path, []byte(strings.Join(lines, "\n")+"\n"), 0o644))
}

// RemoveLine removes one line from a file. The number is text, as it stands in the advice, and counts from 1.
func (f *Fleet) RemoveLine(path, number string) {
	f.T.Helper()
	f.EditFile(path, func(lines []string) []string {
		n, err := strconv.Atoi(number)
		if err != nil || n < 1 || n > len(lines) {
			f.T.Fatalf("want one of the %d lines of %s; got line %q", len(lines), path, number)
		}
		return slices.Delete(lines, n-1, n)
	})
}

// oneLine undoes the wrapping and the alignment of an output.
func oneLine(printed string) string { return strings.Join(strings.Fields(printed), " ") }
