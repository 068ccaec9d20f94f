package cmdline_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/cmdline"
)

func TestAValueIsNeverCodeOrAProgram(t *testing.T) {
	declared := cmdline.Arguments{"x": {Pattern: ".+"}}
	for command, allowed := range map[string]bool{
		"redis-cli|config|set|hz|@": true, "apt-get|install|redis=@": true, "tool|--size=@": true, "systemctl|restart|ssh|@": true,
		`sh|-c|echo "$1"|sh|@`: true, "/bin/bash|/opt/tool|@": true, "python3|-u|tool.py|@": true, "runuser|-u|postgres|--|vacuumdb|@": true,
		"timeout|5|tool|@": true, "env|A=b|tool|@": true, "sudo|-n|--|tool|@": true,

		"@": false, "/opt/@|x": false, "sh|-c|echo @": false, "sh|-c|@": false, "/bin/bash|-eo|pipefail|-c|@": false, "sh|-c|--|@": false,
		"bash|+x|-c|@": false, "sh|@": false, "sh|/opt/@.sh": false, "python3.12|-c|@": false, "perl|-e|1|-e|@": false, "awk|@|file": false,
		"psql|-c|select @": false, "env|@": false, "env|A=b|@": false, "env|LD_PRELOAD=@|tool": false, "sudo|-u|mysql|@": false,
		"timeout|5|@": false, "sudo|-n|timeout|5|@": false, "flock|/run/x|-c|@": false, "runuser|-u|postgres|--|@": false,
		"runuser|postgres|-c|@": false, "su|postgres|-c|@": false, "ssh|host|tool|@": false, "docker|exec|db|sh|-c|@": false,
		"ionice|-c|3|sh|-c|@": false,
	} {
		err := declared.Check(strings.Split(strings.ReplaceAll(command, "@", "${args.x}"), "|"))
		if (err == nil) != allowed {
			t.Errorf("%s: want allowed %v; got %v", command, allowed, err)
		}
	}
}

func TestWrongDeclarationsAreRefused(t *testing.T) {
	for want, declared := range map[string]cmdline.Arguments{
		"needs either choices or pattern": {"x": {}},
		"needs either":                    {"x": {Choices: []string{"a"}, Pattern: "a"}},
		"cannot begin with -":             {"x": {Choices: []string{"a", "-f"}}},
		"not a regular expression":        {"x": {Pattern: "a)|(b"}},
		"is not declared":                 {"y": {Pattern: "a"}},
		"y is not in the command":         {"x": {Pattern: "a"}, "y": {Pattern: "a"}},
	} {
		if err := declared.Check([]string{"tool", "${args.x}"}); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("want %q; got %v", want, err)
		}
	}
}

func TestAValueFillsOneWord(t *testing.T) {
	declared := cmdline.Arguments{"a": {Pattern: `[^z]*`}, "b": {Pattern: `1|12|true`}}
	for args, want := range map[string]string{
		`{"a": "x; $(y) *", "b": 12}`:   `["tool" "x; $(y) *" "--b=12"]`,
		`{"a": "${args.b}", "b": true}`: `["tool" "${args.b}" "--b=true"]`,
		`{"a": "x", "b": "123"}`:        `argument b is "123", but must match 1|12|true`,
		`{"a": "xz", "b": 1}`:           "must match",
		`{"a": "zx", "b": 1}`:           "must match",
		`{"a": "x", "b": -1}`:           "cannot begin with -",
		`{"a": "", "b": 1}`:             "cannot be empty",
		`{"a": "x\ny", "b": 1}`:         "line break",
		`{"a": ["x"], "b": 1}`:          "must be one value",
		`{"A": "x", "b": 1}`:            "argument a is missing",
		``:                              "argument a is missing",
	} {
		filled, err := declared.Fill([]string{"tool", "${args.a}", "--b=${args.b}"}, json.RawMessage(args), nil)
		if got := fmt.Sprintf("%q %v", filled, err); !strings.Contains(got, want) {
			t.Errorf("%s: want %s; got %s", args, want, got)
		}
	}
}
