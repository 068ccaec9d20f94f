package redis

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/replicante-io/playbooks/agent/wire"
	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

var errWatched = reason.New(record.ReasonUnsupported, "Sentinel watches this server, and the driver has to ask it").On("datastore.sentinel").
	Advise("set datastore.sentinel")

var companion = driver.Companion{Name: "Sentinel", Section: "sentinel", Programs: []string{"redis-sentinel", "valkey-sentinel"}, Is: isSentinel,
	Unnamed: unnamedSentinel, Down: record.ReasonSentinelDown}

// unnamedSentinel returns ErrNoSentinel if a Sentinel monitors the server, but the config file names none.
func unnamedSentinel(f driver.Facts) error {
	if slices.ContainsFunc(f.All(driver.Unsupported), func(o record.NodeReason) bool { return o.CauseID() == errWatched.Value().CauseID() }) {
		return ErrNoSentinel
	}
	return nil
}

// These errors tell repliagent join to ask the operator for the Sentinel's address, its login or the primary's name.
var (
	ErrNoSentinel   error = reason.Errorf("a %w", errWatched)
	ErrSentinel           = errors.New("its Sentinel cannot be queried")
	ErrSentinelName error = reason.Text("").Advise("set datastore.sentinel.name to the master name of this server")
)

// sentinelLogin returns the login in datastore.sentinel. The address is empty if the config file names no Sentinel.
func sentinelLogin(c driver.Config) driver.Login {
	return driver.Login{Address: c.Keys["sentinel.address"], User: c.Keys["sentinel.user"], Password: c.Keys["sentinel.password"]}
}

// isSentinel reports whether a process with this name and title is a Sentinel.
func isSentinel(program, title string) bool {
	return program == "redis-sentinel" || program == "valkey-sentinel" ||
		slices.Contains(serverPrograms, program) && (strings.Contains(title, "[sentinel]") || strings.Contains(title, "--sentinel"))
}

// group is a primary with its replicas and the other Sentinels, as one Sentinel sees them.
type group struct {
	Primary             fields
	Replicas, Sentinels []fields
	QuorumError         string `json:",omitempty"` // the error of SENTINEL CKQUORUM
}

// entries returns the primary, followed by the replicas.
func (g *group) entries() []fields { return append([]fields{g.Primary}, g.Replicas...) }

// unlisted returns how many replicas Sentinel knows besides those in g.Replicas. They have replica-announced no.
func (g *group) unlisted() int { return max(int(g.Primary.number("num-slaves"))-len(g.Replicas), 0) }

// downReplicaSet returns the replicas that Sentinel reports as down, or that the driver cannot find.
func (g *group) downReplicaSet() downReplicaSet {
	down := slices.DeleteFunc(slices.Clone(g.Replicas), func(replica fields) bool { return !isDown(replica) })
	missing := downReplicaSet{count: len(down) + g.unlisted(), members: downMembers(down)}
	if len(down) > 0 {
		missing.advice = g.resetAdvice("replica " + down[0].address())
	} else if missing.count > 0 {
		missing.advice = g.resetAdvice("a replica with replica-announced no")
	}
	return missing
}

// downMembers returns the servers that Sentinel reports as down. A server that is merely disconnected may be up.
func downMembers(entries []fields) (members []reason.Member) {
	for _, entry := range entries {
		if flagged(entry, "s_down", "o_down") {
			members = append(members, reason.Down(entry.address()))
		} else if isDown(entry) {
			members = append(members, reason.Unfit(entry.address()))
		}
	}
	return members
}

func (g *group) resetAdvice(entry string) string {
	return fmt.Sprintf("if %s is gone for good, %s", entry, g.reset())
}

func (g *group) reset() string {
	return "run SENTINEL RESET " + g.Primary.text("name") + " on each Sentinel, 30 seconds apart"
}

// sentinelAnswers are the Sentinel's answers in one status check.
type sentinelAnswers struct {
	Address  string
	Group    *group       // nil if the query failed
	Error    string       `json:",omitempty"` // why the query failed
	Details  reason.Fault `json:",omitzero"`
	LastName string       `json:",omitempty"` // if the query failed, the primary's name as far as it is known
	OwnEntry int          // the index of this server in Group.entries, or -1
	// OtherPrimary is true if Sentinel and this server disagree on which process is the primary. It is not determined for a replica
	// that is unhealthy anyway, or for a primary that Sentinel lists as a replica.
	OtherPrimary bool `json:",omitempty"`
}

