//go:build outside

package containers

import (
	"os/exec"
	"strings"
	"testing"
)

// byUnit runs the sound Redis under a hand-written unit. The arguments are lines of that unit.
func byUnit(lines ...string) string {
	return `mkdir -p $home/data; define; printf '%s\n' '[Unit]' After=docker.service '[Install]' WantedBy=multi-user.target '[Service]' "` +
		strings.Join(lines, `" "`) + `" >/etc/systemd/system/own.service
		systemctl daemon-reload; systemctl -q enable --now own; within 120 answers; write`
}

const runArguments = "--name shop -p 6379:6379 -v $MOUNTS $registry/$IMAGE $ARGS"

// unitTest is a subtest that uses byUnit.
func (m machine) unitTest(name string, test func(machine)) {
	m.subtest(name, func(m machine) {
		defer m.try("systemctl -q disable --now own; rm /etc/systemd/system/own.service")
		test(m)
	})
}

func TestHandWrittenUnitsAreRestartedAndUpgradedByWhatTheyDo(t *testing.T) {
	onEach(t, []kind{docker}, func(m machine) {
		m.unitTest("creates", func(m machine) {
			m.do(byUnit("ExecStart=/usr/bin/docker run --rm "+runArguments, "ExecStop=/usr/bin/docker stop -t 60 shop"))
			m.wantExit("repliagent inspect", 0)
			c := m.joinAlone(allowAll)
			m.wantVerdict(c, passes)
			m.do("sed -i s/7.2.8/7.2.11/ /etc/systemd/system/own.service") // without a daemon-reload
			c.run("builtin.upgrade", done)
			m.want("version; outcome", "7.2.11\nkept")

			m.do("sed -i s/7.2.11/replicante-previous/ /etc/systemd/system/own.service")
			c.wantRefusal("builtin.upgrade", m)
			c.run("builtin.upgrade -p version=7.2.8", done)
			m.want("version; outcome", "7.2.8\nkept")

			m.do("sed -i 's/replicante-previous/7.2.11/; s,/srv/shop/data,/srv/shop/other,' /etc/systemd/system/own.service")
			c.wantRefusal("builtin.upgrade", m)
		})
		m.unitTest("pulls", func(m machine) {
			m.do("postgres latest; " + byUnit("ExecStartPre=/usr/bin/docker pull $registry/$IMAGE", "ExecStop=/usr/bin/docker stop -t 60 shop",
				"ExecStart=/usr/bin/docker run --rm --name shop -e $VARIABLES -p 5432:5432 -v $MOUNTS $registry/$IMAGE"))
			m.wantExit("repliagent inspect", 0)
			m.wantExit("move-tag postgres latest 16; repliagent inspect", 2)
			m.want("docker image inspect $registry/$IMAGE | grep -o 'PG_MAJOR=[0-9]*' | sort -u", "PG_MAJOR=15")
			m.want("systemctl restart own; within 20 answers || echo down", "down")
		})
		m.unitTest("attaches", func(m machine) {
			m.do("docker create " + runArguments + "; " + byUnit("ExecStart=/usr/bin/docker start -a shop", "ExecStop=/usr/bin/docker stop -t 60 shop"))
			m.wantExit("repliagent inspect", 0)
			c := m.joinAlone(allowAll)
			m.wantVerdict(c, passes)
			c.wantRefusal("builtin.upgrade", m)
		})
		m.subtest("removed at its stop", func(m machine) {
			m.do("mkdir -p $home/data; define; docker run -d --rm " + runArguments + "; within 120 answers")
			m.wantExit("repliagent inspect", 1, 2)
			invitation := core(m.t).do("replictl node invite -c removed 2>/dev/null | grep 'repliagent join'")
			if printed := m.wantExit(invitation+" --allow restart", 1); !strings.Contains(printed, "--rm") {
				m.t.Errorf("want the join refused because of --rm; got %s", printed)
			}
		})
		m.subtest("a shell that passes no signal on", func(m machine) {
			m.do(`mkdir -p $home/data; define; docker run -d --restart always --name shop -p 6379:6379 -v $MOUNTS $registry/$IMAGE \
				sh -c 'redis-server --protected-mode no --save 3600 1; true'; within 120 answers; write`)
			m.wantVerdict(m.joinAlone(allowAll), passes)
		})
	})
}

