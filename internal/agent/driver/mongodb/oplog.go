package mongodb

import (
	"context"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// oplog is what serverStatus tells of a member's oplog. It is empty without the optional right to ask.
type oplog struct {
	Span    time.Duration `json:",omitzero"`
	Full    bool          `json:",omitzero"` // true if the member has dropped old entries since its start
	Waiting *int64        `json:",omitzero"` // how many entries it has received, and has not begun to apply
}

// oplogWatch caches the answer, because a run asks for the status up to ten times a second.
type oplogWatch struct {
	last    oplog
	startID string
	due     time.Time
}

func (w *oplogWatch) read(ctx context.Context, from *client, startID string) oplog {
	const every, timeout, afterFailure, afterRefusal = 5 * time.Second, 500 * time.Millisecond, time.Minute, 10 * time.Minute
	if startID != w.startID {
		*w = oplogWatch{startID: startID}
	}
	if time.Now().Before(w.due) {
		return w.last
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var answer bson.Raw
	switch err := from.runOnce(ctx, &answer, "serverStatus", 1, bson.E{Key: "oplog", Value: 1}, bson.E{Key: "wiredTiger", Value: 0}); {
	case err == nil:
		w.last, w.due = oplogIn(answer), time.Now().Add(every)
	case hasCode(err, codeUnauthorized): // the server logs each refusal
		w.last, w.due = oplog{}, time.Now().Add(afterRefusal)
	default:
		w.last.Waiting, w.due = nil, time.Now().Add(afterFailure)
	}
	return w.last
}

func oplogIn(serverStatus bson.Raw) (o oplog) {
	first, _, _ := serverStatus.Lookup("oplog", "earliestOptime").TimestampOK()
	last, _, _ := serverStatus.Lookup("oplog", "latestOptime").TimestampOK()
	if cuts, _ := serverStatus.Lookup("oplogTruncation", "truncateCount").AsInt64OK(); first > 0 && last >= first {
		o.Span, o.Full = time.Duration(last-first)*time.Second, cuts > 0
	}
	for _, path := range [][]string{{"metrics", "repl", "buffer", "count"}, {"metrics", "repl", "buffer", "apply", "count"}} { // the second from MongoDB 8.0
		if waiting, has := serverStatus.Lookup(path...).AsInt64OK(); has {
			o.Waiting = &waiting
		}
	}
	return o
}

// tooShort returns a risk if a reboot could outlast the oplog. A young oplog is short too, but still grows.
func (o oplog) tooShort() *reason.Reason {
	if !o.Full || o.Span >= driver.StopTime {
		return nil
	}
	return reason.New(record.ReasonMayNotCatchUp, "its oplog is full and spans less than %s, so a member that is down for longer cannot catch up from it", driver.RoundSpan(o.Span)).
		On("oplog").Advise("Enlarge the oplog of each member with replSetResizeOplog, or wait until there are fewer writes.")
}

// bottleneck continues the description of a secondary's lag with whether receiving or applying is behind. It is empty if that is unknown.
func (a answers) bottleneck() string {
	if a.Oplog.Waiting != nil && *a.Oplog.Waiting > 0 {
		return "; it has received writes that it has yet to apply"
	}
	for _, m := range a.View.Status.Members {
		switch {
		case m.Name != a.Own.Me:
		case m.SyncSource == "":
			return "; it receives no writes, because it has no sync source"
		case a.Oplog.Waiting != nil:
			return "; no received writes are queued, so check the link to its sync source"
		}
	}
	return ""
}
