package inventory

import (
	"testing"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/record"
)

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
