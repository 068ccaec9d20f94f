package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/console"
	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/tests/apitest"
)

func TestMessagesBreakBetweenWords(t *testing.T) {
	d := newOperator(t)
	for _, args := range [][]string{{"run", "resolve", "last"}, {"show"}, {"run", "start", "none", "--cluster", "demo"}} {
		whole := strings.Fields(d.run(args...).err)
		s := d.runAt(t.Context(), console.Terminal{DrawsErr: true, Size: func() (int, int) { return 60, 30 }}, args...)
		if got := strings.Fields(strings.ReplaceAll(s.err, "\\\n", "\n")); !slices.Equal(got, whole) {
			t.Errorf("%v:\n%s", args, s.err)
		}
		for line := range strings.Lines(s.err) {
			if len(line) > 61 {
				t.Errorf("%v: a line of %d: %q", args, len(line), line)
			}
		}
	}
}

func TestValidateDoesNotSpeakOfStoring(t *testing.T) {
	d := newOperator(t)
	d.write(d.file, strings.Replace(apitest.Playbook, "      steps:", "      stepz:", 1))
	if s := d.fails(exit.Error, "found", "validate", "-f", d.file); strings.Contains(s.err, "stored") {
		t.Error(s.err)
	}
	d.fails(exit.Error, "nothing was stored", "apply", "-f", d.file)
}
