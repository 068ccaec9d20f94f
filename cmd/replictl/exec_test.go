package main

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/cmd/replictl/internal/exit"
	"github.com/replicante-io/playbooks/record"
)

func TestExecPrintsARowForEachNodeAndFoldsEqualAnswers(t *testing.T) {
	d := newOperator(t)
	same := record.ExecGroup{Nodes: []string{"node-1", "node-3"}, Result: record.ExecDone, ExitCode: new(0), Stdout: "7.2\r\n\x1b[2Jsecond\n"}
	d.Executed(same, record.ExecGroup{Nodes: []string{"node-2"}, Result: record.ExecUnsupported})
	const want = `NODE    RESULT       EXIT  OUTPUT
node-1  DONE         0     7.2
                           \x1b[2Jsecond
node-3  DONE         0     (same as node-1)
node-2  UNSUPPORTED  -     its agent does not support the exec command; upgrade it
`
	if got := d.fails(exit.Failed, "", "exec", "version"); got.out != want {
		t.Errorf("want\n%sgot\n%s", want, got.out)
	}
	d.Executed(same)
	if got := d.ok("exec", "version", "-o", "wide"); strings.Count(got, "7.2") != 2 {
		t.Error(got)
	}
	if got := d.ok("exec", "version", "-o", "name"); got != "node-1\nnode-3\n" {
		t.Error(got)
	}
	if got := read[record.Exec](t, d.ok("exec", "version", "-o", "json")); got.Answers[0].Stdout != same.Stdout {
		t.Error(got)
	}
	d.fails(exit.Usage, "one argument too many", "exec", "version", "now")
	d.fails(exit.Usage, "at most 20s", "exec", "version", "--timeout", "1m")
}
