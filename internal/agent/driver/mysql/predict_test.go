package mysql

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

func harmOf(harms []record.Harm) (kinds record.HarmKind) {
	for _, h := range harms {
		kinds += h.Kind
	}
	return kinds
}

var unknownOptions = &startOptions{err: errors.New("of a test")}

func TestVariablesThatARestartForgetsArePredicted(t *testing.T) {
	type change = record.SettingChange
	for _, c := range []struct {
		name      string
		now       variable
		persisted string
		replica   bool
		want      *change
	}{
		{name: "max_connections", now: variable{value: "9", public: true, origin: fromStart}},
		{name: "max_connections", now: variable{value: "9", public: true, origin: fromSQL}, want: &change{Before: "9", AfterUnknown: true}},
		{name: "max_connections", now: variable{value: "9", public: true, origin: fromSQL}, persisted: "9"},
		{name: "max_connections", now: variable{value: "9", public: true, origin: fromStart}, persisted: "7", want: &change{Before: "9", After: "7"}},
		{name: "max_connections", now: variable{value: "9", public: true, origin: fromPersisted}, want: &change{Before: "9", AfterUnknown: true}},
		{name: "innodb_flush_method", now: variable{value: "O_DIRECT", public: false, origin: fromPersisted}, persisted: "o_direct"},
		{name: "autocommit", now: variable{value: "ON", public: true, origin: fromAnyScope}},
		{name: "wsrep_sst_auth", now: variable{value: "1234", public: false, origin: fromSQL}, want: &change{Hidden: true, AfterUnknown: true}},
		{name: "report_password", now: variable{value: "1234", public: false, origin: fromStart}, persisted: "ON", want: &change{Hidden: true}},
		{name: "gtid_slave_pos", now: variable{value: "0-1-2", public: false, origin: fromSQL}},
		{name: "rpl_semi_sync_master_enabled", now: variable{value: "ON", public: true, origin: fromSQL}},
		{name: "rpl_semi_sync_master_enabled", now: variable{value: "OFF", public: true, origin: fromSQL}, want: &change{Before: "OFF", AfterUnknown: true}},
		{name: "read_only", now: variable{value: "OFF", public: true, origin: fromSQL}, persisted: "ON"},
		{name: "read_only", now: variable{value: "ON", public: true, origin: fromSQL}, replica: true},
		{name: "read_only", now: variable{value: "OFF", public: true, origin: fromSQL}, replica: true, want: &change{Before: "OFF", AfterUnknown: true}},
	} {
		next := nextStart{own: &server{Variables: fields{}}, variables: variables{c.name: c.now}, options: unknownOptions}
		next.own.Variables.set(c.name, c.now.value)
		if c.replica {
			next.own.Links = []fields{{}}
		}
		if c.persisted != "" {
			next.persisted = map[string]string{c.name: c.persisted}
		}
		var want []change
		if c.want != nil {
			c.want.Name = c.name
			want = append(want, *c.want)
		}
		next.readOnly.found = map[string]option{superReadOnly: {}} // read_only_test.go covers the warnings
		got := next.judge()
		if !slices.Equal(got.Changes, want) || !strings.HasPrefix(got.NotChecked, "edits of option files") || strings.Contains(got.NotChecked, c.name) != (c.now.origin == fromAnyScope) {
			t.Errorf("%+v: want %+v; got %+v", c, want, got)
		}
	}
}

func TestABootstrapIsAHarmOnlyIfTheClusterHasOtherMembers(t *testing.T) {
	full, empty := &option{value: "gcomm://a,b,c"}, &option{value: "gcomm://?key=secret", file: "/my.cnf", line: 7}
	for _, c := range []struct {
		size, component string
		next            nextStart
		harm            record.HarmKind
		says            string
	}{
		{"3", "Primary", nextStart{galera: galeraOptions{address: full}}, "", "Changes:[]"},
		{"3", "Primary", nextStart{galera: galeraOptions{address: &option{value: "gcomm://b"}}}, "", "After:gcomm://b"},
		{"3", "Primary", nextStart{galera: galeraOptions{address: empty}}, record.HarmOwnCluster, "/my.cnf:7"},
		{"3", "Primary", nextStart{galera: galeraOptions{address: full, newCluster: empty}}, record.HarmOwnCluster, "Remove wsrep_new_cluster"},
		{"3", "Primary", nextStart{galera: galeraOptions{address: full, bootstrappedByHand: true}}, "", "does not repeat"},
		{"3", "Primary", nextStart{galeraErr: errors.New("of a doubt")}, "", "because of a doubt"},
		{"1", "Primary", nextStart{galera: galeraOptions{address: empty}}, "", "Hidden:true"},
		{"1", "non-Primary", nextStart{galera: galeraOptions{address: empty}}, record.HarmOwnCluster, "/my.cnf:7"},
	} {
		c.next.own = &server{Variables: fields{"wsrep_cluster_size": c.size, "wsrep_cluster_status": c.component, clusterAddress: full.value}}
		c.next.variables = variables{clusterAddress: {value: full.value, origin: fromSQL}}
		c.next.options = unknownOptions
		got := c.next.judge()
		if text := fmt.Sprintf("%+v", got); harmOf(got.Harms) != c.harm || !strings.Contains(text, c.says) || strings.Contains(text, "secret") {
			t.Errorf("want the harm %q and %q, without the secret; got %s", c.harm, c.says, text)
		}
	}
}

