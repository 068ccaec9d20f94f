package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/api/client"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/wait"
)

func execWorksDuringARun(t *testing.T, p *plane) {
	const version = "  version: {command: [echo, '7.2'], read_only: true}"
	c := p.startNodes(t, "exec", 4, time.Minute, func(i int) string { return []string{1: version, 2: version, 3: "", 4: version}[i] })
	run := c.run("  stages: [{name: work, health: none, steps: [{name: act, action: act, args: {seconds: 60}}]}]\n")
	wait.Until(t, "n1 is at work", func() bool { return c.order() == "n1" })
	c.kill(4)
	for want, asked := range map[string]record.ExecRequest{
		"[n1 n2] DONE 7.2\n; [n3] REFUSED ; [n4] UNREACHABLE ; ": {Action: "version"},
		"[n2] DONE 7.2\n; ":    {Action: "version", Where: `node.id != "n1"`, Nodes: []string{"n1", "n2"}},
		"[n2] REFUSED ; ":      {Action: "act", Nodes: []string{"n2"}},
		"has no node n9":       {Action: "version", Nodes: []string{"n9"}},
		"without arguments":    {Action: "version --all"},
		"body.timeout must be": {Action: "version", Timeout: time.Hour},
	} {
		asked.Cluster = c.cluster
		result, err := p.api.Exec(t.Context(), asked)
		got := ""
		for _, g := range result.Answers {
			got += fmt.Sprintf("%v %s %s; ", g.Nodes, g.Result, g.Stdout)
		}
		if got != want && !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%+v: want %q; got %+v, %v", asked, want, result, err)
		}
	}
	entries, err := p.api.Audit(t.Context(), client.AuditFilter{})
	if err != nil || !strings.Contains(fmt.Sprint(entries), "[action/version node/n1 node/n2 node/n3 node/n4]") {
		t.Errorf("want the exec in the audit; got %v, %v", entries, err)
	}
	if _, err := p.api.Command(t.Context(), run.ID, record.Command{Verb: record.VerbCancel, Kill: true}); err != nil {
		t.Fatal(err)
	}
	wait.Until(t, "the run has ended", func() bool { return c.read(run.ID).State.Final() })
}
