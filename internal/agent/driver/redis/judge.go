package redis

import (
	"cmp"
	"errors"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// answers holds everything that one status check has found out. The fields are exported so that tests can record them as JSON.
type answers struct {
	Own    *server
	File   fields                `json:",omitempty"` // the settings in redis.conf; read only for a primary
	Former *driver.FormerReplica `json:",omitempty"` // nil unless a primary in plain replication was last seen as a replica

	// These fields are set only for a replica.
	Primary        *server       `json:",omitempty"` // nil if the primary is unreachable
	PrimaryError   string        `json:",omitempty"` // why the primary is unreachable
	PrimaryDetails reason.Fault  `json:",omitzero"`
	PrimaryGone    bool          `json:",omitempty"` // true if the primary's machine has refused the connection
	Lag            *agent.Lag    `json:",omitempty"` // nil if the lag is unknown
	Behind         string        `json:",omitempty"` // describes the lag; empty if the lag is within max_lag
	LoginRejected  bool          `json:",omitempty"` // true if the primary rejects the replica's login
	GivenUp        string        `json:",omitempty"` // see linkWatch
	BacklogSpan    time.Duration `json:",omitempty"` // see measureBacklog
	CutOff         string        `json:",omitempty"` // the address of a replica further up the chain that is not connected to its own source

	Cluster  *cluster         `json:",omitempty"` // nil outside Redis Cluster, and while the server is JOINING
	Sentinel *sentinelAnswers `json:",omitempty"` // nil if the driver uses no Sentinel

	Stray bool `json:",omitempty"` // see detectStray
	past  past
	// toldOfMoves is explained at shardSlots.with.
	toldOfMoves bool
}

// primary returns the answers of the primary, which may be this server. It returns nil if the primary is unreachable.
func (a *answers) primary() *server {
	if a.Own.isPrimary() {
		return a.Own
	}
	return a.Primary
}

// chained reports whether the server is known to replicate from another replica.
func (a *answers) chained() bool { return a.Primary != nil && a.Primary.Address != a.Own.upstream() }

// judge turns the answers of a status check into facts. It sends no requests.
func judge(c driver.Config, a *answers) driver.Facts {
	own := a.Own
	if own.isSentinel() {
		return driver.NotSupported(reason.New(record.ReasonUnsupported, "this is a Sentinel").
			Advise("write the Redis server's address into datastore.address, and the Sentinel's into datastore.sentinel"))
	}
	var f driver.Facts
	own.checkRole(&f)
	if f.Unknown != "" {
		return f
	}
	f = judgeReplication(c, a)
	identify(c, a, &f)
	f.PlainReplication = !own.Info.is("cluster_enabled") && a.Sentinel == nil
	var missing downReplicaSet
	switch {
	case own.Info.is("cluster_enabled"):
		missing = judgeCluster(a.Cluster, &f)
	case a.Sentinel != nil:
		missing = judgeSentinel(a, &f)
	case own.Watched:
		f.Mark(driver.Unsupported, errWatched)
	case own.WatchedError != "" && f.HandOverMode == driver.CannotHandOver:
		f.Mark(driver.Loss, reason.New(record.ReasonMissingRight, "the agent cannot tell whether a Sentinel would replace this primary (%s)", own.WatchedError).
			On("PUBSUB NUMSUB").Advise("allow PUBSUB NUMSUB for the driver"))
	}
	if own.Info.is("cluster_enabled") {
		judgeClusterWrites(a, &f)
	} else if primary := a.primary(); primary != nil {
		primary.judgeWrites(&f)
	}
	var needed bool
	if a.Primary != nil && f.Status == wire.StatusHealthy && !a.chained() { // a primary does not count chained replicas
		needed = a.Primary.judgeSpare(&f, missing, c.MaxLag)
	}
	judgeGone(a, needed, &f)
	if a.Stray && f.HandOverMode != driver.NoHandOverNeeded {
		f.HandOverMode = driver.Alone
	}
	a.checkValues(&f)
	return f
}

// judgeReplication returns the facts that do not depend on Sentinel or Cluster.
func judgeReplication(c driver.Config, a *answers) (f driver.Facts) {
	own := a.Own
	f.Info = agent.Info{Status: wire.StatusHealthy, Role: roleSecondary, StartID: own.Info.text("run_id"), StoreID: c.Address,
		StoreVersion: own.release().Version,
		Shards:       []agent.Shard{{ID: cmp.Or(c.Options["shard"], "data")}},
		Attributes:   map[string]any{"topology": "replication", "persistence": own.persistence()}}
	if product := own.release().Product; product != flavorRedis {
		f.Attributes["flavor"] = product
	}
	if own.Info.is("loading") {
		f.Degrade(wire.StatusJoining, reason.New(record.ReasonStarting, "it is loading its data"))
	}
	own.judgePersistence(&f)
	if own.isPrimary() {
		f.Role, f.Shards[0].Lag = record.RolePrimary, driver.Seconds(0)
		own.judgePrimary(a.File, &f)
	} else {
		judgeReplica(a, &f)
		judgeSeries(a, &f)
		f.Mark(record.ObstacleRisk, shortBacklog(a))
	}
	f.Shards[0].Role = f.Role
	return f
}

// judgePrimary judges a primary as in plain replication. With Sentinel or Cluster, a later step corrects Facts.HandOverMode, because
// Sentinel and Cluster also report replicas that are down.
func (s *server) judgePrimary(file fields, f *driver.Facts) {
	f.HandOverMode = driver.Alone
	if loss := s.loss(file); loss != nil {
		f.Mark(driver.Loss, reason.Of(loss))
	}
	if len(s.replicas()) > 0 || s.Info.is("repl_backlog_active") { // Redis keeps the backlog after the last replica disconnects, by default for an hour
		f.HandOverMode = driver.CannotHandOver
	}
	for _, replica := range s.replicas() {
		if replica["state"] != "online" {
			f.Mark(driver.Unsafe, reason.New(record.ReasonFeedsMember, "replica %s is doing a full sync from this server", reason.Unfit(replica.address())))
		}
	}
	if s.failsOver() {
		f.Mark(driver.Unsafe, reason.New(record.ReasonWritesPaused, "a FAILOVER command is in progress").On("FAILOVER"))
	}
}

// judgeReplica judges a replica by its connection to the primary and by its lag.
func judgeReplica(a *answers, f *driver.Facts) {
	own := a.Own
	f.Attributes["primary"], f.Attributes["priority"] = own.upstream(), own.Info.number("slave_priority")
	switch {
	case a.Primary == nil:
		why := a.PrimaryDetails.Reason(a.PrimaryError)
		f.Degrade(wire.StatusUnhealthy, why)
		if why.Value().Key == record.ReasonQueryFailed && !own.streams() { // the primary may be sound, so this is a fault of its own
			f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNotReplicating, "it does not stream from its primary"))
		}
		f.Mark(driver.Unsafe, why.Consequence("its primary cannot be queried, so it may have writes that no other server has"))
	case a.GivenUp == neverSyncs:
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonReplicationError, "its full syncs from %s fail again and again", reason.Named(own.upstream())).
			Advise("read the logs of both servers; the usual cures are a higher client-output-buffer-limit replica or repl-timeout, and free disk space"))
	case a.GivenUp == neverConnects && !a.LoginRejected:
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonReplicationError, "it is not connected to its primary %s, and each of its tries fails", reason.Named(own.upstream())).
			Advise("correct the error that its log repeats; check tls-replication, and that its user may run PSYNC and REPLCONF"))
	case own.Info.is("master_sync_in_progress"):
		f.Degrade(wire.StatusJoining, reason.New(record.ReasonSyncing, "this replica is doing a full sync from %s", reason.Named(own.upstream())))
	case !own.streams():
		key := record.ReasonNotReplicating
		if a.LoginRejected {
			key = record.ReasonReplicationLogin
		}
		f.Degrade(wire.StatusUnhealthy, reason.New(key, "it is not connected to its primary %s", reason.Named(own.upstream())))
		if a.LoginRejected {
			f.Degrade(wire.StatusUnhealthy, reason.New(key, "the primary refuses the login in masteruser and masterauth").
				Advise("correct them with CONFIG SET, and in its file"))
		}
	case a.CutOff != "": // while the primary is idle, the lag does not show that
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonPrimaryLost, "its source %s is not connected to its own source", reason.Unfit(a.CutOff)))
	default:
		f.Shards[0].Lag = a.Lag
		if a.Behind != "" {
			f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonLag, "%s", a.Behind))
		}
	}
}

