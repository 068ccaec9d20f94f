package mongodb

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// activity holds the answers about other work, such as backups and chunk migrations.
type activity struct {
	// Locked says by host whether a member is under fsyncLock. A member that cannot tell is missing. A standalone server's host is "".
	Locked     map[string]bool `json:",omitempty"`
	Operations []operation     `json:",omitempty"` // the backups and chunk migrations that use this member
	Refused    bool            `json:",omitempty"` // true if the driver's user may not list the operations
	TimedOut   bool            `json:",omitempty"` // true if this member has not answered in time
}

// operation is a connection of mongodump, a thread of a chunk migration, or else a backup cursor.
type operation struct {
	Program string `bson:"appName" json:",omitzero"`
	Thread  string `bson:"desc" json:",omitzero"`
	Cursor  struct {
		Created time.Time `bson:"createdDate" json:",omitzero"`
	} `bson:"cursor" json:",omitzero"`
}

const (
	dumpProgram = "mongodump"
	// These threads run on the primaries of the two shards of a chunk migration.
	donorThread, recipientThread = "MoveChunk", "migrateThread"
)

// askActivity asks this member about its work. A voter also asks the members on which majority writes depend.
func (m *mongodb) askActivity(ctx context.Context, own *hello, s *set) activity {
	var hosts []string
	if !own.Arbiter {
		hosts = append(hosts, own.Me)
	}
	for _, other := range s.others {
		if s.self.votes() && other.acknowledges() {
			hosts = append(hosts, other.Host)
		}
	}
	found := activity{Locked: map[string]bool{}}
	for i, locked := range driver.Each(hosts, func(host string) *bool {
		if host != own.Me {
			locked, _ := m.loggedIn.Get(host).readLock(ctx)
			return locked
		}
		locked, lockErr := m.own().readLock(ctx)
		var err error
		found.Operations, found.Refused, err = m.readOperations(ctx)
		found.TimedOut = timedOut(err) || timedOut(lockErr)
		return locked
	}) {
		if locked != nil {
			found.Locked[hosts[i]] = *locked
		}
	}
	return found
}

// readLock reports whether the server is under fsyncLock. Every user may list its own operations,
// and the response shows the lock even if the filter matches no operation.
func (c *client) readLock(ctx context.Context) (*bool, error) {
	var answer struct {
		Locked bool `bson:"fsyncLock"`
	}
	if err := c.run(ctx, &answer, "currentOp", 1, bson.E{Key: "$ownOps", Value: true}, bson.E{Key: "opid", Value: -1}); err != nil {
		return nil, err
	}
	return &answer.Locked, nil
}

// operationsPipeline finds the other work on a server. It leaves out idle connections, of which a server can have many thousands. An idle
// mongodump still shows, because its client library always has a hello request open.
var operationsPipeline = bson.A{
	bson.M{"$currentOp": bson.M{"allUsers": true, "idleCursors": true, "idleSessions": false}},
	// The donor's thread shows only at times, so the command that waits for it counts as that thread. MongoDB 6.0 has renamed the command.
	bson.M{"$set": bson.M{"desc": bson.M{"$cond": bson.A{bson.M{"$or": bson.A{"$command._shardsvrMoveRange", "$command.moveChunk"}}, donorThread, "$desc"}}}},
	bson.M{"$match": bson.M{"$or": bson.A{
		bson.M{"appName": dumpProgram},
		bson.M{"desc": bson.M{"$in": bson.A{donorThread, recipientThread}}},
		bson.M{"cursor.originatingCommand.pipeline.0.$backupCursor": bson.M{"$exists": true}}}}},
	bson.M{"$limit": 1},
	bson.M{"$project": bson.M{"appName": 1, "desc": 1, "cursor.createdDate": 1}},
}

// readOperations is refused without the optional right "inprog". The server logs each refusal, so the next try is a minute later.
func (m *mongodb) readOperations(ctx context.Context) (found []operation, refused bool, err error) {
	if last := m.operationsRefused.Load(); last != nil && time.Since(*last) < time.Minute {
		return nil, true, nil
	}
	var answer struct {
		Cursor struct {
			Operations []operation `bson:"firstBatch"`
		} `bson:"cursor"`
	}
	err = m.own().runOnce(ctx, &answer, "aggregate", 1, bson.E{Key: "pipeline", Value: operationsPipeline}, bson.E{Key: "cursor", Value: bson.M{}})
	refused = hasCode(err, codeUnauthorized)
	if refused {
		m.operationsRefused.Store(new(time.Now()))
	}
	return answer.Cursor.Operations, refused, err
}

// holdsChunks reports whether chunks may migrate from or to this member. From MongoDB 8.0, the config servers can be a shard too.
func (a *answers) holdsChunks() bool {
	var major int
	_, _ = fmt.Sscanf(a.Version, "%d", &major) // an unknown version counts as old
	return a.View.ClusterRole == "shardsvr" || a.View.ClusterRole == configServer && major >= 8
}

const unlockAdvice = "If no backup is running, run db.fsyncUnlock() on the locked server until its lockCount is 0. " +
	"That spoils any copy of its files that is still being made."

const balancerAdvice = "If one migration follows another, run sh.stopBalancer() on a router, and sh.startBalancer() after the run."

// judgeWork reports the work that a stop or a step-down of this member would break, and the locks that would then stall writes.
func (s *set) judgeWork(own *hello, a activity, f *driver.Facts) {
	if a.Locked[own.Me] {
		f.AddWork(record.WorkLock, time.Time{}, reason.Errorf("this server is locked with fsyncLock, probably for a backup").Advise(unlockAdvice))
	}
	for _, o := range a.Operations {
		switch {
		case o.Program == dumpProgram:
			f.AddWork(record.WorkBackup, time.Time{}, reason.Errorf("mongodump is connected to this server"))
		case o.Thread == donorThread:
			f.AddWork(record.WorkResharding, time.Time{}, reason.Errorf("a chunk is migrating from this shard").Advise(balancerAdvice))
		case o.Thread == recipientThread:
			f.AddWork(record.WorkResharding, time.Time{}, reason.Errorf("a chunk is migrating to this shard").Advise(balancerAdvice))
		default:
			f.AddWork(record.WorkBackup, o.Cursor.Created, reason.Errorf("a backup cursor is open on this server"))
		}
	}
	unlocked := count(s.others, func(m member) bool {
		locked, known := a.Locked[m.Host]
		return known && !locked
	})
	for _, other := range s.others {
		switch what := reason.Errorf("%s is locked with fsyncLock", reason.Unfit(other.Host)); {
		case !a.Locked[other.Host]:
		case s.self.acknowledges() && unlocked < s.writeMajority():
			f.AddWork(record.WorkLock, time.Time{}, reason.Errorf("%w, so majority writes need this member", what).Advise(unlockAdvice))
		case own.leads() && other.electable():
			f.AddWork(record.WorkLock, time.Time{}, reason.Errorf("%w, and a step-down could elect that member", what).Advise(unlockAdvice))
		}
	}
}

// newWork returns the first work whose kind is not among the known work, or nil.
func newWork(now, known []record.NodeReason) error {
	for _, w := range now {
		if !slices.ContainsFunc(known, func(k record.NodeReason) bool { return k.Work == w.Work }) {
			w.Advice = "" // the next status check reports the work with its advice
			return reason.Wrap(w)
		}
	}
	return nil
}