func TestAnEditThatTurnsGaleraOffIsAHarm(t *testing.T) {
	const library = "/usr/lib/libgalera_smm.so"
	for name, c := range map[string]struct {
		values map[string]option
		harm   record.HarmKind
	}{
		"another edit":     {map[string]option{"wsrep_on": {value: "1"}, "wsrep_provider": {value: library}}, ""},
		"switched off":     {map[string]option{"wsrep_on": {value: "OFF"}, "wsrep_provider": {value: library}}, record.HarmOwnCluster},
		"no provider":      {map[string]option{"wsrep_on": {}, "wsrep_provider": {value: "none"}}, record.HarmOwnCluster},
		"its file is gone": {nil, record.HarmOwnCluster},
	} {
		next := nextStart{own: &server{Variables: fields{"wsrep_on": "ON", "wsrep_provider": library, "wsrep_cluster_size": "3"}}, options: &startOptions{values: c.values, anyEdited: true},
			variables: variables{"wsrep_on": {value: "ON", fromFile: true}, "wsrep_provider": {value: library, fromFile: true}}}
		if got := next.galeraHarms(); harmOf(got) != c.harm {
			t.Errorf("%s: want the harm %q; got %+v", name, c.harm, got)
		}
	}
}

func TestAReviewReportsOnlyProvenHarms(t *testing.T) {
	galera := func(uuid, size, view string) driver.Snapshot {
		return driver.Snapshot{Facts: fields{factGaleraUUID: uuid, factGaleraSize: size, factGaleraView: view}}
	}
	data := func(checkpoint, lsn string) driver.Snapshot {
		return driver.Snapshot{Facts: fields{factCheckpoint: checkpoint, factLSN: lsn}}
	}
	replica := func(address, sources, relatives string) driver.Snapshot {
		return driver.Snapshot{Settings: driver.Settings{settingSource: driver.Public(address)}, Facts: fields{factSources: sources, factRelatives: relatives}}
	}
	member, follower := galera("u", "3", "3"), replica("a:1", "a", "a b c")
	for _, c := range []struct {
		name          string
		before, after driver.Snapshot
		harm          record.HarmKind
	}{
		{"a node rejoins", member, galera("u", "3", "5"), ""},
		{"a node has not joined yet", member, galera("", "1", "-1"), ""},
		{"the other nodes have left since", member, galera("u", "1", "7"), ""},
		{"a cluster of one node", galera("u", "1", "1"), galera("u", "1", "1"), ""},
		{"a node bootstraps", member, galera("u", "1", "1"), record.HarmOwnCluster},
		{"a node starts without Galera", member, data("1", "1"), record.HarmOwnCluster},
		{"a node joins another cluster", member, galera("v", "4", "9"), record.HarmForeignSource},
		{"a crash loses the end of the log", data("80", "100"), data("90", "90"), ""},
		{"the position is unknown", data("80", "100"), data("", ""), ""},
		{"the data is older", data("80", "100"), data("9", "9"), record.HarmLosesData},
		{"a sibling was promoted", follower, replica("c:1", "c", ""), ""},
		{"a new relay", follower, replica("x:1", "x a", ""), ""},
		{"the source was renamed", follower, replica("a:1", "x", ""), ""},
		{"the new source does not answer", follower, replica("x:1", "", ""), ""},
		{"a sibling did not answer", replica("a:1", "a", ""), replica("c:1", "c", ""), ""},
		{"a foreign source", follower, replica("x:1", "x", ""), record.HarmForeignSource},
	} {
		if got := new(mysql).Review(c.before, c.after); harmOf(got) != c.harm {
			t.Errorf("%s: want the harm %q; got %+v", c.name, c.harm, got)
		}
	}
}
