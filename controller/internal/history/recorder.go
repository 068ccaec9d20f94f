// Package history records what happens to the nodes of each cluster: outages, changes of role, restarts and new versions. No run
// depends on the history.
//
// Each change is the difference between two states of a node. A new leader starts from the stored states, so it also records what
// has changed while nobody was leading.
package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/internal/retry"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// markEvery is how often the leader stores that it is still watching. After a crash, the gap begins at the last such mark.
	markEvery = 30 * time.Second
	// markID is the ID of the mark, which is stored as an entry without a cluster.
	markID = "watched"
	// The leader reads the clock once per beat. A beat that takes minGap longer shows that the process was frozen.
	beat   = 5 * time.Second
	minGap = 5 * time.Second
	// maxUnsaved limits the changes that wait for the store. Any further changes become a gap.
	maxUnsaved = 200_000
	// enableTime is how long after a request the leader may still learn that the request has enabled a node.
	enableTime = time.Minute
	// saveMax limits the entries of one write.
	saveMax = 1000
)

// Config holds the dependencies of a Recorder.
type Config struct {
	Store store.Store
	Term  int64
	Clock record.Clock
	// WorkOn returns the run that is working on a node, or "", and whether that run may take the node out of service.
	WorkOn func(record.NodeKey) (runID string, takesOut bool)
	Log    hclog.Logger
}

// Recorder keeps the history during one term. It is safe for concurrent use.
type Recorder struct {
	Config
	saving chan struct{} // a lock that keeps the writes in order; it is taken before mu

	mu          sync.Mutex // it is taken after the inventory's lock, and before the lock of WorkOn
	primaries   primaries
	entries     entries
	failed      map[record.NodeKey]bool  // the nodes whose current outage has an entry of its own
	watching    time.Time                // when this leader first saw all nodes
	running     bool                     // true once WorkOn knows the runs of the previous leader
	early       []change                 // the changes from before that
	earlyRivals map[record.NodeKey][]int // the indexes in early of the changes in which a node is the rival
	watched     time.Time                // the time for the next mark; zero until the previous leader's mark has been read

	// Agents need some time to connect again after a gap. Until then, their silence is no change, and awaited has their last states.
	reconnected time.Time
	awaited     map[record.NodeKey]*record.Node

	requests map[record.NodeKey]accessRequest // the latest request about each node, for enableTime
}

// accessRequest says who has asked to change the access of a node, and when.
type accessRequest struct {
	actor string
	at    time.Time
}

// New returns a Recorder.
func New(config Config) *Recorder {
	return &Recorder{Config: config, saving: make(chan struct{}, 1), primaries: primaries{}, entries: newEntries(config.Term),
		earlyRivals: map[record.NodeKey][]int{}, failed: map[record.NodeKey]bool{}, awaited: map[record.NodeKey]*record.Node{},
		requests: map[record.NodeKey]accessRequest{}}
}

// Know initializes the state of a node from the record that an earlier leader has stored.
func (r *Recorder) Know(n *record.Node) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.primaries.update(&record.Node{}, n)
	r.primaries.remember(n)
	if n.Status != record.StatusHealthy && !n.NeverHealthy && !n.Disabled { // the earlier leader may have recorded the start of this outage
		r.failed[n.Key()] = true
	}
}

// ExpectAccessChange notes who is about to change the access of a node. If the node is enabled as a result, its entry names that actor.
func (r *Recorder) ExpectAccessChange(node record.NodeKey, actor string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.requests[node] = accessRequest{record.CleanText(actor, maxDetail), r.Clock.Now()}
}

// Observe records the changes between two states of a node. The first state is the zero value for a new node. The argument late is
// true if the leader was not watching in between.
func (r *Recorder) Observe(before, now *record.Node, late bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	promotions := r.primaries.update(before, now)
	r.entries.confirmTakeovers(now, r.Clock.Now())
	for _, at := range r.earlyRivals[now.Key()] {
		r.early[at].rival = r.early[at].rival && rolesOf(now)[r.early[at].Shard] == record.RolePrimary
	}
	known, awaited := r.awaited[now.Key()]
	switch silent := now.AgentSilent() && !now.Disabled; {
	case awaited && silent:
		return
	case awaited:
		before, late = known, true
		delete(r.awaited, now.Key())
	case silent && before.NodeID != "" && !before.AgentSilent() && r.Clock.Now().Before(r.reconnected):
		r.awaited[now.Key()] = new(*before)
		return
	}
	r.record(append(changesOf(before, now), promotions...), before, now, late)
}

// record completes and adds the changes of a node. The caller holds mu.
func (r *Recorder) record(changes []change, before, now *record.Node, late bool) {
	for _, c := range changes {
		c.node, c.at, c.Late = now.Key(), r.Clock.Now(), (late || before.AgentSilent() && c.kind != record.HistoryUp) && c.kind != record.HistoryJoined
		if c.kind == record.HistoryEnabled { // the leader sees this change even if the node's agent is silent
			c.By, c.Late = r.requests[c.node].actor, late
		}
		switch {
		case len(r.early)+len(r.entries.unsaved) >= maxUnsaved:
			r.entries.addGap(c.at, c.at)
		case r.running:
			r.add(c)
		default:
			if former := (record.NodeKey{Cluster: c.node.Cluster, Node: c.From}); c.rival {
				r.earlyRivals[former] = append(r.earlyRivals[former], len(r.early))
			}
			r.early = append(r.early, c)
		}
	}
}

