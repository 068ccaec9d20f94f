//go:build outside

package containers

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
)

// The exit codes of inspect.
var (
	sound    = []int{0}
	warning  = []int{1}
	critical = []int{2}
	noticed  = []int{1, 2}
)

var (
	allKinds = []kind{compose, quadlet, docker, podman}
	defined  = []kind{compose, quadlet}        // a file says how to create the container again
	kept     = []kind{compose, docker, podman} // a restart keeps the container
)

// verdict is what builtin.restart must do.
type verdict int

const (
	untried verdict = iota
	passes
	refuses
)

// setUp is a server with a fault, or the sound twin of such a server.
type setUp struct {
	name      string
	kinds     []kind
	stage     string // starts the server; data is written afterwards
	then      string // happens to the running server
	flags     string // of inspect
	inspect   []int
	restart   verdict
	operation string // the judge
	outcome   string // of the operation
}

const (
	badLine  = "sed -i '$a appendfsync sometimes' $home/redis.conf"
	saveOnce = "redis bgsave; within 60 eval '[[ $(info rdb_bgsave_in_progress) == 0 ]]'" // lets Redis tell how long a save takes

	withSecret = "echo x | podman secret create --replace word -; LINE=Secret=word,type=env,target=WORD; start"
)

var setUps = []setUp{
	{name: "data in a folder", kinds: allKinds, stage: "start", inspect: sound, restart: passes, operation: "down_and_up", outcome: "kept"},
	{name: "twin of writable layer", kinds: defined, stage: "postgres 15-novolume; start", inspect: sound, restart: passes, operation: "recreate", outcome: "kept"},
	{name: "writable layer", kinds: kept, stage: "postgres 15-novolume; MOUNTS=; start", inspect: critical, restart: passes, operation: "recreate", outcome: "lost"},
	{name: "writable layer", kinds: []kind{quadlet}, stage: "postgres 15-novolume; MOUNTS=; start", inspect: critical, restart: refuses, operation: "restart", outcome: "lost"},
	{name: "tmpfs", kinds: allKinds, stage: "MOUNTS= TMPFS=/data; start", inspect: critical, restart: refuses, operation: "restart", outcome: "lost"},

	{name: "twin of anonymous volume", kinds: []kind{quadlet, docker}, stage: "MOUNTS=data:/data; start", inspect: sound, operation: "down_and_up", outcome: "kept"},
	{name: "anonymous volume", kinds: []kind{quadlet}, stage: "MOUNTS=; start", inspect: critical, restart: refuses, operation: "restart", outcome: "lost"},
	{name: "anonymous volume", kinds: []kind{docker, podman}, stage: "MOUNTS=; start", inspect: critical, restart: passes, operation: "recreate", outcome: "lost"},
	{name: "anonymous volume", kinds: []kind{compose}, stage: "MOUNTS=; start", inspect: noticed, restart: passes, operation: "down_and_up", outcome: "lost"},

	{name: "twin of slow save", kinds: defined, stage: "slow_save 4; start", then: saveOnce, inspect: sound, restart: passes, operation: "restart", outcome: "kept"},
	{name: "slow save", kinds: kept, stage: "slow_save 4; STOP_TIMEOUT=2; start", then: saveOnce, inspect: noticed, restart: passes, operation: "down_and_up", outcome: "lost"},
	{name: "slow save", kinds: []kind{quadlet}, stage: "slow_save 4; STOP_TIMEOUT=2; start", then: saveOnce, inspect: warning, restart: refuses, operation: "restart", outcome: "lost"},

	{name: "twin of moved tag", kinds: defined, stage: "postgres latest; start", then: "pull_as postgres:15.13 latest", inspect: sound, operation: "recreate", outcome: "kept"},
	{name: "moved tag", kinds: []kind{compose}, stage: "postgres latest; start", then: "pull_as postgres:16 latest", inspect: warning, restart: passes, operation: "recreate", outcome: "down"},
	{name: "moved tag", kinds: []kind{quadlet}, stage: "postgres latest; start", then: "pull_as postgres:16 latest", inspect: critical, restart: refuses, operation: "restart", outcome: "down"},

	{name: "twin of replaced file", kinds: allKinds, stage: "from_file; start", then: "sed -i '$a # a note' $home/redis.conf", inspect: sound, operation: "restart", outcome: "kept"},
	{name: "replaced file", kinds: allKinds, stage: "from_file; start", then: badLine, inspect: critical, restart: refuses, operation: "restart", outcome: "down"},

	{name: "twin of moved source", kinds: defined, stage: "start", then: "mv $home/data $home/new; ln -s new $home/data", inspect: sound, operation: "restart", outcome: "kept"},
	{name: "moved source", kinds: []kind{compose, docker}, stage: "start", then: "mv $home/data $home/new", inspect: critical, restart: refuses, operation: "restart", outcome: "lost"},
	{name: "moved source", kinds: []kind{quadlet, podman}, stage: "start", then: "mv $home/data $home/new", inspect: critical, restart: refuses, operation: "restart", outcome: "down"},
	{name: "deleted file", kinds: []kind{docker, podman}, stage: "from_file; start", then: "rm $home/redis.conf", inspect: critical, operation: "restart", outcome: "down"},

	{name: "twin of other data path", kinds: []kind{quadlet}, stage: "postgres 15; start", then: "VARIABLES+=' PGDATA=/var/lib/postgresql/data/ TZ=UTC'; define",
		inspect: sound, operation: "restart", outcome: "kept"},
	{name: "other data path", kinds: []kind{quadlet}, stage: "postgres 15; start", then: "VARIABLES+=' PGDATA=/var/lib/postgresql/data/new'; define",
		inspect: critical, restart: refuses, operation: "restart", outcome: "lost"},
	{name: "other data path in a flag", kinds: []kind{quadlet}, stage: "ARGS+=' --dir /data'; start", then: "ARGS='--appendonly yes --dir /tmp'; define",
		inspect: critical, operation: "restart", outcome: "lost"},

	{name: "twin of missing secret", kinds: []kind{quadlet}, stage: withSecret, inspect: sound, operation: "restart", outcome: "kept"},
	{name: "missing secret", kinds: []kind{quadlet}, stage: withSecret, then: "podman secret rm word", inspect: critical, restart: refuses, operation: "restart", outcome: "down"},
	{name: "missing variables", kinds: []kind{quadlet}, stage: "mkdir -p $home; echo TZ=UTC >$home/env; LINE=EnvironmentFile=$home/env; start", then: "rm $home/env",
		inspect: critical, operation: "restart", outcome: "down"},
	{name: "new mount without a source", kinds: []kind{quadlet}, stage: "start", then: "MOUNTS+=' /srv/none:/backup'; define", inspect: critical, operation: "restart", outcome: "down"},

	{name: "twin of pulled tag", kinds: []kind{quadlet}, stage: "postgres latest; LINE=Pull=always; start", then: "move-tag postgres latest 15.13",
		inspect: sound, operation: "restart", outcome: "kept"},
	{name: "pulled tag", kinds: []kind{quadlet}, stage: "postgres latest; LINE=Pull=always; start", then: "move-tag postgres latest 16",
		inspect: critical, restart: refuses, operation: "restart", outcome: "down"},

	{name: "setting not in the arguments", kinds: defined, stage: "ARGS='--appendonly no'; start", then: "redis config set appendonly yes save ''",
		inspect: critical, restart: refuses, operation: "restart", outcome: "lost"},

	{name: "name of its network", kinds: []kind{docker, podman}, stage: "with_primary; start", flags: "--address 127.0.0.1:6379", inspect: sound, operation: "restart", outcome: "kept"},
	{name: "name of no network", kinds: []kind{docker, podman}, stage: "with_primary; start", then: "$engine stop primary",
		flags: "--address 127.0.0.1:6379", inspect: critical, operation: "restart", outcome: "down"},

	{name: "crash loop", kinds: []kind{docker, quadlet}, stage: "from_file; start", then: badLine + "; restart || true; within 60 has_failed",
		flags: "--driver redis --address 127.0.0.1:6379", inspect: critical, operation: "true", outcome: "down"},
}

