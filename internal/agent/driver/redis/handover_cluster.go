package redis

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/internal/failpoint"
	"github.com/replicante-io/playbooks/record"
)

// After CLUSTER FAILOVER, Redis itself pauses writes, lets the replica catch up, and holds an election. It ends the pause after five
// seconds, even if the replica has won and only the old primary has not heard of it. So the driver extends the pause of a slow
// failover until it knows the result.

const (
	noteElection = "election" // an election, as JSON

	extendAfter = 2 * time.Second
	extendBy    = time.Minute // the pause outlasts a dead agent by this long
)

// election is a CLUSTER FAILOVER that the driver may have sent.
type election struct {
	RunID     string // of the old primary
	Successor string
	Epoch     int64 // the cluster's current epoch before the request; asking for votes raises it
	Since     time.Time
	Until     time.Time // when the successor gives up
	Extended  bool      // true if the driver may have sent CLIENT PAUSE
}

func (e *election) note(notes driver.Notes) error {
	encoded, err := json.Marshal(e)
	if err != nil {
		return err
	}
	return notes.Set(noteElection, string(encoded))
}

// notedElection returns nil if there is no election. The notes may be nil.
func notedElection(notes driver.Notes) (e *election) {
	if notes == nil || json.Unmarshal([]byte(notes.Get(noteElection)), &e) != nil {
		return nil
	}
	return e
}

// checkClusterHandOver returns the replica with the member ID "to", or else the best replica. It fails if a hand-over cannot begin.
func (r *redis) checkClusterHandOver(ctx context.Context, own *server, to string) (c *cluster, successor string, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if c, err = readCluster(ctx, r.own()); err == nil {
		err = cmp.Or(driver.UnknownIn(c.checkValues), c.obstacle())
	}
	if err != nil {
		return nil, "", err
	}
	wanted := slices.DeleteFunc(c.promotable(), func(m member) bool { return to != "" && short(m.id) != to })
	if wanted, err = r.withoutStranding(ctx, own, c, wanted); err != nil {
		return nil, "", err
	}
	successor, err = bestCandidate(driver.Each(r.keepingDuties(ctx, wanted), func(m member) candidate { return r.awaitCandidate(ctx, own, m.address) }))
	if err != nil && !slices.ContainsFunc(c.promotable(), func(m member) bool { return !m.down() }) {
		err = reason.New(record.ReasonNoCandidate, "%w", err)
	}
	return c, successor, c.downReplicaSet(c.self.id).explain(err)
}

func (r *redis) handOverInCluster(ctx context.Context, own *server, notes driver.Notes, to string) error {
	e, err := r.requestElection(ctx, own, notes, to)
	if err != nil {
		return driver.NotBegun(err)
	}
	failpoint.Point(failpoint.HandingOver)
	var last electionAnswers
	err = driver.Await(ctx, max(time.Until(e.Until), 0)+callTimeout, func(context.Context) (err error) { // afterwards, Finish goes on waiting
		last, err = r.settleElection(ctx, e, notes)
		return err
	})
	if err == nil && last.own.isPrimary() {
		return reason.Errorf("%s has not taken over; %s", reason.Named(e.Successor), last.whyLost(e)).Advise("see its log")
	}
	return err
}

// requestElection fails only if it is certain that no failover has begun.
func (r *redis) requestElection(ctx context.Context, own *server, notes driver.Notes, to string) (*election, error) {
	began := time.Now()
	c, successor, err := r.checkClusterHandOver(ctx, own, to)
	if err != nil {
		return nil, err
	}
	failpoint.Point(failpoint.HandingOver)
	limit, err := r.failoverLimit(ctx, successor)
	if err == nil {
		err = cmp.Or(r.refuseNewWork(ctx, began), ctx.Err())
	}
	if err != nil {
		return nil, err
	}
	// A request that arrives later than this is still safe, because Redis then begins a new pause.
	const requestTimeout = time.Second
	e := &election{RunID: own.Info.text("run_id"), Successor: successor, Epoch: c.epoch(), Since: time.Now(), Until: time.Now().Add(requestTimeout + limit)}
	r.stall.Store(nil)
	if err := e.note(notes); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	if err := r.servers.Get(successor).ClusterFailover(ctx).Err(); isRefusal(err) {
		return nil, errors.Join(reason.Errorf("CLUSTER FAILOVER on %s: %w", reason.Named(successor), err), notes.Set(noteElection, ""))
	}
	return e, nil
}

// failoverLimit returns after how long a replica gives a failover up. Only Valkey has a setting for that.
func (r *redis) failoverLimit(ctx context.Context, replica string) (time.Duration, error) {
	const setting = "cluster-manual-failover-timeout"
	ctx, cancel := briefContext(ctx)
	defer cancel()
	values, err := r.servers.Get(replica).ConfigGet(ctx, setting).Result()
	if err != nil && !isRefusal(err) {
		return 0, unreachable("replica", replica, err)
	}
	return cmp.Or(time.Duration(fields(values).number(setting))*time.Millisecond, 5*time.Second), nil
}

