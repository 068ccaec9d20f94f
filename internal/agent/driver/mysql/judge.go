package mysql

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

const (
	roleSecondary = "SECONDARY"
	// longestChain is the largest supported number of hops between a replica and the primary.
	longestChain = 4
	// replicaMemoryTTL is how long the driver expects a disconnected replica to return. A source lists only its connected replicas.
	replicaMemoryTTL = time.Hour
	// giveUpAfter is how long a server may fail in one way before the driver takes that for lasting.
	giveUpAfter = 30 * time.Second
)

// options are the parts of the configuration that affect the facts.
type options struct {
	shard  string
	size   int // the size of a Galera cluster or a group; 0 if not configured
	maxLag time.Duration
}

// history holds the observations of earlier status checks.
type history struct {
	hadReplicas time.Time // when this server was last a primary with a connected replica
	source      driver.Source
	siblings    siblings
	writes      writesHistory
	joined      string               // the start ID of the last process that was seen in its group
	failing     driver.Stall[string] // how long the server has failed to connect to the other members in the same way
}

// judge turns the answers of one status check into facts, and updates the history.
func judge(a answers, o options, h *history, now time.Time) (f driver.Facts) {
	own := a.Own
	if why := own.unsupported(); why != "" {
		return driver.NotSupported(reason.New(record.ReasonUnsupported, "it %s", why))
	}
	f.Info = agent.Info{Status: wire.StatusHealthy, StartID: own.startID(), StoreID: own.id(), StoreVersion: own.version(),
		Shards:     []agent.Shard{{ID: cmp.Or(o.shard, "data")}},
		Attributes: map[string]any{"topology": "replication", "flavor": "mysql", "read_only": own.isReadOnly(), "clients": own.number("threads_connected")}}
	if own.isMaria() {
		f.Attributes["flavor"] = "mariadb"
	}
	f.SetProduct(own.choose("MariaDB", "MySQL"), driver.Release(own.version()))
	f.MemberID, f.PlainReplication = own.id(), !own.isClustered()
	// A member of a cluster joins only through a member that has all writes.
	f.Durable = own.isClustered() || own.number("sync_binlog") == 1 && own.number("innodb_flush_log_at_trx_commit") == 1
	switch {
	case own.isGalera():
		judgeGalera(a, o, h.failing.Observe(own.Variables["wsrep_cluster_status"] == "Disconnected", own.startID(), now), &f)
	case own.isGroup():
		judgeGroup(a, o, h, now, &f)
	case own.link() == nil:
		judgePrimary(a, h, now, &f)
	default:
		judgeReplica(a, o.maxLag, h, now, &f)
		a.Missed.judge(a, &f)
	}
	f.Shards[0].Role = f.Role
	f.Mark(record.ObstacleRisk, shortLog(a), record.StopActions...)
	a.Activity.judge(&f)
	judgeWrites(a, &h.writes, h.hasLed(a), now, &f)
	judgeSide(a, &f)
	a.Former.Judge(&f, followAgain)
	h.noteSource(a)
	own.judgeValues("", &f)
	for _, source := range a.Sources {
		if source.Server != nil {
			source.Server.judgeValues(" on its source "+source.Address, &f)
		}
	}
	return f
}

// judgePrimary judges a server that has no source.
func judgePrimary(a answers, h *history, now time.Time, f *driver.Facts) {
	own, replicas := a.Own, a.Replicas
	f.Role, f.HandOverMode = record.RolePrimary, driver.Alone
	f.Attributes["replicas"] = len(replicas)
	if len(replicas) > 0 {
		h.hadReplicas = now
		f.Marks = []string{own.mark()}
	}
	f.Members = []record.Member{{ID: own.id()}}
	for _, replica := range replicas {
		f.Members = append(f.Members, record.Member(replica))
	}
	if now.Sub(h.hadReplicas) < replicaMemoryTTL || own.number("replica_connections") > 0 || own.is("rpl_semi_sync_source_enabled") {
		f.HandOverMode = driver.CannotHandOver
	}
	if own.is("rpl_semi_sync_source_enabled") {
		f.Attributes["semi_sync"] = own.is("rpl_semi_sync_source_status")
	}
	readOnly := reason.New(record.ReasonReadOnly, "the server is read-only, but is not a replica")
	switch {
	case a.Former.Lost():
	case !own.isReadOnly():
		f.Shards[0].Lag = driver.Seconds(0)
	case h.hasLed(a): // it may have crashed, or another server may have taken over
		f.Degrade(wire.StatusUnhealthy, readOnly.Advise("make it writable, or a replica"))
	default:
		f.Degrade(wire.StatusUnhealthy, readOnly.Advise("no replica follows it either, so check whether it has lost its source or its data"))
	}
}

