package validate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"
)

// Timestamps in records may be wrong, because the tests skew the leaders' clocks. MongoDB's oplog shows when each record was really
// written. MongoDB uses the same clock as the commands that log their own start and end.

// Commit is one commit of a run. LeaderTS is its time by the leader's clock, and Stored is its time by the store's clock.
type Commit struct {
	LeaderTS time.Time
	Stored   time.Time
}

// LogPosition is a position in MongoDB's oplog.
type LogPosition = bson.Timestamp

// Position returns the current end of the oplog of the MongoDB at url.
func Position(ctx context.Context, url string) (LogPosition, error) {
	var hello struct {
		OperationTime LogPosition `bson:"operationTime"`
	}
	err := withDatabase(url, "admin", func(db *mongo.Database) error {
		return db.RunCommand(ctx, bson.D{{Key: "hello", Value: 1}}).Decode(&hello)
	})
	if err == nil && hello.OperationTime.IsZero() {
		err = errors.New("it has no operationTime")
	}
	if err != nil {
		return LogPosition{}, fmt.Errorf("read the position in the log of the store: %w", err)
	}
	return hello.OperationTime, nil
}

func withDatabase(url, database string, do func(*mongo.Database) error) error {
	client, err := mongo.Connect(options.Client().ApplyURI(url).SetServerSelectionTimeout(20 * time.Second))
	if err != nil {
		return err
	}
	defer func() { _ = client.Disconnect(context.Background()) }()
	return do(client.Database(database))
}

// ReadCommits reads all commits after an oplog position. It returns them in order, grouped by run.
func ReadCommits(ctx context.Context, url, database string, since LogPosition) (map[string][]Commit, error) {
	commits := map[string][]Commit{}
	err := readLog(ctx, url, database, "playbook_runs", since, func(change *runChange) {
		commits[change.Key.ID] = change.addTo(commits[change.Key.ID])
	})
	return commits, err
}

// readLog calls see() for each change to a collection after an oplog position. Each collection is read once.
func readLog[Change any](ctx context.Context, url, database, collection string, since LogPosition, see func(*Change)) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	err := withDatabase(url, database, func(db *mongo.Database) error {
		const marks = "validate_marks"
		stream, err := db.Watch(ctx, mongo.Pipeline{{{Key: "$match", Value: bson.D{{Key: "$or", Value: bson.A{
			bson.D{{Key: "ns.coll", Value: collection}},
			bson.D{{Key: "ns.coll", Value: marks}, {Key: "documentKey._id", Value: collection}},
		}}}}}}, options.ChangeStream().SetStartAtOperationTime(&since))
		if err != nil {
			return err
		}
		defer func() { _ = stream.Close(context.WithoutCancel(ctx)) }()
		if _, err := db.Collection(marks).InsertOne(ctx, bson.D{{Key: "_id", Value: collection}}); err != nil { // marks where to stop reading
			return err
		}
		for stream.Next(ctx) {
			if stream.Current.Lookup("ns", "coll").StringValue() == marks {
				return db.Collection(marks).Drop(ctx)
			}
			var change Change
			if err := stream.Decode(&change); err != nil {
				return err
			}
			see(&change)
		}
		return stream.Err()
	})
	if err != nil {
		return fmt.Errorf("read the log of the store: %w", err)
	}
	return nil
}

// runChange is a change event in the collection "playbook_runs". Each commit changes the run's commit_id.
type runChange struct {
	Key struct {
		ID string `bson:"_id"`
	} `bson:"documentKey"`
	WallTime time.Time `bson:"wallTime"`
	Document struct {
		UpdateTS time.Time `bson:"update_ts"`
	} `bson:"fullDocument"`
	Update struct {
		Fields struct {
			UpdateTS time.Time `bson:"update_ts"`
			CommitID string    `bson:"commit_id"`
		} `bson:"updatedFields"`
	} `bson:"updateDescription"`
}

// addTo appends the change to commits, unless the change is not a commit. A commit can leave update_ts unchanged, which happens if
// the leader's clock is behind the previous commit.
func (c *runChange) addTo(commits []Commit) []Commit {
	leaderTS := cmp.Or(c.Document.UpdateTS, c.Update.Fields.UpdateTS)
	if leaderTS.IsZero() && c.Update.Fields.CommitID != "" && len(commits) > 0 {
		leaderTS = commits[len(commits)-1].LeaderTS
	}
	if leaderTS.IsZero() {
		return commits
	}
	return append(commits, Commit{LeaderTS: leaderTS, Stored: c.WallTime})
}

// timeline converts the timestamps in a run's records to the store's clock.
type timeline []Commit

// stored converts a leader's timestamp to the store's clock. A time between two commits uses the clock offset of the earlier commit.
func (t timeline) stored(leaderTS time.Time) time.Time {
	at, found := slices.BinarySearchFunc(t, leaderTS, func(c Commit, leaderTS time.Time) int { return c.LeaderTS.Compare(leaderTS) })
	if !found {
		at = max(at-1, 0)
	}
	return t[at].Stored.Add(leaderTS.Sub(t[at].LeaderTS))
}

// latest returns the upper bound of a converted timestamp. The conversion is ambiguous if several commits have the same leader
// timestamp.
func (h *history) latest(run string, stored time.Time) time.Time {
	commits := h.Commits[run]
	at := slices.IndexFunc(commits, func(c Commit) bool { return c.Stored.Equal(stored) })
	if at < 0 {
		return stored
	}
	for at+1 < len(commits) && commits[at+1].LeaderTS.Equal(commits[at].LeaderTS) {
		at++
	}
	return commits[at].Stored
}

func (t timeline) translate(times ...*time.Time) {
	for _, leaderTS := range times {
		if leaderTS != nil && !leaderTS.IsZero() {
			*leaderTS = t.stored(*leaderTS)
		}
	}
}

// translate converts the timestamps in the records to the store's clock. It keeps Event.LeaderTS, and also QueuedTS, which defines
// the queue order.
func (e *Evidence) translate() {
	if e.Commits == nil {
		return
	}
	timelines := map[string]timeline{}
	for run, commits := range e.Commits {
		// If several commits have the same timestamp, use the first commit.
		timelines[run] = slices.CompactFunc(slices.Clone(timeline(commits)), func(a, b Commit) bool { return a.LeaderTS.Equal(b.LeaderTS) })
	}
	for i := range e.Runs {
		if r := &e.Runs[i]; len(timelines[r.ID]) > 0 {
			timelines[r.ID].translate(r.StartTS, r.EndTS, r.FinishTS)
		}
	}
	for i := range e.Nodes {
		n := &e.Nodes[i]
		if len(timelines[n.RunID]) == 0 {
			continue
		}
		for j := range n.Actions {
			a := &n.Actions[j]
			timelines[n.RunID].translate(&a.StartTS, a.FinishTS)
		}
	}
	for i := range e.Events {
		if ev := &e.Events[i]; len(timelines[ev.RunID]) > 0 {
			timelines[ev.RunID].translate(&ev.TS)
		}
	}
}