func TestAUnitThatTakesAComposeProjectDownLosesNoData(t *testing.T) {
	const here, down = "WorkingDirectory=$home", "ExecStop=/usr/bin/docker compose down"
	detached := byUnit(here, "Type=oneshot", "RemainAfterExit=yes", "ExecStart=/usr/bin/docker compose up -d", down)
	attached := byUnit(here, "ExecStart=/usr/bin/docker compose up", down)
	onEach(t, []kind{compose}, func(m machine) {
		m.unitTest("at a reboot", func(m machine) {
			m.do("MOUNTS=; " + detached)
			c := m.joinAlone(allowAll)
			m.wantVerdict(c, passes)
			c.wantRefusal("builtin.reboot", m)
			m.want("systemctl restart own; within 120 answers; outcome", "lost")
		})
		m.unitTest("twin at a reboot", func(m machine) {
			m.wantExit(detached+"; repliagent inspect", 0)
			m.want("systemctl restart own; within 120 answers; outcome", "kept")
		})
		m.unitTest("at the container's stop", func(m machine) {
			m.do("MOUNTS=; " + attached)
			m.wantVerdict(m.joinAlone(allowAll), refuses)
			m.want("docker stop $container >/dev/null; within 60 eval '! systemctl -q is-active own'; systemctl restart own; within 120 answers; outcome", "lost")
		})
		m.unitTest("twin at the container's stop", func(m machine) {
			m.wantExit(attached+"; repliagent inspect", 0)
			c := m.joinAlone(allowAll)
			m.wantVerdict(c, passes)
			m.do("IMAGE=redis:7.2.11 define")
			c.run("builtin.upgrade", done)
			m.want("version; outcome", "7.2.11\nkept")
		})
	})
}

func TestAnUpgradeIsRefusedIfComposeNowGivesAnotherDataPath(t *testing.T) {
	onEach(t, []kind{compose}, func(m machine) {
		m.do("postgres 15.8; start; write")
		c := m.joinAlone(allowAll)
		m.do("IMAGE=postgres:15.13 VARIABLES+=' PGDATA=/var/lib/postgresql/data/new'; define")
		c.wantRefusal("builtin.upgrade", m)
		m.want("recreate; outcome", "lost")
	})
}

func TestAnUpgradeIsRefusedIfOthersCanWriteAnIncludedFile(t *testing.T) {
	onEach(t, []kind{compose}, func(m machine) {
		m.do("start; write")
		c := m.joinAlone(allowAll)
		m.do("IMAGE=redis:7.2.11 define; install -m 666 <(echo 'services: {}') /srv/more.yaml; echo 'include: [/srv/more.yaml]' >>$home/compose.yaml")
		c.wantRefusal("builtin.upgrade", m)
		m.wantVerdict(c, passes)
		m.do("chmod 644 /srv/more.yaml")
		c.run("builtin.upgrade", done)
	})
}

func TestANewPasswordThatWouldLockTheAgentOutRefusesTheRestart(t *testing.T) {
	onEach(t, []kind{quadlet}, func(m machine) {
		m.do("start; write")
		c := m.joinAlone(allowAll)
		m.do("sed -i '/^Exec=/s/$/ --requirepass new/' /etc/containers/systemd/shop.container; systemctl daemon-reload")
		c.wantRefusal("builtin.restart", m)
		m.do("sed -i 's/ --requirepass new//' /etc/containers/systemd/shop.container; systemctl daemon-reload")
		m.wantVerdict(c, passes)
	})
}

func TestTheOnlyContainerOfAPodIsRestarted(t *testing.T) {
	onEach(t, []kind{quadlet}, func(m machine) {
		m.do(`mkdir -p $home/data; LINE=Pod=shop.pod; define; cd /etc/containers/systemd
			sed -i /PublishPort/d shop.container; printf '%s\n' '[Pod]' PublishPort=6379:6379 >shop.pod
			systemctl daemon-reload; systemctl start shop; within 120 answers`)
		c := m.joinAlone(allowAll)
		for range 6 { // the pod's end races with the container's start
			m.wantVerdict(c, passes)
		}
	})
}

func TestAnImageWithoutAVersionInItsVariablesIsReadAndNotRun(t *testing.T) {
	onEach(t, []kind{compose, quadlet}, func(m machine) {
		m.do(`for version in 7.2.8 7.2.11 8.8; do
				printf 'FROM %s\nENV REDIS_VERSION=\n' $registry/redis:$version | $engine build -q -t $registry/plain/redis:v$version -
			done
			$engine tag $registry/plain/redis:{v7.2.8,latest}
			registry=$registry/plain IMAGE=redis:latest start; write`)
		c := m.joinAlone(allowAll)
		m.do("registry=$registry/plain IMAGE=redis:v8.8 define")
		c.wantRefusal("builtin.upgrade", m)
		m.do("registry=$registry/plain IMAGE=redis:v7.2.11 define")
		c.run("builtin.upgrade", done)
		m.want("version; outcome; $engine ps -aq | wc -l", "7.2.11\nkept\n1")
	})
}

