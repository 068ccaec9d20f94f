//go:build outside

package postgresql

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/drivertest"
)

func pair(in *drivertest.Lab) drivertest.Copies {
	l := newLab(in, debian(in.T), "")
	l.standby(l.members[0].address, true, "")
	return l.withAgents(", primary: in_place")
}

func cascade(in *drivertest.Lab) drivertest.Copies {
	l := newLab(in, debian(in.T), "")
	l.standby(l.standby(l.members[0].address, true, "").address, true, "")
	return l.withAgents(", primary: in_place")
}

// withSlots starts a pair whose primary has a physical and a logical slot.
func withSlots(in *drivertest.Lab) drivertest.Copies {
	l := newLab(in, debian(in.T), "wal_level = logical")
	l.standby(l.members[0].address, true, "")
	l.members[0].sql("SELECT pg_create_logical_replication_slot('cdc', 'pgoutput')")
	return l.withAgents(", primary: in_place")
}

// The advice that the driver gives.
var (
	removeFaultyLine = drivertest.Advice{Pattern: `Line (\d+) of (\S+) has .* Correct the file`, Follow: func(f *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
		f.RemoveLine(parts[1], parts[0])
	}}
	setInLine = drivertest.Advice{Pattern: `Set (\w+) to (\w+) in line (\d+) of (\S+)\.`, Follow: func(f *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
		replaceLine(f, parts[3], parts[2], parts[0]+" = "+parts[1])
	}}
	pointAt = drivertest.Advice{Pattern: `Point (\w+) at (\S+) in line (\d+) of (\S+)\.`, Follow: func(f *drivertest.Fleet, _ drivertest.Cluster, parts []string) {
		replaceLine(f, parts[3], parts[2], parts[0]+" = '"+conninfoOf(parts[1])+"'")
	}}
	setOnStandbys = drivertest.Advice{Pattern: `the files of every standby have (\w+) (\d+)`, Follow: func(_ *drivertest.Fleet, c drivertest.Cluster, parts []string) {
		for _, m := range c.(*lab).members[1:] {
			m.add("postgresql.conf", parts[0]+" = "+parts[1])
		}
	}}
	dropSlot = drivertest.Advice{Pattern: `logical slots: (\w+)\..* drop it with (\w+)\(\)`, Follow: func(_ *drivertest.Fleet, c drivertest.Cluster, parts []string) {
		c.(*lab).members[0].sql("SELECT " + parts[1] + "('" + parts[0] + "')")
	}}
)

func replaceLine(f *drivertest.Fleet, path, number, text string) {
	n, err := strconv.Atoi(number)
	f.Must(err)
	f.EditFile(path, func(lines []string) []string {
		lines[n-1] = text
		return lines
	})
}

// asPackaged starts a primary and a standby with the files of pg_createcluster, and with the command line of pg_ctlcluster.
func asPackaged(in *drivertest.Lab) drivertest.Copies {
	l := &lab{Lab: in, programs: debian(in.T)}
	version := filepath.Base(filepath.Dir(l.programs))
	defaults, err := os.ReadFile("/etc/postgresql-common/createcluster.conf")
	l.Must(err)
	l.WriteFile("etc/createcluster.conf", string(defaults))
	l.Own(l.Dir)
	for i := range 2 {
		name, port := l.nextName(), strconv.Itoa(l.Port())
		m := &member{lab: l, address: "127.0.0.1:" + port, data: filepath.Join(l.Dir, name)}
		l.Command(l.Unprivileged("env", "PG_CLUSTER_CONF_ROOT="+l.Dir+"/etc", "pg_createcluster", "--createclusterconf", l.Dir+"/etc/createcluster.conf",
			"-d", m.data, "-p", port, "-s", l.Dir, "-l", m.data+".out", "-o", "external_pid_file="+m.data+".pid",
			version, name, "--", "-N", "-U", "postgres", "--pwfile", l.WriteFile("admin.pw", adminPassword))...)
		// The lab's user cannot read Debian's own certificate.
		l.WriteFile(filepath.Join("etc", version, name, "conf.d/tls.conf"), fmt.Sprintf("ssl = on\nssl_cert_file = '%s'\nssl_key_file = '%s'\n", l.TLS.CertFile, l.TLS.KeyFile))
		if i > 0 {
			l.Must(os.RemoveAll(m.data))
			l.Command(l.program("pg_basebackup", "-d", conninfoOf(l.members[0].address), "-D", m.data, "-R", "-N", "-c", "fast")...)
		}
		m.Server = l.Server(&drivertest.Server{Name: name, StopSignal: syscall.SIGINT,
			Command: l.program("postgres", "-D", m.data, "-c", "config_file="+filepath.Join(l.Dir, "etc", version, name, "postgresql.conf"))})
		m.admin = pg.NewClient(l.config(m.address, "postgres", adminPassword), m.address)
		l.members = append(l.members, m)
		m.awaitUp()
	}
	l.prepare(l.members[0])
	return l.withAgents(", primary: in_place")
}

