package redis

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/record"
)

func TestWritesAreDownOnlyWithEvidence(t *testing.T) {
	const full = "maxmemory:100 used_memory:120 maxmemory_policy:"
	for _, row := range []struct{ recording, info, settings, want string }{
		{"primary", "", "", "up"},
		{"replica-behind", "", "", "up"},
		{"replica-primary-dead", "", "", ""},
		{"primary", "loading:1", "", "down…loading"},
		{"primary", "rdb_last_bgsave_status:err", "stop-writes-on-bgsave-error:yes", "down…last save"},
		{"primary", "rdb_last_bgsave_status:err", "stop-writes-on-bgsave-error:no", "up"},
		{"primary", "rdb_last_bgsave_status:err", "stop-writes-on-bgsave-error:yes save:", "up"},
		{"primary-without-rights", "rdb_last_bgsave_status:err", "", ""},
		{"primary", "aof_enabled:1 aof_last_write_status:err", "", "down…append-only"},
		{"primary", "min_slaves_good_slaves:1", "min-replicas-to-write:2", "down…NOREPLICAS"},
		{"primary", "min_slaves_good_slaves:2", "min-replicas-to-write:2", "up"},
		{"primary", full + "noeviction", "", "down…OOM"},
		{"primary", full + "noeviction mem_not_counted_for_evict:30", "", "up"},
		{"primary", full + "allkeys-lru", "", "up"},
		{"primary", full + "volatile-lru db0:keys=5,expires=1", "", "up"},
		{"primary", full + "volatile-lru db0:keys=5,expires=0", "", "down…OOM"},
		{"primary", "paused_actions:write", "", "down…paused"},
		{"cluster-primary", "", "", "up"},
		{"cluster-replica", "", "", ""},
		{"cluster-new-server", "", "", ""},
		{"cluster-shard-dead", "", "", "down…127.0.0.1:7002 as failed"},
	} {
		changes := []func(*answers){withInfo(parseFields(row.info, " ", ":"))}
		if row.settings != "" {
			changes = append(changes, withSettings(parseFields(row.settings, " ", ":")))
		}
		got := ""
		if w := judgeRecording(t, row.recording, changes...).Writes; w != nil {
			got = string(w.State) + w.Cause
		}
		recorded.Text(t, fmt.Sprint(row), got, row.want)
	}
}

func TestOnlyABlockedWriterShowsAPause(t *testing.T) {
	for client, want := range map[string]blocked{"b cmd=set": blockedByPause, "xb cmd=exec": blockedByPause, "N cmd=set": blockedNoWriter,
		"b cmd=blpop": blockedNoWriter, "b cmd=FT.SEARCH": blockedUnknown} {
		if got := judgeBlocked("id=1 name=b flags=" + strings.Replace(client, " ", " db=0 ", 1) + " user=default\n"); got != want {
			t.Errorf("%s: want %q; got %q", client, want, got)
		}
	}
}

func FuzzListsOfClientsAndNodes(f *testing.F) {
	f.Add("id=1 flags=b db=0 cmd=set user=default")
	f.Add("a 127.0.0.1:1@2 myself,master - 0 0 1 connected 0-5 7 [1->-b]")
	f.Fuzz(func(_ *testing.T, text string) {
		judgeBlocked(text)
		if c := (&cluster{Nodes: strings.Split(text, "\n")}); c.parse() == nil {
			new(resharding).observe(c, []*cluster{c}, time.Now())
		}
	})
}

func recordedCluster(t *testing.T, name string, changes ...func(*answers)) (c *cluster) {
	judgeRecording(t, name, append(changes, func(a *answers) { c = a.Cluster })...)
	return c
}

func firstWork(work []record.NodeReason) string { return append(work, record.NodeReason{})[0].Cause }