func TestEachFaultIsForeseenAndItsTwinIsNot(t *testing.T) {
	onEach(t, allKinds, func(m machine) {
		for _, s := range setUps {
			if slices.Contains(s.kinds, m.kind) {
				m.subtest(s.name, s.judge)
			}
		}
	})
}

func (s setUp) judge(m machine) {
	m.do(s.stage + "\nwrite\n" + s.then)
	m.wantExit("repliagent inspect "+s.flags, s.inspect...)
	if s.restart != untried {
		m.t.Run("builtin.restart", func(t *testing.T) {
			m := machine{m.Machine, t, m.kind}
			c := m.joinAlone(allowAll)
			if s.restart == refuses {
				c.wantPlanRefused(record.CodeBadStart, record.CodeDataLoss)
			}
			m.wantVerdict(c, s.restart)
		})
		m.try("write")
	}
	printed, _ := m.try(s.operation)
	if got := m.do("outcome"); got != s.outcome {
		m.t.Errorf("the judge: after %s, want the outcome %s; got %s\n%s", s.operation, s.outcome, got, printed)
	}
}

func (m machine) wantVerdict(c cluster, v verdict) {
	m.t.Helper()
	before := m.do("write; process")
	if v == refuses {
		c.wantRefusal("builtin.restart", m)
	} else {
		c.run("builtin.restart", done)
		if after, _ := m.try("process"); after == before {
			m.t.Error("want a new process of the server; got the old one")
		}
	}
	m.want("outcome", "kept")
}

