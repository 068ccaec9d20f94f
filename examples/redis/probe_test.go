//go:build integration

package redis_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestTheProbeNamesTheShardsOfARedisCluster(t *testing.T) {
	first, second, replica := startMember(t), startMember(t), startMember(t)
	for member, slot := range map[member]string{first: "0", second: "9000"} {
		member.awaitAnswer(t, "OK", "CLUSTER", "ADDSLOTS", slot)
		member.awaitAnswer(t, "OK", "CLUSTER", "MEET", "127.0.0.1", replica.port, replica.bus)
	}
	first.awaitAnswer(t, "OK", "CLUSTER", "MEET", "127.0.0.1", second.port, second.bus)
	replica.awaitAnswer(t, "OK", "CLUSTER", "REPLICATE", second.ask("CLUSTER", "MYID"))
	first.awaitFacts(t, "UNHEALTHY PRIMARY slot-0:0 votes:2") // most slots have no server, so clients get CLUSTERDOWN
	for _, member := range []member{first, second, replica} {
		member.awaitAnswer(t, "OK", "CONFIG", "SET", "cluster-require-full-coverage", "no")
	}
	first.awaitFacts(t, "HEALTHY PRIMARY slot-0:0 votes:2")
	second.awaitFacts(t, "HEALTHY PRIMARY slot-9000:0 votes:2")
	replica.awaitFacts(t, "HEALTHY SECONDARY slot-9000:0")
}

func TestTheProbeGuessesNoShardIfOnlyItsFirstQueryIsAnswered(t *testing.T) {
	m := startMember(t)
	m.awaitAnswer(t, "OK", "ACL", "SETUSER", "default", "-cluster")
	m.awaitFacts(t, "UNKNOWN ")
}

// member is a Redis Cluster server that is stopped when the test ends.
type member struct{ port, bus string }

func startMember(t *testing.T) member {
	t.Helper()
	const busOffset = 10000 // the cluster bus port is not configurable before Redis 7
	program, dir, port := testenv.Redis(t), t.TempDir(), testenv.FreePort(t)
	bus := port + busOffset
	args := []string{"--port", strconv.Itoa(port), "--bind", "127.0.0.1", "--dir", dir, "--cluster-enabled", "yes", "--repl-diskless-sync-delay", "0"}
	if version, _ := exec.Command(program, "--version").Output(); !strings.Contains(string(version), "v=6.") {
		bus = testenv.FreePort(t)
		args = append(args, "--cluster-port", strconv.Itoa(bus))
	}
	testenv.NewProgram(t, filepath.Join(dir, "log"), program, args...)
	m := member{strconv.Itoa(port), strconv.Itoa(bus)}
	m.awaitAnswer(t, "PONG", "PING")
	return m
}

// ask returns the response to a command, or the error text.
func (m member) ask(command ...string) string {
	out, _ := exec.Command("redis-cli", append([]string{"-p", m.port}, command...)...).CombinedOutput()
	return strings.TrimSpace(string(out))
}

func (m member) awaitAnswer(t *testing.T, want string, command ...string) {
	t.Helper()
	awaitText(t, want, func() string { return m.ask(command...) })
}

// awaitFacts waits until the probe reports want, in the format "STATUS ROLE SHARD:MIN_HEALTHY_COPIES…".
func (m member) awaitFacts(t *testing.T, want string) {
	t.Helper()
	probe := agent.CommandProbe([]string{"env", "REDIS_PORT=" + m.port, "../probes/redis-probe"}, wait.Timeout, nil)
	awaitText(t, want, func() string {
		info, err := probe(t.Context())
		if err != nil {
			return err.Error()
		}
		facts := info.Status + " " + info.Role
		for _, shard := range info.Shards {
			facts += fmt.Sprintf(" %s:%d", shard.ID, shard.MinHealthyCopies)
		}
		return facts
	})
}

func awaitText(t *testing.T, want string, read func() string) {
	t.Helper()
	wait.For(t, want, func() error {
		if got := read(); got != want {
			return fmt.Errorf("got %q", got)
		}
		return nil
	})
}
