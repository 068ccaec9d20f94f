package mongo

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// encodeCommit encodes all parts of a commit except the run. The size argument is the encoded size of the run, which counts towards
// sharedBytes.
func (s *database) encodeCommit(term int64, commit *record.Commit, size int) (*change, error) {
	encoded := &change{runID: commit.Run.ID, term: term, fenced: commit.Fence}
	encoded.deliveries = slices.Clone(commit.Deliveries)
	for i := range commit.Nodes {
		node := &commit.Nodes[i]
		id := runNodeID(commit.Run.ID, node.Node)
		raw, err := encode("the record of node "+node.Node, nodeDocument{ID: id, RunNode: *node})
		if err != nil {
			return nil, &store.RecordError{Node: node.Node, Err: err}
		}
		encoded.nodes = append(encoded.nodes, encodedDocument{id, raw})
		size += len(raw)
	}
	for i := range commit.Events {
		event := &commit.Events[i]
		raw, err := encode(fmt.Sprintf("event %d", event.Seq), eventDocument{ID: eventID(commit.Run.ID, event.Seq), Event: *event})
		if err != nil && event.Node != "" {
			return nil, &store.RecordError{Node: event.Node, Err: err}
		}
		if err != nil {
			return nil, err
		}
		encoded.events = append(encoded.events, raw)
		size += len(raw)
	}
	encoded.shared = size <= sharedBytes
	var err error
	encoded.requests, err = s.encodeRequests(commit.Requests)
	return encoded, err
}

// attribute wraps an ErrNotStorable in a RecordError, if it can tell which node's record the server refused.
func attribute(err error, commit *record.Commit, encoded *change) error {
	if !errors.Is(err, store.ErrNotStorable) || errors.As(err, new(*store.RecordError)) {
		return err
	}
	for i, doc := range encoded.nodes {
		if len(encoded.nodes) == 1 || nesting(doc.raw) > maxNesting {
			return &store.RecordError{Node: commit.Nodes[i].Node, Err: err}
		}
	}
	return err
}

// Create implements store.Store.
func (s *Store) Create(ctx context.Context, term int64, create record.Commit) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	if err := s.create(ctx, term, create); err != nil {
		return fmt.Errorf("create run %s: %w", create.Run.ID, err)
	}
	return nil
}

func (s *Store) create(ctx context.Context, term int64, create record.Commit) error {
	run := create.Run
	run.Term, run.CommitID, run.Stamped = term, create.ID, false
	raw, err := encode("the run", runDocument{ID: run.ID, Run: run, IsOpen: true})
	if err != nil {
		return err
	}
	c, err := s.encodeCommit(term, &create, len(raw))
	if err != nil {
		return err
	}
	for _, node := range c.nodes { // the node records do not exist yet, so a plain insert is enough
		c.newNodes = append(c.newNodes, node.raw)
	}
	c.newRuns, c.nodes, c.fenced = []any{raw}, nil, true
	return s.writeOrExplain(ctx, func() error { return s.write(ctx, c) }, func(ctx context.Context) error {
		// This call must come before the run is read. Store.commit explains why.
		requestErr := s.explainRequests(ctx, create.Requests)
		stored, err := s.runVersion(ctx, run.ID)
		if err == nil && stored.CommitID == create.ID && c.inDoubt {
			return errAlreadyApplied // an earlier attempt of this call was applied, but its response was lost
		}
		if refusal := s.explainFence(ctx, term); refusal != nil {
			return refusal
		}
		switch {
		case err == nil:
			return store.ErrExists
		case !errors.Is(err, store.ErrNotFound):
			return err
		}
		return requestErr
	})
}

// Commit implements store.Store.
func (s *Store) Commit(ctx context.Context, term int64, commit record.Commit) error {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	if err := s.commit(ctx, term, commit); err != nil {
		return fmt.Errorf("commit %s of run %s: %w", commit.ID, commit.Run.ID, err)
	}
	return nil
}

