//go:build outside

package postgresql

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/tests/drivertest"
	"github.com/replicante-io/playbooks/tests/figures"
)

func TestFiguresOfAHandOver(t *testing.T) {
	figures.Wanted(t)
	const synchronous = "synchronous_standby_names = '*'\n"
	measure := func(t *testing.T, l *plainLab, other *drivertest.OtherSwitchover) {
		for _, m := range l.members {
			m.useDefaults()
		}
		l.handingOver(findPrimary).AttachAsInstalled().WithWriters(l).Measure("PostgreSQL 15, "+strings.ReplaceAll(filepath.Base(t.Name()), "_", " "), other)
	}
	for name, settings := range map[string]string{"asynchronous": "", "synchronous": synchronous} {
		t.Run(name, func(t *testing.T) {
			measure(t, newPlainLab(drivertest.NewLab(t), debian(t), 2, settings), repmgrSwitchover(t, settings != ""))
		})
	}
	t.Run("ten standbys", func(t *testing.T) {
		measure(t, newPlainLab(drivertest.NewLab(t), debian(t), 10, "max_wal_senders = 15\nmax_replication_slots = 15"), nil)
	})
	t.Run("5 GB under pgbench", func(t *testing.T) {
		const settings = "shared_buffers = 1GB\nmax_wal_size = 2GB"
		l := newPlainLab(drivertest.NewLab(t), debian(t), 0, settings)
		first := l.members[0]
		l.Command(l.program("pgbench", "-i", "-s", "345", "-I", "dtGvp", conninfoOf(first.address)+" options=-csearch_path=public")...)
		_, ports, _ := strings.Cut(first.address, ":")
		_, port, _ := strings.Cut(l.standby(first.address, true, settings).address, ":")
		// pgbench ends when it loses its connections.
		load := `while :; do "$0" -n -c 4 -T 3600 "$1"; sleep 0.1; done`
		l.Server(&drivertest.Server{Name: "pgbench", Command: l.Unprivileged("env", "HOME="+l.Dir, "sh", "-c", load, filepath.Join(l.programs, "pgbench"),
			conninfoOf("127.0.0.1,127.0.0.1:"+ports+","+port)+" target_session_attrs=read-write")})
		measure(t, l, nil)
		const size = "SELECT pg_size_pretty(pg_database_size('postgres')) || ', ' || count(*) / extract(epoch FROM max(mtime) - min(mtime))::int || ' transactions/s' " +
			"FROM public.pgbench_history HAVING max(mtime) > localtimestamp - interval '30s'"
		if load := first.sql(size); load == "" {
			t.Error("want pgbench to write until the end")
		} else {
			t.Log("the load was: " + load)
		}
	})
}

// useDefaults undoes the settings that make a lab faster than an installation.
func (m *member) useDefaults() {
	m.set("fsync", "on")
	m.set("wal_retrieve_retry_interval", "5s")
}

// repmgrSwitchover starts three servers under repmgr, with its default settings. A script stands in for ssh, which only makes repmgr faster.
func repmgrSwitchover(t *testing.T, synchronous bool) *drivertest.OtherSwitchover {
	l := newRepmgrLab(t, 2)
	ssh := l.WriteFile("bin/ssh", "#!/bin/sh\nwhile [ \"$1\" != 127.0.0.1 ]; do shift; done\nshift\nexec sh -c \"$*\"\n")
	l.Must(os.Chmod(ssh, 0o755))
	other := &drivertest.OtherSwitchover{Name: "`repmgr standby switchover`", Lab: l.Lab, Cluster: &plainLab{lab: l.lab}}
	for _, m := range l.members {
		l.daemons[m].Kill()
		m.useDefaults()
		if synchronous {
			m.set("synchronous_standby_names", "*")
		}
		l.configure(m, "pg_ctl_options='-l "+m.data+".later.log'")
		m.Daemon = func() int {
			text, _ := os.ReadFile(filepath.Join(m.data, "postmaster.pid"))
			first, _, _ := strings.Cut(string(text), "\n")
			pid, _ := strconv.Atoi(first)
			return pid
		}
		other.Servers = append(other.Servers, m.Server)
	}
	other.To = func(s *drivertest.Server) {
		l.Command(l.Unprivileged("env", "HOME="+l.Dir, "PATH="+filepath.Dir(ssh)+":/usr/bin:/bin", filepath.Join(l.programs, "repmgr"), "-f", l.file(l.member(s)),
			"standby", "switchover", "--siblings-follow", "--repmgrd-no-pause")...)
	}
	return other
}