func TestAReshardingIsSeenBetweenTwoSlotsButAFailoverIsNone(t *testing.T) {
	before, open := recordedCluster(t, "cluster-primary"), recordedCluster(t, "cluster-moving-slot")
	move := []func(*answers){withNodes("-10921", "-10922"), withNodes(" 10922-", " 10923-")}
	for _, row := range []struct {
		name       string
		own, other *cluster
		want       string
		lasts      bool
	}{
		{"nothing", before, nil, "", false},
		{"a failover", recordedCluster(t, "cluster-primary", withNodes(`^\w+( .* master )`, "new$1")), nil, "", false},
		{"a slot has moved between other primaries", recordedCluster(t, "cluster-primary", move...), nil, "slot 10922", false},
		{"a replica need not wait", recordedCluster(t, "cluster-replica", move...), nil, "", false},
		{"an open slot", open, nil, "slots are migrating…slot 1 is on its way to 127.0.0.1:7002", true},
		{"an open slot elsewhere", before, open, "on the primary…slot 1 ", true},
	} {
		var w workWatch
		now, a := time.Now(), workAnswers{primaries: []*cluster{row.other}}
		w.judge(&server{}, before, workAnswers{}, now)
		for _, after := range []time.Duration{0, reshardingQuiet - 1, reshardingQuiet} {
			if after == reshardingQuiet && !row.lasts {
				row.want = ""
			}
			recorded.Text(t, row.name, firstWork(w.judge(&server{}, row.own, a, now.Add(after))), row.want)
		}
	}
}

func TestOnlyADumpThatSomebodyHasAskedForIsOtherWork(t *testing.T) {
	const saving = "rdb_bgsave_in_progress:1 server_time_usec:1000000000 rdb_current_bgsave_time_sec:100 rdb_changes_since_last_save:50 rdb_last_save_time:"
	for info, want := range map[string]string{
		saving + "890": "BGSAVE",
		saving + "839": "",
		saving + "839 rdb_changes_since_last_save:9":               "BGSAVE",
		saving + "890 slave0:ip=10.0.0.2,port=1,state=wait_bgsave": "",
		"slave0:ip=10.0.0.2,port=0,state=send_bulk":                "10.0.0.2 is downloading",
		"slave0:ip=10.0.0.2,port=0,state=online":                   "",
	} {
		s := &server{Info: parseFields(info, " ", ":"), Settings: fields{"save": "3600 1 60 10"}}
		recorded.Text(t, info, firstWork(new(workWatch).judge(s, nil, workAnswers{}, time.Now())), want)
	}
}

func TestWritesInAClusterStayPausedWhileTheSuccessorMayHaveWon(t *testing.T) {
	owner, replica := recordedCluster(t, "cluster-primary"), recordedCluster(t, "cluster-replica")
	voted := recordedCluster(t, "cluster-primary", func(a *answers) { a.Cluster.Info["cluster_current_epoch"] = "1" })
	e := election{Successor: replica.self.address, Until: time.Now()}
	for _, row := range []struct {
		name   string
		change func(*electionAnswers)
		want   string
	}{
		{"silent after the vote", func(*electionAnswers) {}, "may have won"},
		{"the old primary follows", func(a *electionAnswers) { a.own.Info["role"] = "slave" }, ""},
		{"the successor has given up", func(a *electionAnswers) { a.successor = replica }, ""},
		{"the successor still has time", func(a *electionAnswers) { a.successor, a.at = replica, a.at.Add(-1) }, "not taken over yet"},
		{"two primaries", func(a *electionAnswers) { a.successor = owner }, "has not heard"},
		{"too few were asked for a vote", func(a *electionAnswers) { a.voters[0] = owner }, ""},
		{"the successor was forgotten", func(a *electionAnswers) { a.view = recordedCluster(t, "cluster-primary", withNodes(".* slave .*", "")) }, ""},
	} {
		a := electionAnswers{at: e.Until, own: &server{Info: fields{"role": "master"}}, view: owner, voters: []*cluster{voted, nil}}
		row.change(&a)
		got := ""
		if why := e.judge(a); why != nil {
			got = why.Error()
		}
		recorded.Text(t, row.name, got, row.want)
	}
}
