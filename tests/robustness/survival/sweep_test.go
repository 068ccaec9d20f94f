//go:build outside

package survival

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/robustness/lab"
	"github.com/replicante-io/playbooks/tests/testenv"
	"github.com/replicante-io/playbooks/tests/wait"
)

func TestMain(m *testing.M) {
	if lab.Inside() || os.Geteuid() != 0 {
		os.Exit(testenv.Main(m))
	}
	code, err := lab.Enter()
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

// site is a control machine, and the network on which each case boots a machine.
type site struct {
	*lab.Lab
	core     *lab.Machine
	machines atomic.Int32
}

var theSite *site

func siteFor(t *testing.T) *site {
	if theSite != nil {
		return theSite
	}
	made, err := lab.New(t.Context(), testenv.MachineRoot(t, "../../../tools/machine", "servers"), testenv.Programs(t), nil)
	must(t, err)
	made.AddsAddresses = true
	s := &site{Lab: made}
	mongod, err := filepath.EvalSymlinks(testenv.Mongod(t))
	must(t, err)
	must(t, exec.Command("cp", "-r", "../../../deploy", "testdata/machine.sh", s.Shared()).Run())
	must(t, exec.Command("mount", "--mkdir", "--bind", filepath.Dir(filepath.Dir(mongod)), s.Shared()+"/mongo").Run())
	core := s.boot(t, "core")
	core.do("replicore init --host " + core.Address)
	s.core, theSite = core.Machine, s
	return s
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// machine is the machine of one case, and the only node of the cluster with its name.
type machine struct {
	*lab.Machine
	t      *testing.T
	site   *site
	server server
}

func (s *site) boot(t *testing.T, name string) *machine {
	number := s.machines.Add(1)
	added, err := s.Add(t.Context(), fmt.Sprint(name, number), fmt.Sprint("10.77.1.", number))
	must(t, err)
	must(t, added.PowerOn(context.WithoutCancel(t.Context())))
	m := &machine{Machine: added, t: t, site: s}
	m.do("install_product")
	return m
}

// start boots a machine with a server that has data, and with an agent.
func (s *site) start(t *testing.T, server server) *machine {
	m := s.boot(t, "m")
	t.Cleanup(func() {
		if t.Failed() {
			log, _ := m.try("journalctl -b -n 25 -o cat -u " + server.unit + "; tail -qn 5 /var/log/{postgresql,redis,mongodb}/*.log | cut -c -400")
			t.Logf("the server's log:\n%s", log)
		}
		_, _ = m.PowerOff(context.WithoutCancel(t.Context()))
	})
	m.server = server
	m.do(server.start)
	wait.For(t, "the server takes data", func() error { _, err := m.try(server.seed); return err })
	join := regexp.MustCompile(`(?m)^\S+ repliagent join .*`).FindString(m.control("node invite").text)
	m.do(join + " --allow restart,reboot " + server.login + "; sed -i '/^datastore:/a\\  interval: 300ms' /etc/replicante/repliagent.yaml; systemctl restart repliagent")
	return m
}

func (m *machine) try(script string) (string, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(m.t.Context()), 2*time.Minute)
	defer cancel()
	command := m.Command(ctx, `exec bash -euc "$SCRIPT"`)
	command.Env = append(command.Env, "SHARED="+m.site.Shared(), "SCRIPT=. $SHARED/machine.sh; cd /\n"+script)
	printed, err := command.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%s: %w: %s", script, err, printed)
	}
	return strings.TrimSpace(string(printed)), err
}

func (m *machine) do(script string) {
	m.t.Helper()
	_, err := m.try(script)
	must(m.t, err)
}

type output struct {
	text string
	exit int
}

func outputOf(text string, err error) output {
	if exit, failed := errors.AsType[*exec.ExitError](err); failed {
		return output{text, exit.ExitCode()}
	}
	return output{text, 0}
}