// downReplicaSet describes the replicas that Sentinel or Cluster reports as down. Both keep a retired replica until they are told to
// forget it.
type downReplicaSet struct {
	count   int
	members []reason.Member // those with a known address
	advice  string          // names the first replica, and the command that removes its entry
}

// explain adds the advice to an error. It returns nil for nil.
func (a downReplicaSet) explain(err error) error {
	if err == nil {
		return nil
	}
	return reason.Errorf("%w", err).Advise("%s", a.advice)
}

// judgeSpare judges whether the primary s can do without one of its healthy, direct replicas. It reports whether the stop has to wait.
func (s *server) judgeSpare(f *driver.Facts, down downReplicaSet, maxLag time.Duration) (waits bool) {
	others, unhealthy, awaited := -1, 0, slices.Clone(down.members)
	for _, replica := range s.replicas() {
		if replica["state"] == "online" && replica.number("lag") <= max(1, int64(maxLag.Seconds())) {
			others++
		} else {
			unhealthy++
			if !slices.ContainsFunc(awaited, func(m reason.Member) bool { return m.Name == replica.address() }) {
				awaited = append(awaited, reason.Unfit(replica.address()))
			}
		}
	}
	others, missing := max(others, 0), max(down.count, unhealthy)
	needed := int(s.Settings.number("min-replicas-to-write"))
	switch {
	case missing > 0 && others < max(needed, 1):
		key := record.ReasonLastCopy
		if needed > 0 {
			key = record.ReasonNeededForWrites
		}
		f.Mark(driver.Unsafe, reason.New(key, "the primary needs this replica (other replicas: %d healthy, %d down or behind)", others, missing).
			About(awaited...).Lacking(max(needed, 1)-others).Advise("%s", down.advice))
		return true
	case others < needed:
		f.Mark(driver.Downtime, reason.New(record.ReasonNoSpare, "its primary has min-replicas-to-write %d, and refuses writes without it", needed).On("min-replicas-to-write"))
	}
	return false
}

