package opensearch

import (
	"cmp"
	"encoding/json"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
)

// In the recording "mixed", os-1 answers. Only os-4 has version 3, and it cannot be a manager. Four indices are not green.
func TestFactsFollowFromAnswers(t *testing.T) {
	index := func(copies string) string {
		return `{"State": {"routing_table": {"indices": {"x": {"shards": {"0": [` + copies + `]}}}}}}`
	}
	const here, there = `{"state": "STARTED", "primary": true, "node": "os-1"}`, `{"state": "STARTED", "primary": true, "node": "os-2"}`
	const left = `{"state": "UNASSIGNED", "unassigned_info": {"reason": "NODE_LEFT", "details": "node_left [os-1]"}}`
	delayed := func(node string) string {
		return index(here + `, {"state": "STARTED", "node": "os-2"}, {"state": "STARTED", "node": "os-3"}, {"state": "STARTED", "node": "os-4"},
			{"state": "UNASSIGNED", "unassigned_info": {"reason": "NODE_LEFT", "delayed": true, "details": "node_left [` + node + `]"}}`)
	}
	type want = recorded.Want
	for name, c := range map[string]struct {
		edit, silent          string // JSON that is merged into the answers, and a node that hangs
		want                  want
		writes, work, lasting string
	}{
		"yellow for good":    {edit: `{}`, writes: "up"},
		"the only new node":  {edit: `{"ID": "os-4"}`, want: want{UnsafeToStop: "last started copy of newer[0]", Offline: "single"}, writes: "up"},
		"no replica":         {edit: index(here), want: want{Offline: "no replica: x"}, writes: "up"},
		"a search replica":   {edit: index(here + `, {"state": "STARTED", "node": "os-2", "searchOnly": true}`), want: want{Offline: "x"}, writes: "up"},
		"a replica recovers": {edit: index(here + `, {"state": "INITIALIZING", "node": "os-2"}`), want: want{UnsafeToStop: "last started copy of x[0]"}, writes: "up"},
		"its copy is not back": {edit: index(there + "," + left), writes: "up",
			want: want{Status: wire.StatusUnhealthy, Reason: "copies of x[0]", UnsafeToStop: "waiting for copies of x[0]"}},
		"every node has a copy": {edit: index(there + strings.Repeat(`, {"state": "UNASSIGNED", "unassigned_info": {"reason": "REPLICA_ADDED"}}`, 3)), writes: "up",
			want: want{Status: wire.StatusUnhealthy, Reason: "copies of x[0]", UnsafeToStop: "x[0]"}},
		"a delayed copy's node is away": {edit: delayed("os-5"), want: want{UnsafeToStop: "x[0]"}, writes: "up"},
		"that node has another copy":    {edit: delayed("os-2"), writes: "up"},
		"a run's limit": {edit: `{"State": {"Settings": {"persistent": {"` + enableKey + `": "primaries", "` + leaseKey + `": "{\"layer\": \"persistent\"}"}}}}`,
			want: want{UnsafeToStop: "out of service"}, writes: "up"},
		"too many failures": {edit: `{"Explained": {"pinned[0]": {"Obstacle": "max_retry"}}}`, want: want{UnsafeToStop: "pinned[0]"}, writes: "up", lasting: "retry_failed"},
		"a new index":       {edit: index(there + `, {"state": "INITIALIZING", "node": "os-1", "unassigned_info": {"reason": "INDEX_CREATED"}}`), writes: "up"},
		"a lost primary": {edit: index(`{"state": "UNASSIGNED", "primary": true, "recovery_source": {"type": "EXISTING_STORE"}}, {"state": "UNASSIGNED"}`),
			want: want{UnsafeToStop: "x[0]"}, writes: "down: Shard x[0] has no primary"},
		"an unknown state": {edit: index(`{"state": "SPLITTING"}`), want: want{Unknown: "SPLITTING"}, writes: "up"},
		"a voter hangs":    {edit: `{}`, silent: "os-2", want: want{UnsafeToStop: "no answer from os-2…needs 2 of 3 votes"}, writes: "down: Node os-2 does not answer"},
		"the only voter": {edit: `{"State": {"metadata": {"cluster_coordination": {"last_committed_config": ["os-1"]}}}}`,
			want: want{Downtime: "cannot elect"}, writes: "up"},
		"no manager":  {edit: `{"State": {"master_node": ""}}`, want: want{Status: wire.StatusUnhealthy, Reason: "no cluster manager", UnsafeToStop: "unknown"}, writes: "down"},
		"a full disk": {edit: `{"State": {"blocks": {"indices": {"x": {"12": {}}}}}}`, writes: "down: A full disk"},
		"a restore":   {edit: `{"State": {"restore": {"snapshots": [{"snapshot": "s"}]}}}`, writes: "up", work: "backup: snapshot s is being restored"},
		"a person's limit": {edit: `{"State": {"Settings": {"transient": {"` + enableKey + `": "NONE"}}}}`, want: want{UnsafeToStop: "transient…to none"}, writes: "up",
			lasting: `unsafe: …to none…{"transient"`},
		"a disk above the low watermark": {edit: `{"AboveWatermark": true}`, want: want{UnsafeToStop: "above the low watermark"}, writes: "up", lasting: "Make room"},
		"an archived setting": {edit: `{"State": {"Settings": {"persistent": {"archived.old": "1"}}}}`, want: want{UnsafeToStop: `archived.old blocks…"persistent"`}, writes: "up",
			lasting: "archived.*"},
		"an old Elasticsearch": {edit: `{"Own": {"version": "7.10.2"}}`, want: want{Unsupported: "only OpenSearch 2 and 3"}},
	} {
		t.Run(name, func(t *testing.T) {
			a := recorded.Load[answers](t, "mixed")
			if err := json.Unmarshal([]byte(c.edit), &a); err != nil {
				t.Fatal(err)
			}
			delete(a.Answering, c.silent)
			f := judge(a)
			c.want.Check(t, f)
			recorded.Lasting(t, f, c.lasting)
			recorded.WritesAndWork(t, f, c.writes, c.work)
		})
	}
}

