package main

import (
	"fmt"
	"path"
	"slices"
	"strings"
)

// selection is what the command line asks for. An empty field restricts nothing.
type selection struct {
	lanes, parts, packages []string
}

// choose returns the selected parts, in the order of the list.
func (l *list) choose(s selection) ([]*part, error) {
	var laneNames []string
	for _, lane := range l.lanes {
		laneNames = append(laneNames, lane.Name)
	}
	for _, name := range s.lanes {
		if !slices.Contains(laneNames, name) {
			return nil, fmt.Errorf("there is no lane %q; there are: %s", name, strings.Join(laneNames, " "))
		}
	}
	parts := keep(l.parts, func(p *part) bool { return len(s.lanes) == 0 || slices.Contains(s.lanes, p.lane) })
	parts, err := byName(parts, s.parts)
	if err != nil {
		for _, name := range s.parts {
			if p := l.part(name); p != nil && len(s.lanes) > 0 && !slices.Contains(s.lanes, p.lane) {
				return nil, fmt.Errorf("part %s is in the lane %s; run: tools/gotest -parts %[1]s", name, p.lane)
			}
		}
		return nil, err
	}
	return l.byPackage(parts, s.packages)
}

// isCalled is true for the part's name, and for its first words: "redis" selects redis-suite.
func (p *part) isCalled(name string) bool { return strings.HasPrefix(p.Name+"-", name+"-") }

// byName selects parts by their names. A name that no part has selects the tests in the folders of that name.
func byName(parts []*part, names []string) (chosen []*part, err error) {
	if len(names) == 0 {
		return parts, nil
	}
	var folders []string
	for _, name := range names {
		if slices.ContainsFunc(parts, func(p *part) bool { return p.isCalled(name) }) {
			continue
		}
		if len(narrow(parts, inFolders(name))) == 0 {
			return nil, fmt.Errorf("there is no part %q; there are: %s", name, strings.Join(namesOf(parts), " "))
		}
		folders = append(folders, name)
	}
	for _, p := range parts {
		if slices.ContainsFunc(names, p.isCalled) {
			chosen = append(chosen, p)
		} else {
			chosen = append(chosen, narrow([]*part{p}, inFolders(folders...))...)
		}
	}
	return chosen, nil
}

// byPackage narrows parts to packages. It never silently leaves out a package that the user has named.
func (l *list) byPackage(parts []*part, patterns []string) ([]*part, error) {
	if len(patterns) == 0 {
		return parts, nil
	}
	for _, pattern := range patterns {
		if strings.HasPrefix(pattern, "-") {
			return nil, fmt.Errorf("%s is no package; put the flags of gotest first, and those of go test after --", pattern)
		}
		if len(narrow(parts, matching(pattern))) > 0 {
			continue
		}
		if others := narrow(l.parts, matching(pattern)); len(others) > 0 {
			return nil, fmt.Errorf("the tests of %s are in other parts; run: tools/gotest -parts %s %[1]s", pattern, others[0].Name)
		}
		return nil, fmt.Errorf("there are no tests in %s", pattern)
	}
	return narrow(parts, matching(patterns...)), nil
}

func inFolders(names ...string) func(test) bool {
	return func(t test) bool {
		return slices.ContainsFunc(strings.Split(t.dir(), "/"), func(folder string) bool { return slices.Contains(names, folder) })
	}
}

func matching(patterns ...string) func(test) bool {
	return func(t test) bool {
		return slices.ContainsFunc(patterns, func(pattern string) bool { return precision(path.Clean(pattern), t) > 0 })
	}
}

// narrow returns copies of the parts with only the wanted tests. It leaves out the parts without such tests.
func narrow(parts []*part, wanted func(test) bool) (narrowed []*part) {
	for _, p := range parts {
		less := *p
		if less.chosen = keep(p.chosen, wanted); len(less.chosen) > 0 {
			less.narrowed = p.narrowed || len(less.chosen) < len(p.chosen)
			narrowed = append(narrowed, &less)
		}
	}
	return narrowed
}

// withNeeds adds the parts that the given parts need. It keeps the order of the list.
func (l *list) withNeeds(parts []*part) (all []*part) {
	var add func(*part)
	add = func(p *part) {
		for _, name := range p.Needs {
			add(l.part(name))
		}
		if !slices.Contains(namesOf(all), p.Name) {
			all = append(all, p)
		}
	}
	for _, p := range parts {
		add(p)
	}
	order := namesOf(l.parts)
	slices.SortFunc(all, func(a, b *part) int { return slices.Index(order, a.Name) - slices.Index(order, b.Name) })
	return all
}

func namesOf(parts []*part) (names []string) {
	for _, p := range parts {
		names = append(names, p.Name)
	}
	return names
}
