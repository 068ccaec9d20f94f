package main

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
	texts "github.com/replicante-io/playbooks/text"
)

func TestNobodyReadsTheURLOfAnAgentWithoutAPort(t *testing.T) {
	shown := rows(nodeLines(record.Node{AgentURL: wire.NoPort, AgentVersion: "2.1.0", Refused: []record.RefusedAgent{{AgentURL: wire.NoPort, Machine: "clone"}}}))
	for _, want := range []string{"dials out, version 2.1.0", "wants to be this node: it runs on machine clone;"} {
		if !strings.Contains(shown, want) {
			t.Errorf("%q is not in:\n%s", want, shown)
		}
	}
	for _, code := range []string{record.CodeRejected, record.CodeUnreachable, record.CodeUnknown, record.CodeNodeLost, record.CodeAgentLost} {
		for _, further := range []string{"step", "error", "other_node", "cannot_stop"} {
			shown += texts.Error(&record.Error{Code: code, Data: record.Document{"agent_url": wire.NoPort, further: true}}) + "\n"
		}
	}
	if strings.Contains(shown, ".invalid") || strings.Contains(shown, "agent at") {
		t.Errorf("an address is shown:\n%s", shown)
	}
}

func TestTheHostOfAnAgentWithoutAPortIsThatOfItsMachine(t *testing.T) {
	for machine, want := range map[string]string{
		"db-1.example 10.0.0.1":          "db-1.example",
		"db-1 10.0.0.1 172.17.0.1":       "10.0.0.1",
		"localhost.localdomain 10.0.0.1": "10.0.0.1",
		"db-1 2001:db8::1":               "2001:db8::1",
		"db-1":                           "db-1",
		"{{a.b}}":                        "node",
		"-a.b":                           "node",
		"":                               "node",
	} {
		if got := machineOf(&record.Node{NodeID: "node", AgentURL: wire.NoPort, Machine: machine}); got != want {
			t.Errorf("the machine %q has the host %q instead of %q", machine, got, want)
		}
	}
}