func flagged(f fields, flags ...string) bool {
	return slices.ContainsFunc(strings.Split(f["flags"], ","), func(flag string) bool { return slices.Contains(flags, flag) })
}

func isDown(f fields) bool { return flagged(f, "s_down", "o_down", "disconnected") }

// promotable returns the replicas whose priority allows a promotion, including replicas that are down.
func (g *group) promotable() []fields {
	return slices.DeleteFunc(slices.Clone(g.Replicas), func(f fields) bool { return f["slave-priority"] == "0" })
}

// needed returns how many Sentinels a failover needs: the quorum, and a majority of all.
func (g *group) needed() int { return max(int(g.Primary.number("quorum")), (len(g.Sentinels)+1)/2+1) }

// obstacle returns an error if it is currently unsafe for any server of the group to stop or to hand over its role.
func (g *group) obstacle() error {
	down := slices.DeleteFunc(slices.Clone(g.Sentinels), func(f fields) bool { return !flagged(f, "s_down") })
	othersUp := len(g.Sentinels) - len(down) // do not count this node's Sentinel, which a reboot would stop too
	switch {
	case flagged(g.Primary, "failover_in_progress"):
		return reason.New(record.ReasonRoleMoving, "a failover by Sentinel is under way")
	case strings.HasPrefix(g.QuorumError, "NOQUORUM"):
		return noFailover(g.QuorumError).Lacking(max(g.needed()-othersUp-1, 1))
	case g.QuorumError != "": // the Sentinel has not answered the question
		return reason.New(record.ReasonQueryFailed, "%w", noFailover(g.QuorumError)).On("SENTINEL CKQUORUM")
	case len(down) > 0 && othersUp < g.needed():
		return reason.New(record.ReasonQuorumAtRisk, "the Sentinel at %s is down, so too few Sentinels would remain for a failover", down[0].address()).
			Lacking(g.needed()-othersUp).Advise("%s", g.resetAdvice("that Sentinel"))
	}
	return nil
}

func noFailover(evidence string) *reason.Reason {
	return reason.New(record.ReasonSentinelQuorum, "the Sentinels could not fail over: %s", evidence)
}

// tooFewSentinels returns why no failover is possible, or nil if that is not proven. It needs no answer from a Sentinel, because each
// one subscribes to a channel on the primary and on its direct replicas. A hung Sentinel stays subscribed, and so counts as running.
func (a *answers) tooFewSentinels() *reason.Reason {
	const reconnect = 5 // the seconds that Sentinels may take to find a restarted server
	var witnesses []*server
	switch {
	case a.Own.isPrimary():
		// A primary that hears from no replica may be cut off from Sentinels that run.
		if slices.ContainsFunc(a.Own.replicas(), func(f fields) bool { return f["state"] == "online" && f.number("lag") <= reconnect }) {
			witnesses = []*server{a.Own}
		}
	case a.Primary != nil:
		witnesses = []*server{a.Primary, a.Own}
	case a.PrimaryGone && a.past.SentinelsNeeded > 0: // the network works, and the Sentinels know this replica
		witnesses = []*server{a.Own}
	}
	if len(witnesses) == 0 {
		return nil
	}
	if first := witnesses[0]; first.WatchedError != "" || first.Info.text("uptime_in_seconds") != "" && first.Info.number("uptime_in_seconds") < reconnect {
		return nil
	}
	connected := slices.MaxFunc(witnesses, func(a, b *server) int { return a.Watchers - b.Watchers }).Watchers
	switch needed := max(a.past.SentinelsNeeded, 1); {
	case connected == 0:
		return noFailover("none of them is connected").Lacking(needed)
	case connected < needed:
		return noFailover(fmt.Sprintf("a failover needs %d of them, and the number of connected ones is %d", needed, connected)).Lacking(needed - connected)
	}
	return nil
}

