package mysql

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// nextStartWith describes a running server whose option file has been edited to have these lines.
func nextStartWith(t *testing.T, own *server, all variables, lines string) *nextStart {
	p := process{args: optionCase{file: "server_id=2\n" + lines + "\n"}.write(t, ""), view: unprivileged(t), edited: func(option) bool { return true }}
	all["server_id"] = variable{value: "2", public: true}
	all.complete(own)
	n := &nextStart{own: own, variables: all, options: readAllOptions(p, own, all, plugins{}), readOnly: readReadOnlyOptions(p, own)}
	n.options.anyEdited, n.neighbours = true, func() neighbours { return neighbours{} }
	return n
}

func TestStateThatOnlyTheAgentWouldRestoreIsAWarning(t *testing.T) {
	running, halted := fields{"replica_io_running": "Yes", "replica_sql_running": "Yes"}, fields{"replica_io_running": "No", "replica_sql_running": "No"}
	for _, c := range []struct {
		name, file, accept, says string
		link                     fields
		saved                    map[string]string
		semiSync                 bool
	}{
		{name: "promoted by a command", file: "read_only", says: "would start read-only because of read_only (line 3"},
		{name: "promoted, and accepted", file: "read_only", accept: acceptPassiveStart},
		{name: "a role file", file: "read_only\nread_only=OFF"},
		{name: "a saved role", file: "read_only", saved: map[string]string{readOnly: "OFF"}},
		{name: "a saved fence", saved: map[string]string{readOnly: "ON"}, says: "saved by SET PERSIST"},
		{name: "an init_file may promote it", file: "read_only\ninit_file=/a.sql"},
		{name: "started by a command", link: running, file: "skip-slave-start", says: "would stay stopped"},
		{name: "started, and accepted", link: running, file: "skip-slave-start", accept: acceptPassiveStart},
		{name: "the option is off", link: running, file: "skip-slave-start=0"},
		{name: "a primary has nothing to start", file: "skip-slave-start"},
		{name: "stopped by a command", link: halted, accept: acceptPassiveStart, says: "would resume it"},
		{name: "stopped for good", link: halted, file: "skip-slave-start"},
		{name: "semi-synchronous by a command", semiSync: true, says: "without rpl_semi_sync_master_enabled"},
		{name: "semi-synchronous in the file too", semiSync: true, file: "rpl-semi-sync-master-enabled=1"},
	} {
		const semiSync = "rpl_semi_sync_master_enabled"
		own := &server{Variables: fields{"version": "10.11.6-MariaDB", "server_id": "2", readOnly: "OFF"}, names: []string{semiSync}}
		all := variables{readOnly: {value: "OFF", origin: fromSQL}, "init_file": {}}
		if c.semiSync {
			own.Variables[semiSyncSource], all[semiSync] = "ON", variable{value: "ON", origin: fromSQL}
		}
		var f driver.Facts
		if c.link != nil {
			own.Links = []fields{c.link}
			if fault := linkFault(c.link); fault != nil {
				f.Degrade(unhealthy, fault)
			}
		}
		n := nextStartWith(t, own, all, c.file)
		n.persisted = c.saved
		got := n.unattendedFaults(f, []string{c.accept})
		if (len(got) == 0) != (c.says == "") || len(got) > 0 && (got[0].Fatal || !strings.Contains(got[0].Cause, c.says)) {
			t.Errorf("%s: want %q; got %+v", c.name, c.says, got)
		}
	}
}

func TestASettingThatMustAgreeIsAHarmOnlyIfItChanges(t *testing.T) {
	const data, members = record.HarmAgainstData, record.HarmAgainstMembers
	for _, c := range []struct {
		name, now, file string
		replicas        []member
		harm            record.HarmKind
	}{
		{name: "innodb_page_size", now: "16384", file: "innodb-page-size=16K"},
		{name: "innodb_page_size", now: "16384"},
		{name: "innodb_page_size", now: "8192", harm: data},
		{name: "lower_case_table_names", now: "0", file: "lower_case_table_names=2"},
		{name: "lower_case_table_names", now: "1", harm: data},
		{name: "port", now: "3306", replicas: []member{{ID: "3"}}},
		{name: "port", now: "3307", replicas: []member{{ID: "3"}}, harm: members},
		{name: "port", now: "3307"},
		{name: "log_bin", now: "ON", replicas: []member{{ID: "3"}}},
		{name: "log_bin", now: "ON", file: "disable-log-bin", replicas: []member{{ID: "3"}}, harm: members},
		{name: "port", now: "3306", file: "server_id=3", replicas: []member{{ID: "3"}}, harm: members},
		{name: "port", now: "3306", file: "server_id=4", replicas: []member{{ID: "3"}}},
	} {
		own := &server{Variables: fields{"version": "8.4.3", "server_id": "2"}}
		n := nextStartWith(t, own, variables{c.name: {value: c.now, public: true, fromFile: true}}, c.file)
		n.replicas = c.replicas
		var p driver.Prediction
		f := driver.Facts{HandOverMode: driver.CannotHandOver}
		f.Status = "HEALTHY"
		if n.judgeAgreements(&p, f); harmOf(p.Harms) != c.harm {
			t.Errorf("%+v: got %+v", c, p.Harms)
		}
	}
}

func TestAValueWithoutAnOptionFallsBackToTheDefault(t *testing.T) {
	own := &server{Variables: fields{"version": "10.11.6-MariaDB", "server_id": "2", readOnly: "OFF"}}
	all := variables{"max_connections": {value: "77", public: true, origin: fromSQL, initial: new("151")},
		"expire_logs_days": {value: "2.000000", public: true, origin: fromSQL}, "binlog_expire_logs_seconds": {value: "172800", public: true}}
	got := nextStartWith(t, own, all, "binlog_expire_logs_seconds=172800").judge().Changes
	if len(got) != 1 || got[0].Name != "max_connections" || got[0].After != record.SettingDefault {
		t.Errorf("want only max_connections, with its default; got %+v", got)
	}
	if name := all.export("wsrep_cluster_name", "shop"); name.Text != "shop" {
		t.Errorf("want a cluster's name shown; got %s", name.Hash)
	}
}