// adding returns a change that appends lines to a file of these members, without a reload.
func adding(file, lines string, members ...int) func(*drivertest.Fleet, drivertest.Copies) {
	return func(_ *drivertest.Fleet, c drivertest.Copies) {
		for _, i := range members {
			c.(*lab).members[i].add(file, lines)
		}
	}
}

func allHave(name, value string) func(*drivertest.Fleet, drivertest.Copies, record.Run) {
	return func(_ *drivertest.Fleet, c drivertest.Copies, _ record.Run) {
		for _, m := range c.(*lab).members {
			m.awaitSQL("SHOW "+name, value)
		}
	}
}

// recordHas checks that the agent has also seen the harm after the start.
func recordHas(kind record.HarmKind) func(*drivertest.Fleet, drivertest.Copies, record.Run) {
	return func(f *drivertest.Fleet, _ drivertest.Copies, run record.Run) {
		f.Timeout.Until(f.T, "a node's record has the harm", func() bool {
			for _, n := range f.RunNodes(run.ID) {
				if r := n.StartReport(); r != nil && len(r.Harms) > 0 && r.Harms[0].Kind == kind {
					return true
				}
			}
			return false
		})
	}
}

func TestARestartOfPostgreSQLHoldsNoSurprise(t *testing.T) {
	t.Parallel()
	const conf, auto, hba = "postgresql.conf", "postgresql.auto.conf", "pg_hba.conf"
	const faulty, limit, detached = record.HarmFileError, record.HarmReplicaLimit, record.HarmCannotFollow
	first := []string{"-p", "primary_first=true"}
	drifts := []drivertest.Drift{
		{Name: "control", Start: asPackaged},
		{Name: "harmless changes", Start: pair, Apply: adding(conf, "shared_buffers = 16MB\nwork_mem = 8192\narchive_command = '"+drivertest.Password+"'", 0, 1),
			Names: []string{"8MB 16MB", "archive_command"}, Changes: map[string]string{"shared_buffers": "16MB", "work_mem": "8MB", "archive_command": ""}},
		{Name: "bad rule on the primary", Start: pair, Apply: adding(hba, "host all all", 0), Harm: faulty, Names: []string{"Line 3 of", hba}},
		{Name: "bad rule on a standby", Start: pair, Apply: adding(hba, `"`+drivertest.Password+`" all all`, 1), Harm: faulty, Names: []string{hba}},
		{Name: "bad value on the primary", Start: pair, Apply: adding(conf, "shared_buffers = 16mb", 0), Harm: faulty, Names: []string{"shared_buffers"}},
		{Name: "bad syntax on a standby", Start: pair, Apply: adding(conf, drivertest.Password, 1), Harm: faulty, Names: []string{conf}},
		{Name: "foreign source", Start: pair, Harm: record.HarmForeignSource, Then: recordHas(record.HarmForeignSource),
			Apply: func(f *drivertest.Fleet, c drivertest.Copies) {
				other := drivertest.NewLab(f.Lab.T)
				other.TLS = f.Lab.TLS
				adding(auto, "primary_conninfo = '"+conninfoOf(newLab(other, debian(other.T), "").members[0].address)+"'", 1)(f, c)
			}},
		{Name: "source on the primary", Start: pair, Apply: adding(auto, "primary_conninfo = 'host=/nowhere'", 0), Changes: map[string]string{"primary_conninfo": ""}},
		{Name: "no source", Start: pair, Apply: adding(auto, "primary_conninfo = ''", 1), Harm: detached},
		{Name: "missing slot", Start: pair, Apply: adding(auto, "primary_slot_name = 'gone'", 1), Harm: detached},
		{Name: "no rule for standbys", Start: pair, Harm: detached,
			Apply: func(f *drivertest.Fleet, _ drivertest.Copies) {
				f.Lab.WriteFile("pg-1/"+hba, "hostssl all all 127.0.0.0/8 scram-sha-256\n")
			}},
		{Name: "slots", Start: withSlots},
		{Name: "a logical slot and a lower level", Start: withSlots, Apply: adding(conf, "wal_level = replica", 0, 1), Harm: faulty, Names: []string{"wal_level", "cdc"}},
		{Name: "too few slots", Start: withSlots, Apply: adding(conf, "max_replication_slots = 1", 0, 1), Harm: faulty, Names: []string{"max_replication_slots", "pg_2"}},
		{Name: "an overridden edit", Start: pair, PartlyChecked: true, Names: []string{"an edit of work_mem in line", auto + " overrides it"},
			Apply: func(f *drivertest.Fleet, c drivertest.Copies) {
				c.(*lab).members[1].sql("ALTER SYSTEM SET work_mem = '5MB'")
				c.(*lab).members[1].reload()
				adding(conf, "work_mem = 6MB", 1)(f, c)
			}},
		{Name: "raised on all", Start: pair, Apply: adding(conf, "max_connections = 150", 0, 1), Then: allHave("max_connections", "150")},
		{Name: "raised on the primary", Start: pair, Apply: adding(conf, "max_connections = 150", 0), Harm: limit, Then: recordHas(limit)},
		{Name: "raised with the primary first", Start: pair, Apply: adding(conf, "max_prepared_transactions = 5", 0, 1), Args: first, Harm: limit},
		{Name: "lowered on all", Start: pair, Apply: adding(conf, "max_connections = 50", 0, 1), Harm: limit, Names: []string{"primary_first=true"}},
		{Name: "lowered on a standby", Start: pair, Apply: adding(conf, "max_wal_senders = 5", 1), Args: first, Harm: limit},
		{Name: "both directions", Start: pair, Apply: adding(conf, "max_connections = 50\nmax_worker_processes = 9", 0, 1), Harm: limit, Names: []string{"second run"}},
		{Name: "lowered with the primary first", Start: cascade, Apply: adding(conf, "max_connections = 50", 0, 1, 2), Args: first, Then: allHave("max_connections", "50")},
		{Name: "lowered where needed", Start: pair, Args: append(first, "-p", "only_needed=true"), Then: allHave("max_connections", "50"),
			Apply: func(_ *drivertest.Fleet, c drivertest.Copies) {
				for _, m := range c.(*lab).members {
					m.set("max_connections", "50")
				}
			}},
	}
	advice := map[string][]drivertest.Advice{
		"bad rule on the primary":          {removeFaultyLine},
		"bad syntax on a standby":          {removeFaultyLine},
		"no source":                        {pointAt},
		"a logical slot and a lower level": {setInLine, dropSlot},
		"too few slots":                    {setInLine},
		"raised on the primary":            {setOnStandbys},
		"lowered on all":                   {drivertest.Arguments(`with (-p \w+=true)`)},
	}
	for _, d := range drifts {
		for _, alternative := range advice[d.Name] {
			drifts = append(drifts, d.Advised(alternative))
		}
	}
	drivertest.RunDrifts(t, drifts...)
}