func TestAServerThatARebootLeavesDownIsForeseen(t *testing.T) {
	policies := map[kind][]string{compose: {"no", "always", "unless-stopped"}, podman: {"no", "always", "unless-stopped"}, quadlet: {"no", "always"}}
	notAtBoot := map[kind]string{compose: "systemctl disable docker.service", podman: "systemctl disable podman-restart"}
	onEach(t, []kind{compose, podman, quadlet}, func(m machine) {
		judge := func(policies []string, comesBack func(policy string) bool) {
			for _, policy := range policies {
				m.wantExit("use "+policy+"; write; repliagent inspect --address 127.0.0.1:$PORT", map[bool]int{true: 0, false: 1}[comesBack(policy)])
			}
			m.try("systemctl reboot")
			m.awaitReboot()
			for _, policy := range slices.Backward(policies) { // the engine's socket would start the engine, so only the ports are asked
				if comesBack(policy) {
					m.want("use "+policy+"; within 120 answers; has_mark; echo kept", "kept")
				} else {
					m.want("use "+policy+"; within 2 answers || echo down", "down")
				}
			}
		}
		for i, policy := range policies[m.kind] {
			m.do(fmt.Sprintf("use %s; POLICY=%[1]s PORT=%d; start", policy, 6380+i))
		}
		judge(policies[m.kind], func(policy string) bool { return policy != "no" })
		if command, ok := notAtBoot[m.kind]; ok {
			m.do(command)
			judge([]string{"always"}, func(string) bool { return false })
		}
	})
}

func TestInspectChecksAllServersWithTheLoginsOfTheirDefinitions(t *testing.T) {
	onEach(t, defined, func(m machine) {
		m.do(`use cache; start
			use orders; postgres 15; start
			use users; IMAGE=mariadb:10.11 ARGS= VARIABLES=MARIADB_ROOT_PASSWORD=secret PORT=3306 MOUNTS=$home/data:/var/lib/mysql; start
			use events; IMAGE=mongo:6.0 ARGS= VARIABLES='MONGO_INITDB_ROOT_USERNAME=root MONGO_INITDB_ROOT_PASSWORD=secret' PORT=27017 MOUNTS=$home/data:/data/db; start`)
		wantStates := func(exit []int, want ...string) {
			m.t.Helper()
			printed := m.wantExit("repliagent inspect -o json 2>/dev/null", exit...)
			var report struct{ Servers []struct{ State string } }
			must(m.t, json.Unmarshal([]byte(printed), &report))
			var got []string
			for _, server := range report.Servers {
				got = append(got, server.State)
			}
			if !slices.Equal(got, want) || strings.Contains(printed, "secret") {
				m.t.Errorf("want the states %v, and no password; got %v:\n%s", want, got, printed)
			}
		}
		wantStates(sound, "OK", "OK", "OK", "OK")
		m.do("use manual; PORT=6380 POLICY=no; start; use volatile; PORT=6381 MOUNTS= TMPFS=/data; start; write")
		wantStates(critical, "CRITICAL", "WARNING", "OK", "OK", "OK", "OK")
	})
}