func TestAServerSavesBeforeItsEngineIsUpdated(t *testing.T) {
	onEach(t, []kind{compose}, func(m machine) {
		must(m.t, exec.Command("cp", "../../systemd/testdata/root/publish.sh", site.network.Shared()).Run())
		const publish = ". $SHARED/publish.sh; set +e; "
		m.do(publish + `mkdir /srv/repository; echo 'deb [trusted=yes] file:/srv/repository ./' >/etc/apt/sources.list
			own docker-ee 1 true && apt-get -qq update && apt-get -qq -y install docker-ee`)
		m.do(slowRedis)
		c := m.joinAlone(allowAll)
		m.do(publish + "own docker-ee 2 'systemctl restart docker'")
		c.run("builtin.patch", done)
		m.want("dpkg-query -W -f '${Version} ' docker-ee; outcome", "2 kept")

		// This unit restarts with the engine, and would then give the server another anonymous volume.
		m.do("remove; MOUNTS=; " + byUnit("WorkingDirectory=$home", "Type=oneshot", "RemainAfterExit=yes", "ExecStart=/usr/bin/docker compose up -d",
			"ExecStop=/usr/bin/docker compose down", "[Unit]", "Requires=docker.service"))
		c.awaitStatus("HEALTHY")
		m.do(publish + "own docker-ee 3 'systemctl restart docker'")
		c.wantRefusal("builtin.patch", m)
		m.want("dpkg-query -W -f '${Version} ' docker-ee; outcome", "2 kept")
	})
}

func TestWhatCannotBeAskedIsNotChecked(t *testing.T) {
	onEach(t, []kind{compose}, func(m machine) {
		m.subtest("a stale login", func(m machine) {
			m.do("IMAGE=mariadb:10.11 ARGS= VARIABLES=MARIADB_ROOT_PASSWORD=secret PORT=3306 MOUNTS=$home/data:/var/lib/mysql; start")
			m.wantExit("repliagent inspect", 0)
			m.do(`mariadb -h 127.0.0.1 -psecret -e "alter user root@localhost identified by 'new', root@'%' identified by 'new'"`)
			if printed := m.wantExit("repliagent inspect", 3); strings.Contains(printed, "secret") || !strings.Contains(printed, "container's definition") {
				m.t.Errorf("want the definition blamed, and no password printed; got %s", printed)
			}
		})
		// This machine cannot run a rootless engine. What the agent sees of one is a monitor that is not root's.
		m.subtest("rootless", func(m machine) {
			m.do(`install -d -o nobody $home; cp /bin/dash $home/conmon
				systemd-run -q --unit rootless -p User=nobody $home/conmon -c "redis-server --dir $home --appendonly yes; true"; within 120 answers`)
			defer m.do("systemctl stop rootless")
			if printed := m.wantExit("repliagent inspect", 3); !strings.Contains(printed, "rootless") {
				m.t.Errorf("want the rootless container named; got %s", printed)
			}
		})
	})
}

func TestDebiansPodmanWorksToo(t *testing.T) {
	onEach(t, []kind{podman}, func(m machine) {
		m.do("ln -sf podman-4.3 /usr/bin/podman; from_file; start; write")
		m.wantExit("repliagent inspect", 0)
		c := m.joinAlone(allowAll)
		m.wantVerdict(c, passes)
		m.do(badLine)
		m.wantVerdict(c, refuses)
	})
}

func TestTheAgentDoesNotStartAnEngineThatSomebodyHasStopped(t *testing.T) {
	onEach(t, []kind{docker}, func(m machine) {
		m.do("docker run -d --restart always --name shop -v data:/data $registry/$IMAGE $ARGS; within 120 repliagent inspect")
		c := m.joinAlone(allowAll)
		m.do("systemctl stop docker.service")
		c.awaitStatus("UNAVAILABLE")
		c.run("builtin.restart", refused, failed)
		m.want("systemctl is-active docker.service", "inactive")
		m.do("systemctl start docker.service")
		c.awaitStatus("HEALTHY")
	})
}
