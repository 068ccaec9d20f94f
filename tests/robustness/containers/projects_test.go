//go:build outside

package containers

import (
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/testenv"
)

// project is a whole set in one Compose project. Its members are a, b and so on; see testdata/project.sh.
type project struct {
	machine
	port    int
	members string
}

// startProject runs a command of testdata/project.sh, and waits until inspect has checked all members fully, and finds no problem.
func startProject(m machine, command string, port int, members string) project {
	m.t.Helper()
	p := project{m, port, members}
	m.t.Cleanup(func() { m.do("systemctl stop 'agent-*'; compose down -t 0") })
	m.do(". $SHARED/project.sh; " + command)
	patient.For(m.t, "sound members", func() error {
		printed, exit := m.try("sleep 1; repliagent inspect")
		if exit != 0 || strings.Count(printed, "its settings against its files") < len(members) || strings.Contains(printed, "hba_file") {
			return errors.New(printed)
		}
		return nil
	})
	return p
}

func (p project) inspect(want []int, pattern string) {
	p.t.Helper()
	if printed := p.wantExit(fmt.Sprint("repliagent inspect --address shop-b-1:", p.port), want...); !regexp.MustCompile(pattern).MatchString(printed) {
		p.t.Errorf("want a report that matches %q", pattern)
	}
}

// edit appends a line to the config files that match a pattern. It replaces each file, as an editor does.
func (p project) edit(members, line string) {
	p.t.Helper()
	p.do(fmt.Sprintf(`for file in $home/%s/server.conf; do { cat $file; echo %q; } >$file.new; chown 999 $file.new; mv $file.new $file; done`, members, line))
}

func (p project) wantMissingKeyFound(want []int) {
	p.t.Helper()
	p.do("mv $home/b/tls.key $home/gone")
	p.inspect(want, "/conf/tls.key is missing")
	p.do("mv $home/gone $home/b/tls.key")
}

// join gives each member an agent.
func (p project) join(flags string) cluster {
	p.t.Helper()
	c := cluster{core(p.t), fmt.Sprint("shop-", site.clusters.Add(1))}
	command := regexp.MustCompile(`(?m)^\S+ repliagent join .*`).FindString(c.core.do("replictl node invite -c " + c.name))
	for _, name := range p.members {
		p.do(fmt.Sprintf(". $SHARED/project.sh; agent_of %c %d %s %s", name, p.port, command, flags))
	}
	patient.For(p.t, "healthy nodes", func() error {
		if list := c.core.do("sleep 0.5; replictl node list -c " + c.name); strings.Count(list, " HEALTHY") != len(p.members) {
			return errors.New(list)
		}
		return nil
	})
	return c
}

func (c cluster) wantPlan(pattern string) {
	c.core.t.Helper()
	if printed := c.core.wantExit("replictl plan builtin.restart -c "+c.name, done); !regexp.MustCompile(pattern).MatchString(printed) {
		c.core.t.Errorf("want a plan that matches %q", pattern)
	}
}

func TestSetsOfRedisInOneProject(t *testing.T) {
	t.Parallel()
	m := boot(t, compose)
	m.subtest("a failover undoes no edit, and repeats no included user", func(m machine) {
		p := startProject(m, "sentinel_set", 6379, "abc")
		p.do("for name in a b c; do echo 'user app on nopass' >$home/$name/users.conf; done")
		p.edit("?", "include /conf/users.conf")
		p.edit("?", "hz 20")
		c := p.join("")
		p.want("grep -ho 'name: shop-s.-1' $home/agents/*/repliagent.yaml | sort | xargs", "name: shop-sa-1 name: shop-sb-1 name: shop-sc-1")
		c.wantPlan(`hz +all 3 +10 +20`)
		c.run("builtin.restart", done)
		p.want("for name in a b c; do docker exec shop-$name-1 redis-cli config get hz; done | xargs", "hz 20 hz 20 hz 20")
		p.want("cat $home/?/server.conf | grep -c '^user '", "0")
	})
	m.subtest("the edits of a read-only file are predicted", func(m machine) {
		p := startProject(m, "MODE=ro sentinel_set", 6379, "abc")
		p.edit("?", "hz 20")
		c := p.join("")
		p.do("sed -i 's/^datastore:/&\\n  accept: [second_primary]/' $home/agents/*/repliagent.yaml; systemctl restart 'agent-*'")
		patient.Until(m.t, "the plan is ready", func() bool { _, exit := c.core.try("replictl plan builtin.restart -c " + c.name); return exit == done })
		c.wantPlan(`hz +all 3 +10 +20`)
	})
	m.subtest("a replica knows its own addresses", func(m machine) {
		p := startProject(m, "redis_set", 6379, "ab")
		c := p.join("--primary in_place")
		c.core.want("replictl node list -c "+c.name+` -o json | grep -o '"member_id": *"[^"]' | wc -l`, "2")
		p.edit("b", "replicaof b 6379")
		p.inspect(critical, "a replica of itself")
	})
}

func TestSetsInOneProjectAreRestarted(t *testing.T) {
	t.Parallel()
	m := boot(t, compose)
	m.subtest("etcd", func(m machine) {
		p := startProject(m, "etcd_set", 2379, "abc")
		p.wantMissingKeyFound(critical)
		c := p.join("")
		p.edit("?", "snapshot-count: 5000")
		c.wantPlan(`snapshot-count +all 3 .* 5000`)
		c.run("builtin.restart", done)
	})
	m.subtest("PostgreSQL", func(m machine) {
		p := startProject(m, "postgres_set; echo secret >$home/password", 5432, "ab")
		p.edit("b", "shared_buffers = 64MB")
		p.inspect(warning, `shared_buffers +128MB +64MB`)
		p.wantMissingKeyFound(critical)
		p.join("--user postgres --password-file $home/password --primary in_place").run("builtin.restart", done)
	})
}

func TestPatroniInOneProjectIsRestarted(t *testing.T) {
	t.Parallel()
	root := testenv.MachineRoot(t, "../../../tools/machine", "patroni")
	m := boot(t, compose)
	must(t, exec.CommandContext(t.Context(), "tar", "-cf", filepath.Join(site.network.Shared(), "patroni.tar"), "-C", root,
		"--exclude=libLLVM*", "--exclude=bitcode", "--exclude=usr/share/locale", "--exclude=usr/share/doc", "usr", "bin", "lib", "lib64").Run())
	p := startProject(m, "patroni_set", 8008, "ab")
	p.edit("b", "shared_buffers = 64MB")
	p.inspect(warning, `shared_buffers +128MB +64MB`)
	p.wantMissingKeyFound(warning) // Patroni may write another path before the start
	p.join("").run("builtin.restart", done)
}

func TestSetsInOneProjectAreInspected(t *testing.T) {
	t.Parallel()
	m := boot(t, compose)
	for _, row := range []struct {
		command, members string
		port             int
		line, change     string
	}{
		{"mariadb_set", "ab", 3306, "max_connections = 77", `max_connections +151 +77`},
		{"mongo_set", "abc", 27017, "operationProfiling: {slowOpThresholdMs: 77}", `slowOpThresholdMs .* 77`},
		{"cluster_set", "abcdef", 6379, "hz 20", `hz +10 +20`},
	} {
		m.subtest(row.command, func(m machine) {
			p := startProject(m, row.command, row.port, row.members)
			p.edit("b", row.line)
			p.inspect(warning, row.change)
			p.wantMissingKeyFound(critical)
		})
	}
}