// hasLed reports whether a server without a source shows any sign of being the primary. Without one, no advice may make it writable: it
// may be an empty replica that this driver has never seen with its source.
func (h *history) hasLed(a answers) bool {
	return len(a.Replicas) > 0 || !h.hadReplicas.IsZero() || a.Former != nil && !a.Former.Lost()
}

// judgeReplica judges a server that has a source.
func judgeReplica(a answers, maxLag time.Duration, h *history, now time.Time, f *driver.Facts) {
	own := a.Own
	f.Role = roleSecondary
	f.Attributes["primary"], f.Attributes["delay"] = own.sourceAddress(), own.link().number("sql_delay")
	f.Attributes["semi_sync"] = own.is("rpl_semi_sync_replica_status")
	link := own.link()
	retries := link["replica_io_running"] == "Connecting" && link.number("last_io_errno") != 0 && len(a.Sources) > 0 && a.Sources[0].err() == nil
	judgeLink(a, h.failing.Observe(retries, own.startID()+" "+link["last_io_errno"], now), f)
	judgeErrant(a, f)
	if own.number("replica_open_temp_tables") > 0 {
		f.Mark(driver.Unsafe, reason.New(record.ReasonMayNotCatchUp, "its replication has temporary tables open, which a restart would drop").On("temporary tables"))
	}

	chain := []*server{own}
	for i, source := range a.Sources {
		last := chain[i]
		if err := source.checkSourceOf(last); err != nil {
			lost := reason.Named(last.sourceAddress())
			if source.err() != nil { // otherwise the wrong server answers
				lost = source.blame(last.sourceAddress())
			}
			f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonPrimaryLost, "its source %s cannot be queried: %w", lost, err))
			f.Mark(driver.Unsafe, reason.New(record.ReasonPrimaryLost, "the primary cannot be queried, so this replica may have writes that no other server has").About(lost))
			return
		}
		if why := unsupportedSource(chain, source.Server); why != nil {
			f.Mark(driver.Unsupported, why)
			return
		}
		chain = append(chain, source.Server)
	}
	f.Members = []record.Member{{ID: own.id()}}
	for i, source := range chain[1:] {
		f.Members = append(f.Members, record.Member{ID: source.id(), Address: chain[i].sourceAddress()})
	}
	top := chain[len(chain)-1]
	f.Marks = []string{top.mark(), cmp.Or(top.galeraMark(), top.Variables[groupName])}
	if f.Status == wire.StatusHealthy {
		judgeLag(a, chain, maxLag, f)
	}
	if address := chain[len(chain)-2].sourceAddress(); h.writes.isStranded(top, address) {
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonPrimaryLost, "its source %s is read-only, and has no source itself", reason.Unfit(address)))
	}
	if mayBeNeeded(own, chain[1], f.Status == wire.StatusHealthy) {
		judgeSpare(a, chain[1], h, now, f)
	}
	judgeRelay(a, chain, f)
}

// judgeLink judges the server's own replication threads. A fault gets a key that needs a person only if nothing else will end it. The
// argument "failing" is how long the receiver has had one error although its source answers.
func judgeLink(a answers, failing time.Duration, f *driver.Facts) {
	link := a.Own.link()
	fault := linkFault(link)
	if fault == nil {
		return
	}
	f.Explained = link.number("last_io_errno") != 0
	switch key := fault.Value().Key; {
	case key == record.ReasonReplicationStopped:
		fault = explainStop(a, fault, f)
		f.Mark(driver.Unsafe, fault.Consequence("replication was stopped on this replica, or was never started"))
	case key != record.ReasonNotReplicating || len(a.Sources) == 0:
	case !failedToConnect(link) && a.Sources[0].down():
		fault = reason.New(record.ReasonPrimaryLost, "%w", fault).About(reason.Down(a.Own.sourceAddress()))
	case failedToConnect(link) && a.Sources[0].err() == nil && a.Sources[0].Server.number("uptime") > 60: // too late for startReceivers
		fault = reason.New(record.ReasonReplicationError, "%w", fault)
	case failing > max(giveUpAfter, time.Duration(link.number("connect_retry")+2)*time.Second): // so it has tried again
		number := link["last_io_errno"]
		fault = reason.New(record.ReasonReplicationError, "it fails again and again to connect to its source, with error %s, although the source answers", number).On(number).
			Advise("%s", cmp.Or(cures[link.number("last_io_errno")], "see SHOW REPLICA STATUS, and check the source's address, the firewall and the TLS settings of the replication"))
	}
	f.Degrade(wire.StatusUnhealthy, fault)
}

