package sqlite

import (
	"context"
	"errors"
	"time"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// AccessRevision implements store.Store.
func (s *Store) AccessRevision(ctx context.Context) (int64, error) {
	term, err := s.Term(ctx)
	return term.AccessRevision, err
}

// TouchTokens records when tokens were last used.
func (s *Store) TouchTokens(ctx context.Context, used map[string]time.Time) error {
	return s.write(ctx, "record when tokens were used", func(w *writer) error {
		for id, at := range used {
			var token record.Token
			key := store.Key{Table: store.TableTokens, Parts: []string{id}}
			err := tx{w}.Get(key, &token)
			if errors.Is(err, store.ErrNotFound) {
				continue
			}
			at = record.Time(at)
			if err == nil && (token.LastUseTS == nil || token.LastUseTS.Before(at)) {
				token.LastUseTS = &at
				err = tx{w}.Put(key, token)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}