// candidates returns the replicas that Sentinel could promote now. It returns an error if there are none, or if some are unknown.
func (g *group) candidates() ([]fields, error) {
	// After a failover, Sentinel has to read the INFO of each replica again, which also gives it the run ID.
	up := slices.DeleteFunc(g.promotable(), func(f fields) bool { return isDown(f) || f["runid"] == "" })
	if g.unlisted() > 0 {
		return nil, errors.New("the Sentinel may promote an unannounced replica that is not connected to this primary, or cannot be queried")
	}
	if len(up) == 0 {
		return nil, reason.New(record.ReasonNoCandidate, "the Sentinel reports no running replica that is eligible for promotion").
			About(downMembers(g.promotable())...).Lacking(1)
	}
	return up, nil
}

// mayFailOver reports whether a failover is in progress or may be about to begin. A pause of writes can make Sentinel consider the
// primary down. Until riskUntil, that state counts as an imminent failover.
func (g *group) mayFailOver(riskUntil, now time.Time) bool {
	return flagged(g.Primary, "failover_in_progress") || flagged(g.Primary, "s_down", "o_down") && now.Before(riskUntil)
}

// judgeSentinel adds Sentinel's view of this server to the facts. It returns the replicas that are down.
func judgeSentinel(a *answers, f *driver.Facts) (missing downReplicaSet) {
	own, s := a.Own, a.Sentinel
	f.Attributes["topology"], f.Companions = "sentinel", []string{s.Address}
	if file := own.Info.text("config_file"); file != "" {
		f.Rewrites = []string{file}
	}
	if own.isPrimary() {
		f.HandOverMode = driver.CanHandOver
	}
	g := s.Group
	if g == nil {
		f.Shards[0].ID = cmp.Or(s.LastName, f.Shards[0].ID)
		failure := s.Details.Reason(s.Error)
		f.Degrade(wire.StatusUnhealthy, failure)
		why := failure.Consequence("the agent cannot tell whether Sentinel could fail over")
		if s.Details.Key == record.ReasonSentinelDown {
			why = cmp.Or(a.tooFewSentinels(), why)
		}
		f.Mark(driver.Unsafe, why)
		return downReplicaSet{}
	}
	f.Shards[0].ID, f.Attributes["sentinel_primary"] = g.Primary.text("name"), g.Primary.address()
	if err := g.obstacle(); err != nil {
		f.Mark(driver.Unsafe, reason.Of(err))
	}
	entries, listed := g.entries(), s.OwnEntry
	f.Members, f.MemberID = nil, ""
	for i, entry := range entries {
		f.Members = append(f.Members, record.Member{ID: entry.address()})
		if i == listed {
			f.MemberID = entry.address()
		}
	}
	switch {
	case own.isPrimary() && listed > 0:
		// The server has returned after a failover, or is being promoted. In both cases clients do not use it as the primary.
		f.Role, f.Shards[0].Role, f.Shards[0].Lag = "RECOVERING", "RECOVERING", nil
		f.HandOverMode = driver.NoHandOverNeeded
		f.Remove(driver.Loss)
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonRoleConflict, "it still reports the role of primary, but Sentinel names %s", reason.Named(g.Primary.address())))
		if !a.Stray {
			f.Mark(driver.Unsafe, reason.New(record.ReasonRoleConflict, "the server and Sentinel disagree about its role"))
		}
	case f.Status != wire.StatusHealthy && !own.isPrimary(): // the facts already have a more specific reason
	case s.OtherPrimary:
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonRoleConflict, "Sentinel does not yet agree on the primary: it names %s", reason.Named(g.Primary.address())))
	case a.chained() && listed < 0: // Sentinel discovers only the primary's own replicas
	case !own.isPrimary() && (listed <= 0 || isDown(entries[listed])):
		f.Degrade(wire.StatusUnhealthy, reason.New(record.ReasonNotListed, "Sentinel does not yet report this server as a running replica"))
	case own.isPrimary() && len(g.Replicas)+g.unlisted()+len(own.replicas()) == 0:
		f.HandOverMode = driver.Alone
	case own.isPrimary() && len(g.Replicas) > 0 && len(g.promotable())+g.unlisted() == 0:
		f.HandOverMode = driver.CannotHandOver
		f.Mark(driver.NoSuccessor, reason.New(record.ReasonNoCandidate, allPriorityZero))
	}
	return g.downReplicaSet()
}
