package unit

import (
	"maps"
	"slices"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/agent/supervisor"
)

func variablesOf(text string) *supervisor.Launch {
	l := &supervisor.Launch{Env: map[string]string{}, Origins: map[string]supervisor.Line{}}
	readVariables(l, "env", text)
	return l
}

func TestAnEnvironmentFileIsReadAsSystemdDoes(t *testing.T) {
	got := variablesOf("# A=comment\n; A=comment\nA=one # two\r\n B = \"x \\\"y\\\"\"\nC='a\nb'\nD=long\\\ner\nno assignment\nE=\nF=1\nF=2")
	want := map[string]string{"A": "one # two", "B": `x "y"`, "C": "a\nb", "D": "longer", "E": "", "F": "2"}
	if !maps.Equal(got.Env, want) || got.Origins["F"].Number != 12 {
		t.Errorf("want %q, with F on line 12; got %+v", want, got)
	}
	if got, want := machine.SplitWords(`--a=1  "b c" --d='e f'`), []string{"--a=1", "b c", "--d=e f"}; !slices.Equal(got, want) {
		t.Errorf("want %q; got %q", want, got)
	}
}

func FuzzEnvironmentFile(f *testing.F) {
	f.Add("A=\"b\\\n\" c\n#\nD='")
	f.Fuzz(func(t *testing.T, text string) {
		l := variablesOf(text)
		for name, value := range l.Env {
			if line := l.Origins[name].Number; line < 1 || line > len(text) || len(machine.SplitWords(value)) > len(text) {
				t.Errorf("%s=%q is on line %d", name, value, line)
			}
		}
	})
}
