package playbook_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

func withParam(param string) ([]*playbook.Playbook, error) {
	return playbook.Parse("", []byte("apiVersion: replicante.io/v1\nkind: Playbook\nmetadata: {name: x}\nspec:\n  params: [{name: p, "+param+"}]\n"+
		"  stages: [{name: s, steps: [{name: a, action: x/a}]}]\n"))
}

func TestAValueMustMeetTheRulesOfItsParam(t *testing.T) {
	for _, c := range []struct {
		param string
		value any
		want  string
	}{
		{"type: string, choices: [fast, smart]", "smart", ""},
		{"type: string, choices: [fast, smart]", "smrt", `must be one of "fast", "smart", not "smrt"; did you mean "smart"?`},
		{"type: int, choices: [1, 3]", "3", ""},
		{"type: int, choices: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]", "0", "must be one of 1, 2, 3, 4, 5, 6, 7, 8, 9, 10 and 2 more, not 0"},
		{"type: float, choices: [1, 2.5]", "1.0", ""},
		{"type: duration, choices: [90s]", "1m30s", ""},
		{`type: string, pattern: 'a|ab'`, "ab", ""},
		{`type: string, pattern: '^a+?$'`, "aaa", ""},
		{`type: string, pattern: 'a|b'`, "ab", `must match the pattern a|b, and "ab" does not`},
		{`type: string, pattern: '\d+'`, "; 7", `must match the pattern \d+, and "; 7" does not`},
		{`type: string, pattern: '(?m)^\d+$'`, "7\n", `must match the pattern (?m)^\d+$, and "7\n" does not`},
		{`type: string, pattern: '\d+'`, "", `must match the pattern \d+, and "" does not`},
		{`type: string, pattern: '\d+', required: true`, " ", "is required, and its value is empty; give one"},
		{`type: string, pattern: '.*'`, strings.Repeat("é", 1025), "must have at most 1024 characters, not 1025"},
		{"type: int, min: 1, max: 9", "1", ""},
		{"type: int, min: 1, max: 9", int64(9), ""},
		{"type: int, min: 0", "-1", "must be at least 0, not -1"},
		{"type: int, max: 9007199254740992", "9007199254740993", "must be at most 9007199254740992, not 9007199254740993"},
		{"type: float, min: 0, max: 1", "1.5", "must be at most 1, not 1.5"},
		{"type: duration, min: 5s, max: 10m", "9s", ""},
		{"type: duration, min: 5s, max: 10m", "1h", "must be at most 10m, not 1h"},
		{"type: string, max: 2", "éé", ""},
		{"type: string, min: 3", "ab", "must have at least 3 characters, not 2"},
		{"type: list, min: 1", "[]", "must have at least 1 item, not 0"},
	} {
		parsed, err := withParam(c.param)
		if err != nil {
			t.Fatalf("%s: %v", c.param, err)
		}
		stored, err := playbook.Load(parsed[0].Document)
		if err != nil {
			t.Fatalf("%s: %v", c.param, err)
		}
		_, problems := stored.BindGiven(record.Document{"p": c.value})
		if got := strings.TrimPrefix(problems.Error(), "param p: "); got != c.want || got != "" && problems[0].Path != "params.p" {
			t.Errorf("%s, given %q: %q, want %q", c.param, c.value, got, c.want)
		}
	}
}

func TestRulesThatCannotWorkAreRefusedWhenAPlaybookIsApplied(t *testing.T) {
	for param, want := range map[string]string{
		"type: int, default: 0, min: 1":                         "default: must be at least 1, not 0",
		"type: string, default: c, choices: [a, b]":             `default: must be one of "a", "b", not "c"`,
		"type: string, default: c, pattern: '[ab]'":             "default: must match the pattern [ab]",
		"type: string, choices: []":                             "choices: is empty",
		"type: string, choices: [a, a]":                         `choices[1]: "a" is already a choice`,
		"type: string, choices: [a, 1]":                         "choices[1]: must be a string",
		"type: string, choices: [a, null]":                      "choices[1]: must be a string",
		"type: int, choices: [1, [2]]":                          "choices[1]: must be an integer",
		`type: string, choices: [a, ""], required: true`:        "choices[1]: is empty",
		"type: int, choices: [1, 20], max: 9":                   "choices[1]: must be at most 9",
		"type: bool, choices: [true]":                           "choices: is not for a param of type bool",
		"type: int, pattern: '1'":                               "pattern: is not for a param of type int",
		"type: map, min: 1":                                     "min: is not for a param of type map",
		"type: string, pattern: '(a'":                           "pattern: is not a valid regular expression: missing closing )",
		"type: string, pattern: ''":                             "pattern: is empty",
		"type: string, pattern: '(abcdefgh){999}'":              "pattern: is too large",
		"type: duration, min: 1m, max: 5s":                      "max: must be at least min, which is 1m",
		"type: duration, min: 5":                                "min: must be a duration",
		"type: string, min: a":                                  "min: must be an integer, because it bounds the length of a string",
		"type: list, max: -1":                                   "max: must be between 0 and",
		"type: text, choices: [a], pattern: a, min: 1, max: 2":  "type: must be one of",
		"type: secret, description: a, choices: [a], min: null": "type: a param cannot be a secret",
	} {
		if _, err := withParam(param); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", param, err, want)
		}
	}
}
