//go:build outside

package docs_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestTheSentinelProbeFollowsAFailoverAndNoticesADeadSentinel(t *testing.T) {
	testenv.Program(t, "sentinel", "jq")
	type process interface{ Kill() }
	start := func(port, settings string, args ...string) process {
		dir := t.TempDir()
		config := file(t, fmt.Sprintf("bind 127.0.0.1\nport %s\ndir %q\n%s\n", port, dir, settings))
		return testenv.NewProgram(t, filepath.Join(dir, "log"), testenv.Redis(t), append([]string{config}, args...)...)
	}
	var nodes [2]struct {
		port, sentinelPort string
		server, sentinel   process
	}
	for i := range nodes {
		n := &nodes[i]
		n.port, n.sentinelPort = strconv.Itoa(testenv.FreePort(t)), strconv.Itoa(testenv.FreePort(t))
		settings := "repl-diskless-sync-delay 0"
		if i > 0 {
			settings += "\nreplicaof 127.0.0.1 " + nodes[0].port
		}
		n.server = start(n.port, settings)
		n.sentinel = start(n.sentinelPort, "sentinel monitor cache 127.0.0.1 "+nodes[0].port+" 2", "--sentinel")
	}
	await := func(node int, want string) (info agent.Info) {
		t.Helper()
		wait.ForText(t, "status="+want, func() string {
			info, _ = observe(t, "redis", "/usr/bin/env", "REDIS_PORT="+nodes[node].port, "SENTINEL_PORT="+nodes[node].sentinelPort,
				"SENTINEL_NAME=cache", "../examples/probes/sentinel-probe")
			return fmt.Sprintf("status=%s %s %s sentinels=%v replicas=%v primary=%v (%s)", info.Status, info.Role, copies(info),
				info.Attributes["sentinels"], info.Attributes["sentinel_replicas"], info.Attributes["sentinel_primary"], info.Reason)
		})
		return info
	}

	const discovered = " data:0 cache-sentinels:2 sentinels=2 replicas=1 primary=127.0.0.1:"
	first := await(0, "HEALTHY PRIMARY"+discovered+nodes[0].port)
	second := await(1, "HEALTHY SECONDARY"+discovered+nodes[0].port)
	if id := first.Attributes["sentinel_start_id"]; id == second.Attributes["sentinel_start_id"] {
		t.Errorf("want a different sentinel_start_id for each Sentinel; got %v twice", id)
	}

	wait.ForText(t, "OK", func() string {
		out, _ := exec.Command("redis-cli", "-p", nodes[0].sentinelPort, "SENTINEL", "FAILOVER", "cache").CombinedOutput()
		return string(out)
	})
	await(1, "HEALTHY PRIMARY"+discovered+nodes[1].port)
	await(0, "HEALTHY SECONDARY"+discovered+nodes[1].port)

	nodes[0].sentinel.Kill()
	await(0, "UNHEALTHY SECONDARY")
	nodes[0].server.Kill()
	await(0, "UNAVAILABLE")
}
