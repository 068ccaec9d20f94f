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

// What leaders record as the time may be wrong: their clocks are. When they recorded it is known from the log of the store, whose
// clock is that of the machine on which commands record their own times.

// Commit is one commit of a run: the time that it says, and when the store had it.
type Commit struct {
	Says   time.Time
	Stored time.Time
}

// LogPosition is a position in the log of a store.
type LogPosition = bson.Timestamp

// Position is the end of the log of the store at a MongoDB URL.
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

// ReadCommits reads the commits of all runs since a position, by run and in their order.
func ReadCommits(ctx context.Context, url, database string, since LogPosition) (map[string][]Commit, error) {
	commits := map[string][]Commit{}
	err := readLog(ctx, url, database, "playbook_runs", since, func(change *runChange) {
		commits[change.Key.ID] = change.addTo(commits[change.Key.ID])
	})
	return commits, err
}

// readLog calls see with each change of a collection since a position. Each collection is read once.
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
		if _, err := db.Collection(marks).InsertOne(ctx, bson.D{{Key: "_id", Value: collection}}); err != nil { // the end of what is read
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

// runChange is a change of a document of playbook_runs. Each commit of a run changes its commit_id.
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

// addTo appends the change to the commits of its run if it is one. A leader whose clock is behind the last commit repeats its update_ts.
func (c *runChange) addTo(commits []Commit) []Commit {
	says := cmp.Or(c.Document.UpdateTS, c.Update.Fields.UpdateTS)
	if says.IsZero() && c.Update.Fields.CommitID != "" && len(commits) > 0 {
		says = commits[len(commits)-1].Says
	}
	if says.IsZero() {
		return commits
	}
	return append(commits, Commit{Says: says, Stored: c.WallTime})
}

// timeline translates what the records of a run say.
type timeline []Commit

// stored is when the store had what says this time. Between two commits, time passes from the first.
func (t timeline) stored(says time.Time) time.Time {
	at, found := slices.BinarySearchFunc(t, says, func(c Commit, says time.Time) int { return c.Says.Compare(says) })
	if !found {
		at = max(at-1, 0)
	}
	return t[at].Stored.Add(says.Sub(t[at].Says))
}

// latest returns the latest time that a translated time of a run may stand for: several commits can say the same time.
func (h *history) latest(run string, stored time.Time) time.Time {
	commits := h.Commits[run]
	at := slices.IndexFunc(commits, func(c Commit) bool { return c.Stored.Equal(stored) })
	if at < 0 {
		return stored
	}
	for at+1 < len(commits) && commits[at+1].Says.Equal(commits[at].Says) {
		at++
	}
	return commits[at].Stored
}

func (t timeline) translate(times ...*time.Time) {
	for _, says := range times {
		if says != nil && !says.IsZero() {
			*says = t.stored(*says)
		}
	}
}

// translate replaces the times that the records say by those at which the store had them, but not QueuedTS, which is a place in the
// queue, and Event.Says.
func (e *Evidence) translate() {
	if e.Commits == nil {
		return
	}
	timelines := map[string]timeline{}
	for run, commits := range e.Commits {
		// A time that is said twice is that of the first commit.
		timelines[run] = slices.CompactFunc(slices.Clone(timeline(commits)), func(a, b Commit) bool { return a.Says.Equal(b.Says) })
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