const allPriorityZero = "all its replicas have replica-priority 0"

// candidate is a replica that may become the primary.
type candidate struct {
	address  string
	priority int64
	offset   int64
	err      error // why the replica cannot take over now, or nil
}

// judgeCandidate judges whether a replica is connected to the primary, has fully caught up, and would take writes.
func judgeCandidate(primary, replica *server, address string) candidate {
	c := candidate{address: address, priority: replica.Info.number("slave_priority"), offset: replica.Info.number("slave_repl_offset")}
	switch unknown := driver.UnknownIn(replica.checkValues); {
	case unknown != nil:
		c.err = reason.Errorf("replica %s: %w", reason.Named(address), unknown)
	case replica.isPrimary() || replica.Info.text("master_link_status") != "up" || replica.Info.text("master_replid") != primary.Info.text("master_replid"):
		c.err = reason.Errorf("replica %s is not connected", reason.Unfit(address))
	case c.offset < primary.Info.number("master_repl_offset"):
		c.err = reason.Errorf("replica %s is behind", reason.Unfit(address))
	case replica.outOfMemory() && !primary.outOfMemory():
		c.err = reason.New(record.ReasonOutOfMemory, "replica %s holds more than its maxmemory, and would refuse writes as the primary", reason.Named(address)).
			Advise("raise maxmemory there with CONFIG SET, and in its file")
	}
	return c
}

// identify sets Product, Marks and Members in the facts. With Sentinel or Cluster, a later step sets a more complete member list.
func identify(c driver.Config, a *answers, f *driver.Facts) {
	own, primary := a.Own, a.primary()
	product := own.release().SeriesName()
	switch {
	case own.Info.is("cluster_enabled"):
		f.SetProduct(product, "Cluster")
		return
	case a.Sentinel != nil || own.Watched:
		f.SetProduct(product, "with Sentinel")
		f.Switchover.NoChoice = "Sentinel chooses the new primary by replica-priority; leave out the param to"
	default:
		f.SetProduct(product)
	}
	if primary == nil || len(primary.replicas()) == 0 { // report no replication ID yet, because it changes when the first replica connects
		return
	}
	f.Marks = primary.replicationIDs()
	f.Members = []record.Member{{ID: driver.PrimaryID, Address: primary.Address}}
	if own.isPrimary() {
		f.MemberID = driver.PrimaryID
	}
	_, port, _ := net.SplitHostPort(c.Address)
	for _, replica := range primary.replicas() {
		f.Members = append(f.Members, record.Member{ID: replica.address()})
		if !own.isPrimary() && (replica["port"] == port || replica["port"] == own.Info.text("tcp_port")) && c.IsOwn(replica["ip"]) {
			f.MemberID = replica.address()
		}
	}
}

// replicationIDs returns the current replication ID, and the ID from before the last failover.
func (s *server) replicationIDs() (ids []string) {
	for _, name := range []string{"master_replid", "master_replid2"} {
		if id := s.Info.text(name); strings.Trim(id, "0") != "" {
			ids = append(ids, short(id))
		}
	}
	return ids
}

// short returns a prefix of a random ID that is long enough to be unique.
func short(id string) string { return id[:min(len(id), 12)] }

// bestCandidate returns the address of the caught-up replica with the best priority. As in Sentinel, a lower number is better, and
// a replica with priority 0 is never chosen. The higher offset breaks a tie.
func bestCandidate(candidates []candidate) (string, error) {
	var eligible []candidate
	var reasons []error
	for _, c := range candidates {
		if c.err != nil {
			reasons = append(reasons, c.err)
		} else if c.priority > 0 {
			eligible = append(eligible, c)
		} else {
			reasons = append(reasons, reason.Errorf("replica %s has replica-priority 0", reason.Named(c.address)))
		}
	}
	if len(eligible) == 0 {
		return "", reason.Join([]error{errors.New("no replica can take over"), reason.Join(reasons, "; ")}, ": ").Lacking(1)
	}
	return slices.MinFunc(eligible, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(a.priority, b.priority), cmp.Compare(b.offset, a.offset))
	}).address, nil
}
