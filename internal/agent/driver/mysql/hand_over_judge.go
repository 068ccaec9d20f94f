package mysql

import (
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/handover"
	"github.com/replicante-io/playbooks/internal/agent/machine"
	"github.com/replicante-io/playbooks/internal/release"
)

// participant is a member of a move.
type participant struct {
	details
	node, id string
}

// proposal is a move with the details of its members. The profiles were read at about the same time, in any order.
type proposal struct {
	primary, successor participant
	followers          []participant
}

func (p proposal) replicas() []participant { return append([]participant{p.successor}, p.followers...) }

// choose returns the text for the members' product.
func (p proposal) choose(maria, mysql string) string {
	if p.primary.Progress.Maria {
		return maria
	}
	return mysql
}

// Judge implements handover.Server.
func (m *mover) Judge(move handover.Move) []handover.Problem { return judgeMove(move, m.file()) }

func judgeMove(move handover.Move, file *driver.HandOverConfig) (l problemList) {
	var all []participant
	for _, profile := range append([]handover.Profile{move.Primary}, move.Replicas()...) {
		member := participant{handover.DetailsOf[details](profile), profile.Node, profile.ID}
		if member.ServerID == "" { // its own problems say why, and any others could be mere consequences
			l.addIf(len(profile.Problems) == 0, handover.Refusal("the agent of %s does not describe its server", profile.Node).Advise("upgrade that agent"))
			return l
		}
		for _, other := range all {
			l.addIf(other.ServerID == member.ServerID || other.id == member.id, handover.Refusal("%s and %s have the same server_id or server_uuid", other.node, member.node).
				Advise("give each member its own"))
		}
		all = append(all, member)
		l.addIf(member.Progress.Maria != all[0].Progress.Maria, handover.Refusal("one of %s and %s runs MySQL, and the other MariaDB", all[0].node, member.node).
			Advise("their GTIDs differ, so use primary: in_place"))
	}
	if len(l) > 0 {
		return l
	}
	p := proposal{all[0], all[1], all[2:]}
	return slices.Concat(p.judgeConsumers(file), p.judgeTransactions(), p.judgeSettings(), p.judgeSemiSync())
}

// judgeConsumers refuses whatever reads the primary's binary log without being a member. The file accepts a consumer by its server_id or by
// its user. The server does not say which session belongs to which server_id, so they are counted.
func (p proposal) judgeConsumers(file *driver.HandOverConfig) (l problemList) {
	ids, users := slices.Clone(p.primary.Registered), slices.Clone(p.primary.Readers)
	for _, r := range p.replicas() {
		ids = slices.DeleteFunc(ids, func(id string) bool { return id == r.ServerID })
		if at := slices.Index(users, r.Link.User); at >= 0 {
			users = slices.Delete(users, at, at+1)
		}
	}
	accepted := func(name string) bool { return file.Accepts("consumer:" + name) }
	strangers, strangeUsers := slices.DeleteFunc(slices.Clone(ids), accepted), slices.DeleteFunc(slices.Clone(users), accepted)
	const stay = "to leave it behind the old primary, add consumer:%s to datastore.hand_over.accept"
	switch unexplained := len(strangeUsers) > len(ids)-len(strangers); {
	case unexplained && len(strangers) > 0 && len(strangeUsers) == len(users): // otherwise that replica may be the accepted one
		l = append(l, handover.Refusal("the replica with server_id %s has no agent with primary: hand_over", machine.Some(strangers)).
			Advise("run repliagent hand-over set-up there; or, "+stay, strangers[0]))
	case unexplained:
		l = append(l, handover.Refusal("a program of the user %s reads the binary log of %s", machine.Some(strangeUsers), p.primary.node).
			Advise("stop it; or, "+stay, strangeUsers[0]))
	case len(users) > 0 && !p.primary.Relays:
		l = append(l, handover.Refusal("%s would not pass the new primary's writes on to the consumers that stay behind it", p.primary.node).
			Advise("set %s in its option files, and restart it", p.choose("log_slave_updates", "log_replica_updates")))
	}
	return l
}

// judgeTransactions refuses errant transactions, and a follower that could not get its next transaction from the successor.
func (p proposal) judgeTransactions() (l problemList) {
	for _, r := range p.replicas() {
		errant := p.errantOf(r)
		l.addIf(errant != "", handover.Refusal("%s has a transaction that its primary never had (GTID %.200s)", r.node, errant).
			Advise("look for it in the binary log of %s; if the data differs, load a new copy, and otherwise %s", r.node,
				p.choose("run RESET MASTER there", "commit an empty transaction with that GTID on the primary")))
	}
	for _, f := range p.followers {
		lacks := handover.Delay("%s has yet to apply transactions that the binary logs of %s no longer have", f.node, p.successor.node)
		if f.Link.Delayed { // a change of its source discards its relay log
			lacks = handover.Refusal("the binary logs of %s do not cover the delay of %s", p.successor.node, f.node).
				Advise("keep the binary logs of %s for longer than that delay", p.successor.node)
		}
		l.addIf(!f.Progress.includes(p.successor.Purged), lacks)
	}
	return l
}

