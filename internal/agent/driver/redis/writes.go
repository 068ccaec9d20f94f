package redis

import (
	"context"
	"slices"
	"strings"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// judgeWrites reports whether the primary s takes writes, apart from what Sentinel or Cluster knows.
func (s *server) judgeWrites(f *driver.Facts) {
	const mendDisk = "Its log has the cause, such as a full disk. "
	saveFailed := s.Info.text("rdb_last_bgsave_status") == "err"
	countsReplicas := s.Info.text("min_slaves_good_slaves") != ""
	good, needed := s.Info.number("min_slaves_good_slaves"), s.Settings.number("min-replicas-to-write")
	switch {
	case s.Info.is("loading"):
		f.WritesDown(reason.New(record.ReasonStarting, "The primary is loading its data.").Advise("Writes resume when the data is loaded."))
	case s.Info.is("aof_enabled") && s.Info.text("aof_last_write_status") == "err":
		f.WritesDown(reason.New(record.ReasonDiskError, "The primary cannot write its append-only file (MISCONF).").
			Advise(mendDisk + "Writes resume as soon as the file can be written."))
	case saveFailed && s.Settings["save"] != "" && s.Settings["stop-writes-on-bgsave-error"] == "yes":
		f.WritesDown(reason.New(record.ReasonDiskError, "The primary's last save has failed, and it has stop-writes-on-bgsave-error yes (MISCONF).").
			Advise(mendDisk + "Fix that, and run BGSAVE. A restart before then loses the unsaved data."))
	case countsReplicas && good < needed:
		f.WritesDown(reason.New(record.ReasonTooFewReplicas, "The primary has min-replicas-to-write %d, but its number of good replicas is %d (NOREPLICAS).", needed, good).
			Lacking(int(needed - good)).Advise("Bring any missing replica back, or lower the setting. With a lower setting, a failure of the primary can lose more writes."))
	case s.outOfMemory():
		f.WritesDown(reason.New(record.ReasonOutOfMemory, "The primary has reached maxmemory, and may evict no key (OOM).").
			Advise("Raise maxmemory if the machine has memory to spare."))
	case s.failsOver():
		f.WritesDown(reason.New(record.ReasonWritesPaused, "Writes are paused for somebody's FAILOVER.").On("FAILOVER").
			Advise("Writes resume when the chosen replica has caught up."))
	case s.paused():
		f.WritesDown(reason.New(record.ReasonWritesPaused, "Writes are paused on the primary, by a hand-over, a shutdown or CLIENT PAUSE."))
	case !slices.Contains([]string{"", "none"}, s.Info.text("paused_actions")):
	case s.Blocked == blockedUnknown, s.Settings == nil && (saveFailed || countsReplicas):
	default:
		f.WritesUp()
	}
}

// reportPause replaces the report on writes with a pause. Cause and advice are whole sentences.
func reportPause(f *driver.Facts, cause *reason.Reason, advice string) {
	f.Writes = nil
	f.WritesDown(cause.Advise("%s", advice))
}

// paused reports whether the server's answers show a pause of writes.
func (s *server) paused() bool {
	return s.Info.text("paused_actions") == "write" || s.Blocked == blockedByPause
}

// failsOver reports whether the command FAILOVER is under way.
func (s *server) failsOver() bool {
	state := s.Info.text("master_failover_state")
	return state != "" && state != "no-failover"
}

func (s *server) outOfMemory() bool {
	limit, policy := s.Info.number("maxmemory"), s.Info.text("maxmemory_policy")
	return limit > 0 && s.Info.number("used_memory")-s.Info.number("mem_not_counted_for_evict") > limit &&
		(policy == "noeviction" || strings.HasPrefix(policy, "volatile-") && dataOf(s).Expiring == 0)
}

// blocked says what a primary's blocked clients show. Only Valkey reports a pause of writes itself, since 8.1.
type blocked string

const (
	blockedNoWriter blocked = ""
	blockedByPause  blocked = "pause"
	blockedUnknown  blocked = "unknown"
)

// readBlocked lists a primary's clients, but only if a client is blocked without a timeout, as in a pause or in BLPOP key 0.
func readBlocked(ctx context.Context, client *goredis.Client, s *server) blocked {
	const maxClients = 1000 // the server does nothing else while it makes the list
	switch {
	case !s.isPrimary() || s.Info.text("paused_actions") != "" || s.Info.number("blocked_clients") <= s.Info.number("clients_in_timeout_table"):
		return blockedNoWriter
	case s.Info.number("connected_clients") > maxClients:
		return blockedUnknown
	}
	list, err := client.ClientList(ctx).Result()
	if err != nil {
		return blockedUnknown
	}
	return judgeBlocked(list)
}

// nonBlockingWrites are common commands that only a pause can block.
var nonBlockingWrites = strings.Fields("set setex psetex setnx mset del unlink expire pexpire incr incrby decr hset hmset hdel hincrby " +
	"lpush rpush lpop rpop sadd srem zadd zincrby zrem xadd exec eval evalsha fcall publish")

// waitingReads are the commands with which clients wait for data.
var waitingReads = strings.Fields("blpop brpop blmpop blmove brpoplpush bzpopmin bzpopmax bzmpop xread xreadgroup")

// judgeBlocked judges the response to CLIENT LIST.
func judgeBlocked(list string) blocked {
	found := blockedNoWriter
	for line := range strings.Lines(list) {
		_, rest, _ := strings.Cut(line, " flags=")
		if flags, _, _ := strings.Cut(rest, " "); !strings.Contains(flags, "b") {
			continue
		}
		_, rest, _ = strings.Cut(rest, " cmd=")
		if command, _, _ := strings.Cut(rest, " "); slices.Contains(nonBlockingWrites, command) {
			return blockedByPause
		} else if !slices.Contains(waitingReads, command) {
			found = blockedUnknown
		}
	}
	return found
}

// judgeClusterWrites reports whether the server's shard of a Cluster takes writes.
func judgeClusterWrites(a *answers, f *driver.Facts) {
	c := a.Cluster
	if c == nil || len(f.Shards) == 0 {
		return
	}
	const markedFailed = "The cluster has marked the primary %s as failed."
	const comeBack = "Writes resume when that server is back, or when the cluster has promoted one of its replicas."
	owner := c.self.firstSlot >= 0
	// The flag "fail" means that most primaries agree. A replica's cluster_state alone may only show that the replica is cut off.
	failed := c.where(func(m *member) bool {
		return m.firstSlot >= 0 && m.has("fail") && (c.state != "ok" || m.id == c.self.primary)
	})
	switch {
	case len(failed) > 0 && c.state == "ok":
		f.WritesDown(reason.New(record.ReasonPrimaryLost, markedFailed, failed[0].address).About(failed[0].missing()).Advise(comeBack))
	case len(failed) > 0:
		f.WritesDown(c.outage(markedFailed, failed[0].address).Advise(comeBack))
	case owner && c.state != "ok" && !c.covered:
		f.WritesDown(c.outage("Some slots have no owner, so clients get CLUSTERDOWN.").Advise("Find these slots with redis-cli --cluster check, which changes nothing."))
	case owner && c.state != "ok":
		f.WritesDown(c.outage("The primary has just started, or cannot reach most other primaries, so clients get CLUSTERDOWN.").
			Advise("Check the primaries that CLUSTER NODES marks with fail?, and the network between them."))
	case owner:
		a.Own.judgeWrites(f)
	case a.Primary != nil:
		a.Primary.judgeWrites(f)
		if f.Writes.Is(record.WritesUp) { // only the primary's agent knows the primary's cluster_state, and whether a hand-over is under way
			f.Writes = nil
		}
	}
}

// judgeStream lets a replica in a Cluster report that writes are up, if its primary has taken some since the last status check. That
// ends an outage whose last report came from an agent that has died since.
func judgeStream(a *answers, h *heartbeat, now time.Time, f *driver.Facts) {
	if a.Primary == nil {
		return
	}
	last := h.at
	h.observe(a.Primary, now)
	if h.grewAfter.Equal(last) && now.Sub(last) < 3*time.Second {
		f.WritesUp()
	}
}
