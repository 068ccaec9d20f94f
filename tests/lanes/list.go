package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"gopkg.in/yaml.v3"
)

// listFile has the lanes, and explains their keys.
const listFile = "tests/lanes.yaml"

// budgetCores is the size of the machine for which budgets and limits are written.
const budgetCores = 2

type lane struct {
	Name     string `yaml:"lane"`
	Limit    time.Duration
	JobLimit time.Duration `yaml:"job_limit"`
	Parts    []*part
}

// part is a shell command, or one call of go test.
type part struct {
	Name                   string `yaml:"part"`
	Budget                 time.Duration
	Cores                  float64
	Needs                  []string
	Env                    map[string]string
	Run                    string
	Tags                   []string
	Tests, Repeats, Except []string
	Race                   bool
	Flags                  []string

	lane     string
	chosen   []test // in the order of the entries
	narrowed bool   // true if the command line has changed what the part runs
}

// list is the checked content of listFile.
type list struct {
	lanes []lane
	parts []*part
	tests []test
}

// readList reads the lanes, and assigns each test to its part. The error names everything that is wrong.
func readList() (*list, error) {
	text, err := os.ReadFile(listFile)
	if err != nil {
		return nil, err
	}
	l, decoder := &list{}, yaml.NewDecoder(bytes.NewReader(text))
	decoder.KnownFields(true)
	if err := decoder.Decode(&l.lanes); err != nil {
		return nil, fmt.Errorf("%s: %w", listFile, err)
	}
	if l.tests, err = findTests(); err != nil {
		return nil, err
	}
	var problems []error
	for _, lane := range l.lanes {
		if slices.Contains(lane.Parts, nil) {
			return nil, fmt.Errorf("%s: lane %s has an empty part", listFile, lane.Name)
		}
		for _, p := range lane.Parts {
			p.lane = lane.Name
			problems = append(problems, l.add(p))
		}
		problems = append(problems, lane.checkBudgets())
	}
	if err := errors.Join(append(problems, l.assign()...)...); err != nil {
		return nil, fmt.Errorf("correct %s:\n%w", listFile, err)
	}
	return l, nil
}

var partName = regexp.MustCompile(`^[a-z0-9][a-z0-9.-]*$`)

func (l *list) add(p *part) error {
	taken := l.part(p.Name) != nil
	unknown := slices.IndexFunc(p.Needs, func(name string) bool { return l.part(name) == nil })
	l.parts = append(l.parts, p)
	if p.Tags == nil {
		p.Tags = []string{noTag}
	}
	switch {
	case taken || !partName.MatchString(p.Name):
		return fmt.Errorf("part %q needs a name of its own, in lower case and without spaces", p.Name)
	case unknown >= 0:
		return fmt.Errorf("part %s needs %s, which is not a part above it", p.Name, p.Needs[unknown])
	case p.Budget <= 0 || p.Cores < 0:
		return fmt.Errorf("part %s needs a budget such as 5m, and cores of 0 or more", p.Name)
	case (p.Run == "") == (len(p.Tests)+len(p.Repeats) == 0):
		return fmt.Errorf("part %s needs either run, or tests or repeats", p.Name)
	}
	return nil
}

// part returns nil if no part has the name.
func (l *list) part(name string) *part {
	if at := slices.IndexFunc(l.parts, func(p *part) bool { return p.Name == name }); at >= 0 {
		return l.parts[at]
	}
	return nil
}

func (l lane) checkBudgets() error {
	var sum time.Duration
	for _, p := range l.Parts {
		if limit := cmp.Or(l.JobLimit, l.Limit); limit > 0 && p.Budget > limit {
			return fmt.Errorf("the budget of part %s is more than the %s of lane %s; split the part", p.Name, limit, l.Name)
		}
		sum += time.Duration(float64(p.Budget) * min(p.Cores/budgetCores, 1))
	}
	if l.Limit > 0 && sum > l.Limit {
		return fmt.Errorf("the budgets of lane %s need %s on two cores, and its limit is %s; move or shorten tests", l.Name, sum.Round(time.Second), l.Limit)
	}
	return nil
}

// precision says how exactly an entry names a test. It is 0 if the entry does not match. A name beats a file, a file beats its
// folder, and a folder beats the folders above it.
func precision(entry string, t test) int {
	const folder, file, name = 1000, 1001, 1002
	entry = strings.TrimPrefix(entry, "./")
	switch above, isTree := strings.CutSuffix(entry, "..."); {
	case entry == t.dir()+" "+t.name:
		return name
	case entry == t.file:
		return file
	case entry == t.dir():
		return folder
	case isTree && strings.HasPrefix(t.file, above):
		return 1 + len(above)
	}
	return 0
}

// claim is one entry of a part's tests.
type claim struct{ part, entry string }

// claims returns the most precise entries that match a test.
func (l *list) claims(t test) (best []claim) {
	highest := 1
	for _, p := range l.parts {
		if !slices.Contains(p.Tags, t.tag) {
			continue
		}
		for _, entry := range p.Tests {
			if exact := precision(entry, t); exact > highest {
				highest, best = exact, []claim{{p.Name, entry}}
			} else if exact == highest {
				best = append(best, claim{p.Name, entry})
			}
		}
	}
	return best
}

// assign fills in the tests of all parts. Each test must belong to exactly one part, and each entry must select a test.
func (l *list) assign() (problems []error) {
	owned := map[claim][]test{}
	for _, t := range l.tests {
		claims := l.claims(t)
		if len(claims) == 0 {
			problems = append(problems, fmt.Errorf("%s belongs to no part; list it in a part whose tags include %s", t, t.tag))
		} else if len(claims) > 1 && !slices.ContainsFunc(owned[claims[0]], func(seen test) bool { return seen.file == t.file }) {
			problems = append(problems, fmt.Errorf("%s belongs to both %s and %s", t, claims[0].part, claims[1].part))
		}
		for _, c := range claims {
			owned[c] = append(owned[c], t)
		}
	}
	for _, p := range l.parts {
		take := func(entry string, tests []test) {
			if len(tests) == 0 {
				problems = append(problems, fmt.Errorf("part %s lists %q, which selects no test with the tags %v", p.Name, entry, p.Tags))
			}
			p.chosen = append(p.chosen, tests...)
		}
		for _, entry := range p.Tests {
			take(entry, owned[claim{p.Name, entry}])
		}
		for _, entry := range p.Repeats {
			take(entry, keep(l.tests, func(t test) bool {
				return slices.Contains(p.Tags, t.tag) && precision(entry, t) > 0 && !matching(p.Except...)(t)
			}))
		}
		for _, entry := range p.Except {
			if !slices.ContainsFunc(l.tests, matching(entry)) || len(p.Repeats) == 0 {
				problems = append(problems, fmt.Errorf("part %s has %q under except, which must name a test, and applies only to repeats", p.Name, entry))
			}
		}
		if _, err := nameFilter(p.chosen, l.tests); err != nil {
			problems = append(problems, fmt.Errorf("part %s: %w", p.Name, err))
		}
	}
	return problems
}

// keep returns the elements that pass a check, in a new slice.
func keep[E any](all []E, passes func(E) bool) []E {
	return slices.DeleteFunc(slices.Clone(all), func(e E) bool { return !passes(e) })
}