// control runs replictl for the machine's cluster.
func (m *machine) control(arguments string) output {
	return outputOf(m.site.core.Run(m.t.Context(), "replictl "+arguments+" -c "+m.Name))
}

// survives restarts the server, or reboots its machine, and reports whether the server is back as it was.
func (m *machine) survives(c trial) bool { return m.survivesFault(c, func() {}) }

// survivesFault is like survives, but makes a fault before the restart. The running server may crash from it.
func (m *machine) survivesFault(c trial, fault func()) bool {
	read := m.server.read + "; " + c.state
	before, err := m.try(read)
	if err != nil || !strings.Contains(before, "marker") {
		m.t.Fatalf("want the running server to have its data; got %q, %v", before, err)
	}
	fault()
	if c.reboots {
		_, _ = m.try("systemctl reboot") // the shutdown may end this command
		err := m.AwaitReboot(context.WithoutCancel(m.t.Context()))
		if errors.Is(err, lab.ErrEmergency) {
			return false
		}
		must(m.t, err)
	} else {
		_, _ = m.try("timeout 30 systemctl restart " + m.server.unit) // the data decides
	}
	var after string
	wait.Until(m.t, "the server answers, or its unit has given up", func() bool {
		state, _ := m.try("systemctl show --value -p SubState " + m.server.unit)
		after, err = m.try(read)
		return err == nil || slices.Contains([]string{"dead", "failed", "auto-restart"}, state)
	})
	return after == before
}

// report is what the test reads of repliagent inspect and of a cluster's condition.
type report struct {
	Findings []struct{ Code record.FindingCode }
}

func (r report) codes() (codes []record.FindingCode) {
	for _, f := range r.Findings {
		codes = append(codes, f.Code)
	}
	return slices.Compact(slices.Sorted(slices.Values(codes)))
}

// awaitDoctor waits until the cluster has the same findings as an inspection, and returns the text of replictl doctor.
func (m *machine) awaitDoctor(flags string) string {
	m.t.Helper()
	var inspected report
	printed, _ := m.try("repliagent inspect -o json 2>/dev/null " + flags) // the exit code is judged with the text
	must(m.t, json.Unmarshal([]byte(printed), &inspected))
	wait.For(m.t, "doctor agrees with inspect", func() error {
		var cluster struct {
			Condition struct {
				report
				Unchecked int
			}
		}
		got := m.control("cluster get -o json " + m.Name + " #")
		if json.Unmarshal([]byte(got.text), &cluster) != nil || !slices.Equal(cluster.Condition.codes(), inspected.codes()) {
			return fmt.Errorf("want %s; got %s", inspected.codes(), m.control("doctor").text)
		}
		return nil
	})
	return m.control("doctor").text
}

// plan returns the plan of a playbook, once the agent is connected and its server answers.
func (m *machine) plan(playbook string) (plan output) {
	m.t.Helper()
	wait.For(m.t, "the node is healthy", func() error {
		if nodes := m.control("node list").text; !strings.Contains(nodes, " HEALTHY") {
			return errors.New(nodes)
		}
		if plan = m.control("plan " + playbook); strings.Contains(plan.text, "does not answer") || strings.Contains(plan.text, "not connected") || strings.Contains(plan.text, "did not answer") {
			return errors.New(plan.text)
		}
		return nil
	})
	plan.text = strings.Join(strings.Fields(plan.text), " ")
	return plan
}

// wantSilence demands that no view has anything to say against a restart or a reboot.
func (m *machine) wantSilence(flags string) {
	m.t.Helper()
	if got := outputOf(m.try("repliagent inspect " + flags)); got.exit != 0 {
		m.t.Fatalf("want a sound machine; inspect exits with %d:\n%s", got.exit, got.text)
	}
	if plan := m.plan("builtin.reboot"); plan.exit != 0 || strings.Contains(plan.text, "from a reboot") || flags == "" && strings.Contains(plan.text, "has a risk") {
		m.t.Fatalf("want a plan without a risk; got %+v", plan)
	}
	m.awaitDoctor(flags)
}