func (s settings) apply(u update) {
	for name, values := range u {
		l := s[name]
		if value, given := values[enableKey]; given {
			l.Enable = value
		}
		if value, given := values[leaseKey]; given {
			l.Lease = *cmp.Or(value, new(""))
		}
		s[name] = l
	}
}

func TestALeaseRestoresWhatNoPersonHasChanged(t *testing.T) {
	set := func(layer, value string) update { return update{layer: {enableKey: &value}} }
	for _, before := range []update{nil, set("persistent", "ALL"), {"persistent": {enableKey: new("none")}, "transient": {enableKey: new("all")}}} {
		for _, person := range []update{nil, set("persistent", "new_primaries"), set("transient", "none"), {"transient": {enableKey: nil}}} {
			got, want := settings{"persistent": {}, "transient": {}}, settings{"persistent": {}, "transient": {}}
			got.apply(before)
			got.apply(got.acquireLease(lease{Owner: "a", Until: time.Now()}))
			if value, _ := got.inEffect(); value != limited {
				t.Errorf("want allocation limited; got %s", value)
			}
			got.apply(person)
			got.apply(got.releaseLease(got.lease()))
			want.apply(before)
			want.apply(person)
			if !reflect.DeepEqual(got, want) {
				t.Errorf("after %v and %v: want %v; got %v", before, person, want, got)
			}
		}
	}
}

func TestTheAllocationTimeoutIsWrittenLikeAnyDuration(t *testing.T) {
	for text, valid := range map[string]bool{"1d": true, "90m": true, "2d": false, "1s": false, "soon": false} {
		if _, err := open(driver.Config{Options: map[string]string{"allocation_timeout": text}}); (err == nil) != valid {
			t.Errorf("%s: want valid=%t; got %v", text, valid, err)
		}
	}
}