// Resume is called before a snapshot of all nodes, with the time for which the watch was broken. It reports whether a gap ends now.
func (r *Recorder) Resume(missed time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch now := r.Clock.Now(); {
	case r.watching.IsZero():
		r.watching = now
	case missed > 0:
		r.entries.addGap(record.Time(now.Add(-missed)), now)
	default:
		return false
	}
	r.reconnected = r.Clock.Now().Add(record.ReconnectTime)
	return true
}

// add finds the run that has caused a change, and adds the change to the entries. The caller holds mu.
func (r *Recorder) add(c change) {
	runID, takesOut := r.WorkOn(c.node)
	switch c.kind {
	case record.HistoryPrimary:
		ofFormer, _ := r.WorkOn(record.NodeKey{Cluster: c.node.Cluster, Node: c.From})
		runID = cmp.Or(ofFormer, runID)
	case record.HistoryDown, record.HistorySilent, record.HistoryUp, record.HistoryRestart, record.HistoryReboot:
		switch {
		case c.kind == record.HistoryUp && r.failed[c.node]: // record the recovery even if a run has repaired the node
			delete(r.failed, c.node)
		case takesOut:
			c.kind, c.HistoryDetails = record.HistoryInterrupted, record.HistoryDetails{}
		case c.kind == record.HistoryDown || c.kind == record.HistorySilent:
			r.failed[c.node] = true
		}
	case record.HistoryVersion:
		c.Late = c.Late && !takesOut
	case record.HistoryRole:
		if runID != "" && c.From == record.RolePrimary { // the entry about the successor already covers this change
			return
		}
	}
	c.RunID, c.Unplanned = runID, runID == ""
	r.entries.add(c)
}

// Run records the gap since the previous leader, and then marks this leader's watch until ctx ends. Call it after the takeover. It
// fails only if a later term has begun.
func (r *Recorder) Run(ctx context.Context) error {
	r.mu.Lock()
	for _, c := range r.early {
		r.add(c)
	}
	r.running, r.early, r.earlyRivals = true, nil, nil
	r.mu.Unlock()
	r.addFirstGap(ctx)

	var beating sync.WaitGroup
	defer beating.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	beating.Go(func() { // a separate goroutine, because the leader still observes the nodes while the store hangs
		for retry.Sleep(ctx, beat) {
			r.beat()
		}
	})
	for ctx.Err() == nil {
		if err := r.save(ctx, true); errors.Is(err, store.ErrStaleTerm) {
			return err
		}
		retry.Sleep(ctx, markEvery)
	}
	return nil
}

func (r *Recorder) addFirstGap(ctx context.Context) {
	var marks []record.HistoryEntry
	err := store.RetryUnavailable(ctx, func() (err error) {
		marks, err = r.Store.History(ctx, store.HistoryQuery{Before: store.HistoryEnd, Limit: 1})
		return err
	})
	if ctx.Err() != nil {
		return
	} else if err != nil {
		r.Log.Warn("cannot read where the history of clusters ends", "error", err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watched = r.Clock.Now()
	end := cmp.Or(r.watching, r.watched).Add(-time.Millisecond) // sorts before the changes that this leader has found
	if len(marks) == 0 {
		r.entries.add(change{kind: record.HistoryBegun, node: record.NodeKey{Cluster: record.AllClusters}, at: end})
	} else { // the previous leader's clock may have been ahead
		r.entries.addGap(slices.MinFunc([]time.Time{marks[0].LastTS, end}, time.Time.Compare), end)
	}
}

func (r *Recorder) beat() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.advance()
	r.entries.forget(now)
	maps.DeleteFunc(r.requests, func(_ record.NodeKey, request accessRequest) bool { return now.Sub(request.at) > enableTime })
	if now.After(r.reconnected) {
		for _, known := range r.awaited {
			r.record(changesOf(known, &record.Node{Status: record.StatusUnreachable}), known, known, true)
		}
		clear(r.awaited)
	}
}

// advance moves the end of the watch to the current time, and returns that time. The caller holds mu.
func (r *Recorder) advance() time.Time {
	now := r.Clock.Now()
	if now.Sub(r.watched) > beat+minGap {
		r.entries.addGap(r.watched, now)
	}
	r.watched = now
	return now
}

// Save stores the new entries. Call it before their nodes are stored, so that a crash cannot lose a change. It fails only if the
// store is unavailable or a later term has begun.
func (r *Recorder) Save(ctx context.Context) error {
	return r.save(ctx, false)
}

func (r *Recorder) save(ctx context.Context, evenIfIdle bool) error {
	r.saving <- struct{}{} // cannot block for ever, because any holder of the lock ends with the term
	defer func() { <-r.saving }()
	for batch := range slices.Chunk(r.unsaved(evenIfIdle), saveMax) {
		err := r.Store.SaveHistory(ctx, r.Term, batch)
		if ctx.Err() != nil || errors.Is(err, store.ErrUnavailable) || errors.Is(err, store.ErrStaleTerm) {
			return fmt.Errorf("save the history of clusters: %w", cmp.Or(err, ctx.Err()))
		}
		r.mu.Lock()
		r.entries.saved(batch)
		if err != nil {
			r.Log.Error("the store refuses entries of the history; they become a gap", "error", err)
			r.entries.addGap(batch[0].TS, r.Clock.Now())
		}
		r.mu.Unlock()
	}
	return nil
}

// unsaved returns the entries to store. The mark comes last, because it claims that all earlier changes are stored.
func (r *Recorder) unsaved(evenIfIdle bool) []record.HistoryEntry {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.watched.IsZero() || len(r.entries.unsaved) == 0 && !evenIfIdle {
		return r.entries.toSave()
	}
	now := r.advance()
	return append(r.entries.toSave(), record.HistoryEntry{ID: markID, TS: now, LastTS: now})
}