// wantNamed demands that all views name a fault, and that the control plane gets no path that is configured.
func (m *machine) wantNamed(c trial) {
	m.t.Helper()
	inspection, restart := outputOf(m.try("repliagent inspect")), m.plan("builtin.restart")
	m.t.Logf("$ repliagent inspect\n%s", inspection.text)
	if want := map[bool]int{false: 1, true: 2}[c.certain || c.grave]; inspection.exit != want || !strings.Contains(inspection.text, c.names) {
		m.t.Errorf("want the exit code %d and %q; got %d", want, c.names, inspection.exit)
	}
	plan := restart
	if c.reboots {
		if plan = m.plan("builtin.reboot"); !c.certain && strings.Contains(restart.text, c.names) {
			m.t.Errorf("want nothing about a reboot in the plan of a restart; got %s", restart.text)
		}
	}
	if (restart.exit != 0) != c.certain || (plan.exit != 0) != (c.certain || c.refusesReboot) || !strings.Contains(strings.ToLower(plan.text), strings.ToLower(c.names)) {
		m.t.Errorf("want %q in the plan, and a refusal only if the failure is certain; got %+v", c.names, plan)
	}
	if sent := plan.text + m.awaitDoctor(""); strings.Contains(sent, "/srv/") || strings.Contains(sent, "/etc/tls") {
		m.t.Errorf("want no configured path in the control plane; got %s", sent)
	}
}

func TestEachFaultIsNamedAndItsSoundTwinIsNot(t *testing.T) {
	s := siteFor(t)
	for _, group := range trials {
		for _, c := range group.trials {
			t.Run(group.name+"/"+c.name, func(t *testing.T) {
				t.Parallel()
				m := s.start(t, group.server)
				if c.setUp != "" {
					m.do(c.setUp + "; systemctl restart " + m.server.unit)
					wait.For(t, "the server answers", func() error { _, err := m.try(m.server.read); return err })
				}
				m.do(c.twin)
				m.wantSilence("")
				if !m.survives(c) {
					t.Fatal("want the sound twin to survive")
				}
				m.do(c.fault)
				wait.For(t, "the server answers", func() error { _, err := m.try(m.server.read); return err })
				m.wantNamed(c)
				if m.survives(c) {
					t.Error("want the fault to do harm; the server has come back as it was")
				}
			})
		}
	}
}

func TestTheManualCountsTheTrials(t *testing.T) {
	var all, certain int
	for _, group := range trials {
		all += len(group.trials)
		certain += len(slices.DeleteFunc(slices.Clone(group.trials), func(c trial) bool { return !c.certain && !c.grave }))
	}
	page, err := os.ReadFile("../../../docs/inspect.md")
	must(t, err)
	for _, want := range []string{fmt.Sprintf("stages %d faults", all), fmt.Sprintf("%d of them as `CRITICAL`", certain)} {
		if !strings.Contains(strings.Join(strings.Fields(string(page)), " "), want) {
			t.Errorf("want %q in docs/inspect.md", want)
		}
	}
}

func TestDoctorFollowsAFaultAndItsRepairWithoutAPlan(t *testing.T) {
	s := siteFor(t)
	t.Parallel()
	m := s.start(t, etcd)
	for _, step := range []struct{ script, want string }{
		{"chmod 0 /var/lib/etcd/default/member/snap/db", "would not start again"},
		{"chmod 600 /var/lib/etcd/default/member/snap/db", "no problem"},
		{"systemctl disable -q etcd", "would not start at boot"},
		{"systemctl enable -q etcd", "no problem"},
	} {
		m.do(step.script)
		if got := m.awaitDoctor(""); !strings.Contains(strings.ToLower(got), step.want) {
			t.Errorf("after %s: want %q; got %s", step.script, step.want, got)
		}
	}
}