func (s *Store) commit(ctx context.Context, term int64, commit record.Commit) error {
	run := commit.Run
	run.Term, run.CommitID = term, commit.ID
	update, err := runUpdate(run)
	if err != nil {
		return err
	}
	c, err := s.encodeCommit(term, &commit, len(update))
	if err != nil {
		return err
	}
	var after any // null matches an absent field
	if commit.After != "" {
		after = commit.After
	}
	decidedOn := bson.D{{Key: "_id", Value: run.ID}, {Key: "term", Value: term}, {Key: "rev", Value: run.Rev - 1}, {Key: "commit_id", Value: after}}
	filter := decidedOn
	// Assume that the stored run is unfinished too. In the rare case that a commit reopens a finished run, the commit is refused and
	// retried below.
	if run.FinishTS == nil {
		filter = append(filter, bson.E{Key: "finish_ts", Value: nil})
	}
	c.runs = updateOne(filter, update)
	err = s.writeOrExplain(ctx, func() error { return s.write(ctx, c) }, func(ctx context.Context) error {
		// Read the requests before the run. An earlier attempt may be applied between the two reads. In the opposite order, that
		// attempt's own request would be mistaken for a duplicate.
		requestErr := s.explainRequests(ctx, commit.Requests)
		stored, err := s.explainVersion(ctx, term, commit)
		switch {
		case err != nil:
			return err
		case stored.FinishTS != nil && run.FinishTS == nil && c.more == nil:
			c.runs, c.more = updateOne(decidedOn, update), func(ctx context.Context) error { return s.removeStamps(ctx, run.ID) }
			return nil
		}
		return requestErr
	})
	return attribute(err, &commit, c)
}

func updateOne(filter, update any) []mongo.WriteModel {
	return []mongo.WriteModel{mongo.NewUpdateOneModel().SetFilter(filter).SetUpdate(update)}
}

// explainVersion reads the stored version of the run. The error says why the commit does not apply to that version, and is nil if it does.
func (s *database) explainVersion(ctx context.Context, term int64, commit record.Commit) (runVersion, error) {
	stored, err := s.runVersion(ctx, commit.Run.ID)
	switch {
	case err != nil:
		return stored, err
	case stored.Term > term:
		return stored, staleTerm(stored, term)
	case stored.CommitID == commit.ID:
		return stored, errAlreadyApplied
	}
	if commit.Fence {
		if err := s.explainFence(ctx, term); err != nil {
			return stored, err
		}
	}
	if stored.Term != term || stored.Rev != commit.Run.Rev-1 || stored.CommitID != commit.After {
		return stored, fmt.Errorf("%w: it is at revision %d of term %d after commit %q, not at %d of %d after %q", store.ErrConflict,
			stored.Rev, stored.Term, stored.CommitID, commit.Run.Rev-1, term, commit.After)
	}
	return stored, nil
}

// runVersion holds the fields of a run that detect conflicting writes, and the counts that give the run's size.
type runVersion struct {
	Term     int64          `json:"term"`
	Rev      int64          `json:"rev"`
	CommitID string         `json:"commit_id"`
	FinishTS *time.Time     `json:"finish_ts"`
	Seq      int            `json:"seq"`
	Counts   map[string]int `json:"counts"`
}

// records returns how many node records and events the run has.
func (v *runVersion) records() int {
	total := v.Seq
	for _, count := range v.Counts {
		total += count
	}
	return total
}

// runVersion reads the version of a run with majority read concern.
func (s *database) runVersion(ctx context.Context, runID string) (runVersion, error) {
	var version runVersion
	err := s.runs.FindOne(ctx, byID(runID), options.FindOne().SetProjection(fields("term", "rev", "commit_id", "finish_ts", "seq", "counts"))).Decode(&version)
	return version, translate(err)
}

// staleTerm returns the error for a write to a run that a later term has claimed.
func staleTerm(stored runVersion, term int64) error {
	return fmt.Errorf("%w: term %d has claimed the run, but this request belongs to term %d", store.ErrStaleTerm, stored.Term, term)
}