// explainStop returns the reason of a replica whose replication is stopped without an error.
func explainStop(a answers, fault *reason.Reason, f *driver.Facts) *reason.Reason {
	start := a.Own.choose("START ALL SLAVES", "START REPLICA")
	switch {
	case a.Restoring:
		return reason.New(record.ReasonUnfinished, "%w", fault)
	case len(a.Activity.Connections) > 0: // a backup may stop replication, and starts it again
		return driver.WorkReason(record.WorkBackup, fault)
	}
	f.NeedsOperator(driver.Unsafe, fault.Advise("When nobody needs the replica's present data any more, run %s on it. "+
		"If you have promoted this server, run RESET REPLICA ALL instead.", start))
	return fault.Advise("when nobody needs its present data any more, run %s on it", start)
}

// checkSourceOf returns an error if the source could not be read, or if the replica is connected to a different server.
func (r reply) checkSourceOf(replica *server) error {
	err := r.err()
	if err == nil && replica.link().is("replica_io_running") && !replica.mayFollow(r.Server.id()) {
		return fmt.Errorf("the server at that address has server_id %s, and the replica is connected to %s", r.Server.id(), replica.link()["source_server_id"])
	}
	return err
}

// unsupportedSource checks the next source in a replication chain. It returns the reason if the topology is unsupported, and
// otherwise nil.
func unsupportedSource(chain []*server, source *server) *reason.Reason {
	switch address := reason.Named(chain[len(chain)-1].sourceAddress()); {
	case source.unsupported() != "":
		return reason.New(record.ReasonUnsupported, "its source %s %s", address, source.unsupported()).On("source")
	case slices.ContainsFunc(chain, func(s *server) bool { return s.id() == source.id() }):
		return reason.New(record.ReasonUnsupported, "its replication sources form a loop through %s; the driver does not support primary-primary replication", address).On("loop")
	case len(chain) > longestChain:
		return reason.New(record.ReasonUnsupported, "none of the %d servers upstream of this replica is a primary", longestChain).On("chain")
	}
	return nil
}

// stopped reports whether a replication thread, "io" or "sql", is stopped without an error.
func stopped(link fields, thread string) bool {
	return link["replica_"+thread+"_running"] == "No" && link.number("last_"+thread+"_errno") == 0
}

const (
	cureLog = "the source cannot send its binary log from the replica's position; SHOW REPLICA STATUS says why. If the source has purged that log, " +
		"load a new copy from the primary; otherwise remove the cause, and run START REPLICA"
	cureRelayLog = "its relay logs are missing, damaged or have another name now, as after a change of the host's name; set relay_log to their old name and restart it, " +
		"or note its position, run RESET REPLICA, and set its source again"
	cureFatal = "see SHOW REPLICA STATUS; if it has the same server_id or server_uuid as its source, give it its own, and run START REPLICA"
)

// cures has the advice for the errors of replication that have a usual cause. MySQL has renumbered those above 13000.
var cures = map[int64]string{1236: cureLog, 13114: cureLog, 1593: cureFatal, 13117: cureFatal,
	1201: cureRelayLog, 1594: cureRelayLog, 1872: cureRelayLog, 13121: cureRelayLog, 13124: cureRelayLog,
	2005: "correct the source's name in the replica's settings, or make that name resolve",
	2026: "check the certificates of both servers, and the TLS settings of the replication"}

// linkFault returns why replication is not running, or nil if it is running.
// It reports only the error number, because the error text can quote rows and statements.
func linkFault(link fields) *reason.Reason {
	const see, afterError = "see SHOW REPLICA STATUS", "it is not connected to its source, after error %s"
	const repair = see + ", remove the cause, and run START REPLICA; if its data or its position is wrong, load a new copy from the primary"
	number, login := link["last_io_errno"], refusedLogin(link.number("last_io_errno"))
	switch {
	case stopped(link, "io") || stopped(link, "sql"):
		return reason.New(record.ReasonReplicationStopped, "its replication is stopped")
	case !link.is("replica_sql_running"):
		return reason.New(record.ReasonReplicationError, "its replication has failed with error %s", link["last_sql_errno"]).On(link["last_sql_errno"]).
			Advise("%s", cmp.Or(cures[link.number("last_sql_errno")], repair))
	case link.is("replica_io_running"):
		return nil
	case failedToConnect(link):
		return reason.New(record.ReasonNotReplicating, afterError+"; it no longer tries to connect", number).On("gave up").
			Advise(see + ", and then run START REPLICA IO_THREAD")
	case login != nil:
		return reason.New(record.ReasonReplicationLogin, afterError+"; %w", number, login).On(number).Advise(see)
	case link["replica_io_running"] == "No":
		return reason.New(record.ReasonReplicationError, afterError, number).On(number).Advise("%s", cmp.Or(cures[link.number("last_io_errno")], repair))
	case link.number("last_io_errno") != 0:
		return reason.New(record.ReasonNotReplicating, afterError, number).Advise(see)
	}
	return reason.New(record.ReasonNotReplicating, "it is not connected to its source")
}