func TestTheDriverServiceChecksWhatItsUnitNeeds(t *testing.T) {
	s := siteFor(t)
	t.Parallel()
	m := s.start(t, server{"app", `echo DELAY=infinity >/srv/env; add /etc/systemd/system/app.service '[Service]' EnvironmentFile=/srv/env 'ExecStart=/bin/sleep $DELAY' \
		'[Install]' WantedBy=multi-user.target; systemctl enable -q --now app`, "true", "systemctl is-active -q app; echo marker", "--driver service --unit app"})
	if plan := m.plan("builtin.restart"); plan.exit != 0 {
		t.Fatalf("want a plan; got %+v", plan)
	}
	m.do("rm /srv/env")
	if plan := m.plan("builtin.restart"); plan.exit == 0 || !strings.Contains(plan.text, "EnvironmentFile") || m.survives(trial{}) {
		t.Errorf("want a refusal, and a service that does not start; got %+v", plan)
	}
}

func TestARebootWaitsForAServerThatIsStartedByHand(t *testing.T) {
	s := siteFor(t)
	t.Parallel()
	m := s.start(t, redis)
	m.do(`systemctl disable -q redis-server; sed -i '/^datastore:/a\  accept: [manual_start]' /etc/replicante/repliagent.yaml; systemctl restart repliagent`)
	m.wantSilence("--accept manual_start")
	if started := m.control("run start builtin.reboot --yes -p first_settle=0s -p settle=0s"); started.exit != 0 || !strings.Contains(started.text, "started by hand") {
		t.Fatalf("want a run that announces the wait; got %+v", started)
	}
	must(t, m.AwaitReboot(context.WithoutCancel(t.Context())))
	says := func(want string) {
		wait.For(t, "the run says "+want, func() error {
			if got := m.control("run get last").text; !strings.Contains(strings.Join(strings.Fields(got), " "), want) {
				return errors.New(got)
			}
			return nil
		})
	}
	says("until somebody starts the server")
	time.Sleep(8 * time.Second) // a unit that stays stopped for 5 s would otherwise prove a failed start
	says("until somebody starts the server")
	m.do("systemctl start redis-server")
	says("DONE")
}