// errantOf returns a replica's errant transactions, or "". Those of the primary itself do not count, because its profile may be older.
func (p proposal) errantOf(r participant) string {
	theirs := p.primary.Progress
	if !theirs.Maria {
		extra := parseGTIDSet(r.Progress.Written).without(parseGTIDSet(theirs.Written))
		maps.DeleteFunc(extra, func(source string, _ []interval) bool { return strings.HasPrefix(source, p.primary.id) })
		return extra.String()
	}
	if errant := errantInMariaDB(r.ServerID, r.Progress.State, theirs.State, theirs.Applied); errant != "" || r.node != p.successor.node {
		return errant
	}
	// A replica may keep local writes in a domain of its own, but as the primary it would send them to all others.
	known := position{GTIDs: latestGTIDs(theirs.State, theirs.Applied)}.sequences()
	return formatGTIDs(slices.DeleteFunc(parseGTIDs(r.Progress.State), func(g gtid) bool { return known[g.domain] > 0 || g.server == p.primary.ServerID }))
}

// judgeSettings refuses a successor that would be a worse primary.
func (p proposal) judgeSettings() (l problemList) {
	old, next := p.primary, p.successor
	l.addIf(release.Compare(driver.Release(next.Version), driver.Release(old.Version)) > 0,
		handover.Refusal("%s runs version %s, from which %s could not replicate with %s", next.node, next.Version, old.node, old.Version).
			Advise("choose a successor of the primary's series, or restart the primary in place"))
	l.addIf(next.Format != old.Format, handover.Refusal("binlog_format is %s on %s, and %s on %s", next.Format, next.node, old.Format, old.node).
		Advise("give both the same value"))
	lessDurable := func(name string, theirs, ours int64) handover.Problem {
		return handover.Refusal("%s is less durable than %s: its %s is %d, not %d", next.node, old.node, name, theirs, ours).
			Advise("set %s = %d on %s", name, ours, next.node)
	}
	l.addIf(unsyncedCommits(next.SyncBinlog) > unsyncedCommits(old.SyncBinlog), lessDurable("sync_binlog", next.SyncBinlog, old.SyncBinlog))
	l.addIf(flushRisk(next.FlushLog) > flushRisk(old.FlushLog), lessDurable("innodb_flush_log_at_trx_commit", next.FlushLog, old.FlushLog))
	return l
}

// unsyncedCommits orders the values of sync_binlog, of which 0 means never.
func unsyncedCommits(syncBinlog int64) int64 {
	if syncBinlog == 0 {
		return math.MaxInt64
	}
	return syncBinlog
}

// flushRisk orders the values of innodb_flush_log_at_trx_commit. With 2, a power failure loses commits, and with 0 any crash does.
func flushRisk(value int64) int { return map[int64]int{2: 1, 0: 2}[value] }

// judgeSemiSync refuses a move after which commits would be less safe, or would wait for ever.
func (p proposal) judgeSemiSync() (l problemList) {
	old, next := p.primary.SemiSync, p.successor.SemiSync
	switch {
	case !old.Source:
		return nil
	case !next.CanBeSource:
		return problemList{handover.Refusal("%s lacks the plugin of a semi-synchronous source", p.successor.node).
			Advise("load semisync_source.so there, and give it the settings of %s", p.primary.node)}
	}
	weaker := func(setting string) handover.Problem {
		prefix := p.choose("rpl_semi_sync_master_", "rpl_semi_sync_source_")
		return handover.Refusal("semi-synchronous replication would be weaker on %s, because of its %s", p.successor.node, prefix+setting).
			Advise("give it the value of %s, with SET GLOBAL and in an option file", p.primary.node)
	}
	l.addIf(next.TimeoutMillis < old.TimeoutMillis, weaker("timeout"))
	l.addIf(next.Needed < old.Needed, weaker("wait_for_replica_count"))
	l.addIf(old.WaitsAlone && !next.WaitsAlone, weaker(p.choose("wait_no_slave", "wait_no_replica")))
	l.addIf(old.AfterSync && !next.AfterSync, weaker("wait_point"))

	var acknowledging int64
	for _, f := range p.followers {
		if f.SemiSync.Replica {
			acknowledging++
		}
	}
	takesPart := old.CanBeReplica && (!p.primary.Progress.Maria || p.primary.Start.Replica) // MariaDB would lose the role at its next start
	switch {
	case acknowledging >= next.Needed, takesPart && acknowledging+1 >= next.Needed:
	case !takesPart:
		l = append(l, handover.Refusal("%s could not acknowledge the commits of %s", p.primary.node, p.successor.node).
			Advise("%s", p.choose("set rpl_semi_sync_slave_enabled = ON in the option files of all members", "load semisync_replica.so on all members")))
	default:
		l = append(l, handover.Refusal("commits on %s would need %d semi-synchronous replicas, and it would have %d", p.successor.node, next.Needed, acknowledging+1).
			Advise("make more replicas semi-synchronous"))
	}
	return l
}
