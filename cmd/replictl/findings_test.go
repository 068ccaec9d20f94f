package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/tests/golden"
)

var clockTime = regexp.MustCompile(`\d{4}-\d\d-\d\d[ T][\d:]+Z?|\d\d:\d\d(:\d\d)?`)

// reporting returns a node whose driver has given the same status and reasons for three days.
func reporting(driver, role string, status record.Status, reasons ...record.NodeReason) func(*record.Node) {
	return func(n *record.Node) {
		n.Status, n.Role, n.ObservedTS = status, role, new(record.Now().Add(-3*day))
		n.Upkeep = &record.Upkeep{Driver: driver, Elects: driver == "etcd", NextStart: &record.NextStart{}}
		if role == record.RolePrimary && status == record.StatusHealthy {
			n.Upkeep.Writes = writesUp
		}
		n.SetReasons(reasons)
		if status.ServerSilent() {
			n.Role, n.LastRole, n.Present = "", role, status != record.StatusUnreachable
		}
	}
}

// The reasons are worded as the drivers word them. The drivers' own tests pin their keys and members.
func TestEachCauseShowsAsOneFinding(t *testing.T) {
	const primary, replica = record.RolePrimary, "SECONDARY"
	unhealthy := func(key record.ReasonKey, cause, advice string) record.NodeReason {
		return record.NodeReason{Kind: record.ReasonUnhealthy, Key: key, Cause: cause, Advice: advice}
	}
	dead := func(driver, role, address string) func(*record.Node) {
		return reporting(driver, role, record.StatusUnavailable, unhealthy(record.ReasonServerDown, "nothing listens at "+address, ""))
	}
	gone := func(driver, role string) func(*record.Node) {
		return reporting(driver, role, record.StatusUnreachable, record.StatusUnreachable.Because(record.ReasonAgentUnreachable, "its agent has stopped"))
	}
	noSentinel := func(role, address string) func(*record.Node) {
		return reporting("redis", role, record.StatusUnhealthy, unhealthy(record.ReasonSentinelDown, "its Sentinel at "+address+" does not answer: connection refused", ""),
			record.NodeReason{Kind: record.ReasonMustNotStop, Obstacle: record.ObstacleUnsafe, Key: record.ReasonSentinelQuorum, Lacks: 2,
				Cause: "no Sentinel is connected to this server, so nothing could fail over"})
	}
	noLeader := unhealthy(record.ReasonNoLeader, "it has no leader", "")
	noQuorum := record.NodeReason{Kind: record.ReasonNoWrites, Key: record.ReasonNoQuorum, Lacks: 1,
		Members: []record.NamedMember{{Name: "b", Node: "db-2", State: record.MemberDown}, {Name: "c", Node: "db-3", State: record.MemberDown}},
		Cause:   "The cluster has no leader. It needs 2 of 3 voters, and there is no answer from db-2, db-3.",
		Advice:  "Writes resume when most voters run and can reach each other. Check those servers and their network."}
	const pause, resume = "WAL replay is paused on this replica", "run SELECT pg_wal_replay_resume() on it"
	for name, nodes := range map[string][]func(*record.Node){
		"lost-quorum":           {reporting("etcd", replica, record.StatusUnhealthy, noLeader, noQuorum), dead("etcd", primary, "10.0.0.2:2379"), dead("etcd", replica, "10.0.0.3:2379")},
		"dead-server-and-agent": {reporting("redis", primary, record.StatusHealthy), gone("redis", replica), dead("redis", replica, "10.0.0.3:6379")},
		"dead-machines":         {reporting("etcd", replica, record.StatusUnhealthy, noLeader, noQuorum), gone("etcd", primary), gone("etcd", replica)},
		"dead-primary":          {dead("redis", primary, "10.0.0.1:6379"), dead("service", "", "10.0.0.2:6379")},
		"no-sentinels":          {noSentinel(primary, "10.0.0.1:26379"), noSentinel(replica, "10.0.0.2:26379"), noSentinel(replica, "10.0.0.3:26379")},
		"advice": {reporting("etcd", replica, record.StatusUnhealthy, noLeader),
			reporting("postgresql", replica, record.StatusUnhealthy, unhealthy(record.ReasonReplayPaused, "it is up to 40s behind its primary; its replay is paused", resume),
				record.NodeReason{Kind: record.ReasonMustNotStop, Obstacle: record.ObstacleUnsafe, Lasting: true, Key: record.ReasonReplayPaused, Cause: pause, Advice: resume}),
			reporting("postgresql", replica, record.StatusUnknown, record.StatusUnknown.Because(record.ReasonQueryFailed, "10.0.0.3:5432 cannot be queried: wrong password"))},
	} {
		t.Run(name, func(t *testing.T) {
			p := &installation{operator: newOperator(t)}
			p.nodes(nodes...)
			var printed strings.Builder
			for _, command := range []string{"doctor -c orders", "doctor -c orders -o wide"} {
				got := p.examine(strings.Fields(command)[1:]...)
				findings, _, _ := strings.Cut(got.out, "Replicore:")
				fmt.Fprintf(&printed, "$ replictl %s\n%s(exit %d)\n\n", command, findings, got.code)
			}
			fmt.Fprintf(&printed, "$ replictl cluster list\n%s", p.run("cluster", "list").out)
			fmt.Fprintf(&printed, "\n$ replictl cluster history orders\n%s", clockTime.ReplaceAllString(p.run("cluster", "history", "orders").out, "TIME"))
			golden.Compare(t, "outputs/findings-"+name+".txt", printed.String())
		})
	}
}

func TestTheDoctorNamesWhatIsNotYetJudged(t *testing.T) {
	p := &installation{operator: newOperator(t)}
	lagging := func(n *record.Node) {
		reporting("redis", "SECONDARY", record.StatusUnhealthy, record.StatusUnhealthy.Because(record.ReasonLag, "it lags"))(n)
		n.ObservedTS = new(record.Now())
	}
	p.nodes(reporting("redis", record.RolePrimary, record.StatusHealthy), lagging, lagging)
	if got := p.examine(); got.code != 0 || !strings.HasPrefix(got.out, "no problems found so far; not healthy, and not yet judged: db-2, db-3 of orders\n") {
		t.Errorf("want exit 0, and both nodes in the verdict; got %+v", got)
	}
}

func TestANodeShowsItsOwnCauseOfASharedFinding(t *testing.T) {
	p := &installation{operator: newOperator(t)}
	var nodes []func(*record.Node)
	for i := range 12 {
		nodes = append(nodes, reporting("redis", "SECONDARY", record.StatusUnavailable,
			record.NodeReason{Kind: record.ReasonUnhealthy, Key: record.ReasonServerDown, Cause: fmt.Sprintf("nothing listens at host-%d:6379", i+1)}))
	}
	p.nodes(nodes...)
	for _, number := range []string{"5", "12"} {
		if got := p.run("node", "get", "db-"+number, "-c", "orders").out; strings.Count(got, "nothing listens") != 1 || !strings.Contains(got, "host-"+number+":6379") {
			t.Errorf("want only the cause of db-%s; got\n%s", number, got)
		}
	}
}