func TestInspectNeedsNoFlagAndLendsRootToNobody(t *testing.T) {
	s := siteFor(t)
	t.Parallel()
	m := s.boot(t, "m")
	t.Cleanup(func() { _, _ = m.PowerOff(context.WithoutCancel(t.Context())) })
	for _, c := range []struct {
		name, script, flags string
		exit                int
		want, unwanted      string
	}{
		{"a PostgreSQL standby", `systemctl enable -q --now postgresql; pg_createcluster 15 two -p 5433 >/dev/null; rm -r $PD/../two
			pg "create role copy replication login password 'pw'"; pg "alter system set wal_keep_size='1GB'"; pg 'select pg_reload_conf()'
			runuser -u postgres -- pg_basebackup -R -c fast -d 'host=127.0.0.1 user=copy password=pw' -D /var/lib/postgresql/15/two
			systemctl daemon-reload; systemctl start postgresql@15-two`, "--address 127.0.0.1:5433", 0, "the replication with 127.0.0.1:5432", "pg_hba.conf"},
		{"its primary", "", "--address 127.0.0.1:5432", 0, "HEALTHY, PRIMARY", "replicante"},
		{"both", "", "", 0, "== postgresql@15-two ==", "Choose"},
		{"both, with a login", "", "--user postgres", 3, "--address /var/run/postgresql/.s.PGSQL.5433", "127.0.0.1"},
		{"a standby that does not stream", `pg "alter role copy password 'other'"; pg 'select pg_terminate_backend(pid) from pg_stat_replication'`,
			"--address 127.0.0.1:5433", 2, "does not stream", "pg_hba.conf"},
		{"MariaDB without a port", "systemctl stop postgresql; cnf skip-networking socket=/var/lib/mysql/db.sock; systemctl enable -q --now mariadb", "", 0,
			"/var/lib/mysql/db.sock", "slot"},
		{"Redis with a password, TLS and a renamed CONFIG", `systemctl stop mariadb; cert a redis; add $RF 'requirepass hunter2' 'rename-command CONFIG hunter3' 'port 0' \
			'tls-port 6379' 'tls-cert-file /etc/tls/a.crt' 'tls-key-file /etc/tls/a.key' 'tls-ca-cert-file /etc/tls/a.crt'; systemctl enable -q --now redis-server`, "", 0,
			"its settings against its files", "hunter"},
		{"Redis without CONFIG", `sed -i 's/hunter3/""/' $RF; systemctl restart redis-server`, "", 0, "cannot tell", "datastore."},
		{"a masked unit", "systemctl mask -q redis-server", "", 1, "systemctl unmask", "datastore."},
		{"a password that was changed only at run time", `systemctl stop redis-server; systemctl unmask -q redis-server; sed -i '/^port 0/,$d;/^rename-command/d' $RF
			systemctl start redis-server; redis-cli -a hunter2 config set requirepass hunter5`, "", 2, "rejects the requirepass", "hunter"},
		{"Redis behind a script that writes its file", `systemctl stop redis-server; add /srv/start '#!/bin/sh' 'echo requirepass hunter6 >$RUNTIME_DIRECTORY/r.conf' \
			'exec redis-server $RUNTIME_DIRECTORY/r.conf'; chmod +x /srv/start; add /etc/systemd/system/cache.service '[Service]' User=redis RuntimeDirectory=cache \
			WorkingDirectory=/var/lib/redis ExecStart=/srv/start '[Install]' WantedBy=multi-user.target; systemctl enable -q --now cache; until redis-cli ping; do sleep 0.1; done`,
			"", 0, "HEALTHY", "hunter"},
		{"a user's server that includes a file of root", `systemctl stop cache; install -d -o nobody /srv/own; (umask 077; add /srv/secret 'hunter4 x')
			add /srv/own/own.conf 'port 7000' 'dir /srv/own' 'daemonize yes'; runuser -u nobody -- redis-server /srv/own/own.conf; add /srv/own/own.conf 'include /srv/secret'
			until redis-cli -p 7000 ping; do sleep 0.1; done`, "", 2, "is not readable for the server's user", "hunter"},
	} {
		m.do(c.script)
		if got := outputOf(m.try("repliagent inspect " + c.flags)); got.exit != c.exit || !strings.Contains(got.text, c.want) || strings.Contains(got.text, c.unwanted) {
			t.Errorf("%s: want the exit code %d, %q and no %q; got %d:\n%s", c.name, c.exit, c.want, c.unwanted, got.exit, got.text)
		}
	}
}

func TestInspectJudgesWhatOnlyItSees(t *testing.T) {
	s := siteFor(t)
	t.Parallel()
	m := s.boot(t, "m")
	t.Cleanup(func() { _, _ = m.PowerOff(context.WithoutCancel(t.Context())) })
	for _, c := range []struct {
		name, script, once string
		exit               int
	}{
		{"a renewal that has just failed", "systemctl enable -q redis-server; " + redisTLS + "; systemctl start redis-server; cp /etc/tls/b.key /etc/tls/a.key", "does not belong", 2},
		{"a masked unit", "cp /etc/tls/b.crt /etc/tls/a.crt; systemctl restart redis-server; systemctl mask -q redis-server", "systemctl unmask", 1},
		{"a start by hand as root", `systemctl unmask -q redis-server; systemctl stop redis-server; systemd-run -q --scope redis-server $RF --daemonize yes
			until redis-cli ping; do sleep 0.1; done`, "as root", 1},
	} {
		m.do(c.script)
		if got := outputOf(m.try("repliagent inspect")); got.exit != c.exit || strings.Count(got.text, c.once) != 1 {
			t.Errorf("%s: want the exit code %d, and %q once; got %d:\n%s", c.name, c.exit, c.once, got.exit, got.text)
		}
	}
}