// settleElection returns an error, and keeps writes paused, while this server is a primary whose successor may win or have won.
func (r *redis) settleElection(ctx context.Context, e *election, notes driver.Notes) (a electionAnswers, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	if a, err = r.askElection(ctx, e); err != nil {
		return a, err
	}
	why := e.judge(a)
	if why == nil {
		r.stall.Store(nil)
		if e.Extended {
			if err := r.own().Do(ctx, "CLIENT", "UNPAUSE").Err(); err != nil && !isRefusal(err) { // after a refusal, the pause expires
				return a, fmt.Errorf("resume writes: %w", err)
			}
		}
		return a, notes.Set(noteElection, "")
	}
	if a.at.Sub(e.Since) < extendAfter {
		return a, why
	}
	if !e.Extended {
		e.Extended = true
		err = e.note(notes) // pause even if the note fails
	}
	if failed := r.own().Do(ctx, "CLIENT", "PAUSE", extendBy.Milliseconds(), "WRITE").Err(); failed != nil {
		return a, fmt.Errorf("%w, and the driver cannot keep writes paused: %w", why, failed)
	}
	r.stall.Store(why)
	return a, errors.Join(why, err)
}

// electionAnswers are the members' answers about an election. The fields after own are set only when the successor's time is over.
type electionAnswers struct {
	at        time.Time
	own       *server
	view      *cluster
	successor *cluster   // nil if the successor has not answered
	voters    []*cluster // in the order of view.otherOwners(); nil for a primary that has not answered
}

func (r *redis) askElection(ctx context.Context, e *election) (a electionAnswers, err error) {
	a.at = time.Now()
	if a.own, err = readInfo(ctx, r.own()); err != nil || !e.concerns(a.own) || a.at.Before(e.Until) {
		return a, err
	}
	if a.view, err = readCluster(ctx, r.own()); err != nil {
		return a, err
	}
	ctx, cancel := briefContext(ctx)
	defer cancel()
	views := driver.Each(append([]string{e.Successor}, a.view.otherOwners()...), func(address string) *cluster {
		if theirs, err := readCluster(ctx, r.servers.Get(address)); err == nil {
			return theirs
		}
		return nil
	})
	a.successor, a.voters = views[0], views[1:]
	return a, nil
}

// concerns reports whether the server is still the primary that the election would replace.
func (e *election) concerns(own *server) bool {
	return own.isPrimary() && own.Info.text("run_id") == e.RunID
}

// judge returns why writes must stay paused, or nil.
func (e *election) judge(a electionAnswers) *stall {
	switch {
	case !e.concerns(a.own):
		return nil
	case a.at.Before(e.Until):
		return &stall{cause: reason.Errorf("%s has not taken over yet", reason.Named(e.Successor))}
	case a.successor != nil && a.successor.self.firstSlot >= 0:
		return &stall{cause: reason.Errorf("%s has taken over, but this server has not heard of it", reason.Named(e.Successor)),
			advice: "Repair this server's connections on the cluster bus port. Any write that it took now would be lost."}
	case a.successor != nil, len(a.view.where(func(m *member) bool { return m.address == e.Successor })) == 0:
		return nil
	}
	voters := append([]*cluster{a.view}, a.voters...)
	majority := len(voters)/2 + 1
	if mayHaveVoted := slices.DeleteFunc(voters, func(c *cluster) bool { return c != nil && c.epoch() <= e.Epoch }); len(mayHaveVoted) < majority {
		return nil
	}
	return &stall{cause: reason.Errorf("%s cannot be queried, and may have won its election", reason.Unfit(e.Successor)),
		advice: "Bring that server back. If it is gone for good, remove it with CLUSTER FORGET on all members. " +
			"If it ever starts again with its old files, all writes since now can be lost."}
}

// whyLost returns the likely reason why an election has ended without a new primary.
func (a electionAnswers) whyLost(e *election) *reason.Reason {
	switch silent := slices.Index(a.voters, nil); {
	case a.view == nil:
		return reason.Text("this server has restarted meanwhile")
	case a.successor == nil:
		return reason.Text("that replica cannot be queried")
	case a.successor.epoch() <= e.Epoch:
		return reason.Text("that replica did not catch up in time")
	case silent >= 0:
		return reason.Errorf("it needs the votes of most primaries, and %s cannot be queried", reason.Unfit(a.view.otherOwners()[silent]))
	}
	return reason.Text("too few primaries have voted for it, perhaps because they have voted less than two cluster-node-timeouts ago")
}

// judgeElectionWrites reports the pause of this agent's hand-over. The argument why is nil unless the driver has extended that pause.
func judgeElectionWrites(e *election, why *stall, own *server, now time.Time, f *driver.Facts) {
	switch {
	case e == nil || !e.concerns(own):
	case why != nil && why.advice != "":
		reportPause(f, reason.New(record.ReasonWritesPaused, "Writes are paused for a hand-over: %s.", why.cause), why.advice)
	case why != nil || now.Before(e.Until):
		reportPause(f, reason.New(record.ReasonWritesPaused, "Writes are paused for a hand-over."), "")
	}
}
