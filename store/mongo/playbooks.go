package mongo

import (
	"context"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/bson"
	"go.mongodb.org/mongo-driver/v2/mongo"
	"go.mongodb.org/mongo-driver/v2/mongo/options"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// newestFirst sorts playbooks by name, and then by descending revision.
var newestFirst = bson.D{{Key: "name", Value: 1}, {Key: "revision", Value: -1}}

// Playbook implements store.Store.
func (s *database) Playbook(ctx context.Context, name string, revision int64) (record.Playbook, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	where := bson.D{{Key: "name", Value: name}}
	if revision != 0 {
		where = append(where, bson.E{Key: "revision", Value: revision})
	}
	var found record.Playbook
	if err := s.playbooks.FindOne(ctx, where, options.FindOne().SetSort(newestFirst)).Decode(&found); err != nil {
		return record.Playbook{}, fmt.Errorf("playbook %s, revision %d: %w", name, revision, translate(err))
	}
	return found, nil
}

// Playbooks implements store.Store.
func (s *database) Playbooks(ctx context.Context, page store.Page) ([]record.Playbook, string, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	const list = "playbooks"
	after, _, err := store.ParseCursor(list, page.Cursor)
	if err != nil {
		return nil, "", fmt.Errorf("list playbooks: %w", err)
	}
	pipeline := mongo.Pipeline{
		{{Key: "$match", Value: bson.D{{Key: "name", Value: bson.D{{Key: "$gt", Value: after.Key}}}}}},
		{{Key: "$sort", Value: newestFirst}},
		{{Key: "$group", Value: bson.D{{Key: "_id", Value: "$name"}, {Key: "latest", Value: bson.D{{Key: "$first", Value: "$_id"}}}}}},
		{{Key: "$sort", Value: byID(1)}},
	}
	if page.Limit > 0 {
		pipeline = append(pipeline, bson.D{{Key: "$limit", Value: page.Limit + 1}})
	}
	latest, err := aggregate[struct {
		ID string `json:"latest"`
	}](ctx, s.playbooks, pipeline)
	if err != nil {
		return nil, "", fmt.Errorf("list playbooks: %w", err)
	}
	ids := make([]string, len(latest))
	for i, l := range latest {
		ids[i] = l.ID
	}
	found, _, err := readPage[record.Playbook](ctx, s.playbooks, bson.D{{Key: "_id", Value: bson.D{{Key: "$in", Value: ids}}}},
		options.Find().SetSort(bson.D{{Key: "name", Value: 1}}), 0, nil)
	if err != nil {
		return nil, "", fmt.Errorf("list playbooks: %w", err)
	}
	found, next := store.Trim(found, page.Limit, func(playbook *record.Playbook) store.Position {
		return store.Position{List: list, Key: playbook.Name}
	})
	return found, next, nil
}

// Revisions implements store.Store.
func (s *database) Revisions(ctx context.Context, name string, page store.Page) ([]record.Playbook, string, error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	list := "revisions of " + name
	after, ok, err := store.ParseCursor(list, page.Cursor)
	if err != nil {
		return nil, "", fmt.Errorf("list revisions of %s: %w", name, err)
	}
	where := bson.D{{Key: "name", Value: name}}
	if ok {
		where = append(where, bson.E{Key: "revision", Value: bson.D{{Key: "$lt", Value: after.Time}}})
	}
	found, next, err := readPage(ctx, s.playbooks, where, options.Find().SetSort(newestFirst), page.Limit, func(playbook *record.Playbook) store.Position {
		return store.Position{List: list, Time: playbook.Revision}
	})
	if err == nil && len(found) == 0 && !ok {
		err = store.ErrNotFound
	}
	if err != nil {
		return nil, "", fmt.Errorf("list revisions of %s: %w", name, err)
	}
	return found, next, nil
}