// refusedLogin returns an addition to the reason if the error number means that the replica cannot log in, and otherwise nil.
func refusedLogin(number int64) *reason.Reason {
	refused := reason.Text("the source refuses the replication login")
	switch number {
	case 1045, 1698:
		return refused.Advise("check the user, password and grants")
	case 1129, 1130:
		return reason.Errorf("%w: this host is blocked or not allowed", refused)
	case 1203, 1226:
		return reason.Errorf("%w: the account has reached a limit", refused).Advise("raise its MAX_USER_CONNECTIONS, or its limits per hour, on the source")
	case 1820, 1862:
		return reason.Errorf("%w: the password has expired", refused)
	case 2061, 3159:
		return refused.Advise("check the TLS settings")
	case 3118, 4151:
		return reason.Errorf("%w: the account is locked", refused)
	}
	return nil
}

// judgeLag judges each hop of the chain from this server up to the primary, and reports the sum of their lags.
func judgeLag(a answers, chain []*server, maxLag time.Duration, f *driver.Facts) {
	var sum time.Duration
	for i, h := range a.Hops {
		lag, problem := h.judge(chain[i].link(), maxLag)
		switch {
		case problem == nil:
		case i > 0:
			f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonPrimaryLost, "its source %s is unhealthy: %w", reason.Unfit(chain[i-1].sourceAddress()), problem))
		case h.Behind != "":
			f.Degrade(wire.StatusUnhealthy, a.Activity.explainLag(problem))
		default:
			f.Degrade(wire.StatusUnhealthy, problem)
		}
		if lag == nil {
			return
		}
		sum += *lag
	}
	f.Shards[0].Lag = driver.Seconds(sum)
}

// judge returns the lag of the hop, or nil if the lag is unknown. The result "problem" is nil if the lag is acceptable. The
// argument "link" is the replica's replication status from before the measurement.
//
// A delayed replica must pass two checks. It must have received the log, and the transaction that it is applying must not be too old.
// The age alone proves nothing, because it is 0 if the connection has died silently.
func (h hop) judge(link fields, maxLag time.Duration) (lag *time.Duration, problem *reason.Reason) {
	const unmeasured = "its lag cannot be measured: "
	delay := time.Duration(link.number("sql_delay")) * time.Second
	switch fault := linkFault(link); {
	case fault != nil:
		return nil, fault
	case h.Error != "":
		return nil, reason.New(record.ReasonLag, unmeasured+"%s", h.Error).On("unmeasured")
	case !h.LogEnd.reaches(replicaPosition(link, delay > 0)):
		return nil, reason.New(record.ReasonErrantWrites, "its position is beyond the end of its source's binary log").On("position").
			Advise("save the writes that its source lacks, and load a new copy from the primary")
	case h.Lag == nil:
		return nil, h.problem()
	}
	lag, problem = new(time.Duration(h.Lag.Value*float64(time.Second))), h.problem()
	if delay == 0 {
		return lag, problem
	}
	age := time.Duration(h.Link.number("seconds_behind_source")) * time.Second
	switch {
	case h.Link["sql_remaining_delay"] != "": // the replica is waiting out its delay, so it has applied every transaction that is due
		age = max(0, delay-time.Duration(h.Link.number("sql_remaining_delay"))*time.Second)
	case h.Link["seconds_behind_source"] == "":
		return nil, reason.New(record.ReasonLag, unmeasured+"the replica does not report the age of the transaction that it is applying").On("unmeasured")
	case age > delay+maxLag:
		problem = reason.New(record.ReasonLag, "it is %s behind its primary; its delay is %s, and max_lag is %s", age, delay, maxLag)
	}
	return new(max(*lag, age)), problem
}

// problem adds to a lag which of the replica's two threads has more left to do.
func (h hop) problem() *reason.Reason {
	why := h.measuredLag.problem()
	if why == nil || h.Link == nil {
		return why
	}
	applied, received := replicaPosition(h.Link, false), replicaPosition(h.Link, true)
	if h.Link.number("sql_delay") > 0 || applied.gapTo(received, h.LogEnd.InEngine) < received.gapTo(h.LogEnd, h.LogEnd.InEngine) {
		return reason.Errorf("%w; "+notReceived, why)
	}
	return reason.Errorf("%w; "+notApplied, why)
}

const notReceived, notApplied = "receiving the writes is slow or stuck", "it has received writes, and applying them is slow or stuck"

// problem returns nil if the lag is within max_lag.
func (m measuredLag) problem() *reason.Reason {
	if m.Behind == "" {
		return nil
	}
	return reason.New(record.ReasonLag, "%s", m.Behind)
}
