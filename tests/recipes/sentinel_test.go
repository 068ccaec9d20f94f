//go:build outside

package recipes_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/testenv"
)

func testSentinel(t *testing.T) {
	for _, program := range []string{"redis-server", "redis-cli", "jq", "ps"} {
		testenv.Program(t, "sentinel", program)
	}
	x := install(t, "sentinel", 6)
	primary := func() string {
		for _, sentinel := range x.ports[3:] {
			address, _ := x.output("redis-cli", "-p", sentinel, "SENTINEL", "GET-MASTER-ADDR-BY-NAME", "cache")
			if _, port, found := strings.Cut(address, "\n"); found {
				return port
			}
		}
		return x.ports[0]
	}
	// A row counts as soon as the primary has acknowledged it, without WAIT: a bare SENTINEL FAILOVER does not protect such rows.
	table := &table{
		client: func() []string { return []string{"redis-cli", "-p", primary()} },
		insert: "SET %d 1",
		list:   func(port string) []string { return []string{"redis-cli", "-p", port, "KEYS", "*"} },
	}
	x.whileWriting(table, func() { x.run("rolling-restart", nil, record.RunDone) })
	x.checkDone("restart", 6)
	if primary() == x.ports[0] {
		t.Error("redis-1 is still the primary")
	}
}
