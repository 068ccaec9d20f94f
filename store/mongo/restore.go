package mongo

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// ErrNoCopy means that a restore could not write or read its copy of the former store. The restore has changed nothing.
var ErrNoCopy = errors.New("there is no copy of the former store")

// Restore describes a restore. No replicore process may lead meanwhile.
type Restore struct {
	Backup io.ReadSeeker
	// CopyTo is the absolute path for a backup of the former store. It is empty to make none.
	CopyTo string
	// Check may refuse the restore. It gets the backup's terms record, and whether the target works as a store.
	Check func(term record.Term, usable bool) error
	// Begin is called just before the first change of the store.
	Begin func(record.Term) error
}

// formerCopy is the note, in the terms record, of the copy that a restore has made.
type formerCopy struct {
	Path string `bson:"path"`
	Term int64  `bson:"term"` // of the restored store; a later term makes the copy outdated
}

// Restore replaces the store with a backup, by the rule of store.Restored.Reconcile. It reads the whole file, and checks the target, before
// it changes anything. After a failure, every version of replicore refuses the store until a repeat succeeds. Until the store has had a
// leader, a repeat uses the first copy of the former store.
func (s *database) Restore(ctx context.Context, r Restore) (result store.Restored, err error) {
	header, backup, err := readCompared(ctx, r.Backup)
	if err != nil {
		return result, err
	}
	if known := s.config.Schema(); header.Terms.Schema > known {
		return result, store.NewerSchema(header.Terms.Schema, known)
	}
	terms := header.Terms
	terms.CopyID, result.TakenTS = rand.Text(), header.TS
	found, usable, err := s.checkRestore(ctx, &terms)
	if err != nil {
		return result, err
	}
	if err := r.Check(terms.Term, usable); err != nil {
		return result, err
	}
	former := new(store.Compared)
	result.Unread = store.ErrNoFormerStore
	if found.Installation == terms.Installation {
		if former, err = s.saveFormer(ctx, &found, usable, r.CopyTo, &result); err != nil {
			return result, err
		}
	}
	if err := r.Begin(terms.Term); err != nil {
		return result, err
	}
	terms.Former = nil
	if result.Copy != "" {
		terms.Former = &formerCopy{result.Copy, terms.Term.Term}
	}
	if err := s.markUnfinished(ctx, &found, terms); err != nil {
		return result, err
	}
	if err := s.fill(ctx, r.Backup, terms, func() error { return result.Reconcile(&tx{s: s, ctx: ctx}, backup, former, record.Now()) }); err != nil {
		return result, fmt.Errorf("%w\n  The store is incomplete, and replicore refuses it. Repeat this command", translate(err))
	}
	return result, nil
}

// readCompared reads and checks a whole backup.
func readCompared(ctx context.Context, file io.Reader) (backupHeader, *store.Compared, error) {
	backup, err := readBackup(file)
	if err != nil {
		return backupHeader{}, nil, err
	}
	compared := new(store.Compared)
	_, err = backup.each(func(collection string, batch []bson.Raw) error {
		for _, raw := range batch {
			if err := compared.Add(store.Table(collection), func(into any) error { return decodeRaw(raw, into) }); err != nil {
				return fmt.Errorf("read %s: %w", collection, err)
			}
		}
		return ctx.Err()
	})
	return backup.backupHeader, compared, err
}

// checkRestore returns the target's terms record, and raises the term in terms so that it does not go back.
func (s *database) checkRestore(ctx context.Context, terms *termDocument) (found termDocument, usable bool, err error) {
	ctx, cancel := withTimeout(ctx)
	defer cancel()
	if err := s.RequireServer(ctx); err != nil {
		return found, false, err
	}
	found, err = s.readTerms(ctx)
	usable = err == nil
	if found.Installation == terms.Installation && (usable || errors.Is(err, ErrUnfinishedCopy)) {
		terms.Term.Term = max(terms.Term.Term, found.Term.Term, found.TermAfterCopy)
		return found, usable, nil
	}
	terms.Term.Term += store.RestoreJump // the store that was backed up may still exist elsewhere
	found, err = s.checkTarget(ctx, "")
	return found, usable, err
}

// saveFormer copies and reads the store that a restore replaces. It sets result.Copy and result.Unread.
func (s *database) saveFormer(ctx context.Context, found *termDocument, usable bool, copyTo string, result *store.Restored) (*store.Compared, error) {
	if first := found.Former; first != nil && (!usable || first.Term == found.Term.Term) {
		switch former, err := readCopy(ctx, first.Path); {
		case err == nil:
			result.Copy, result.Unread = first.Path, nil
			return former, nil
		case !usable && copyTo != "" && errors.Is(err, fs.ErrNotExist):
			return nil, fmt.Errorf("%w: an interrupted restore has written it to %s\n  Repeat this command on that machine", ErrNoCopy, first.Path)
		case !usable:
			result.Unread = err
		}
	}
	if !usable {
		return nil, ctx.Err()
	}
	if copyTo != "" {
		if err := atomicfile.Stream(copyTo, 0o600, func(to io.Writer) error { return s.Backup(ctx, to) }); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNoCopy, err)
		}
		result.Copy = copyTo
	}
	former := new(store.Compared)
	for _, table := range store.ComparedTables {
		result.Unread = s.List(ctx, store.Query{Table: table}, func(decode store.Decode) error { return former.Add(table, decode) })
		if errors.Is(result.Unread, store.ErrUnavailable) { // a repeat may work
			return nil, result.Unread
		} else if result.Unread != nil {
			break
		}
	}
	return former, nil
}

func readCopy(ctx context.Context, path string) (*store.Compared, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	_, former, err := readCompared(ctx, file)
	return former, err
}

// fill replaces all collections, calls reconcile(), and makes the store usable.
func (s *database) fill(ctx context.Context, file io.ReadSeeker, terms termDocument, reconcile func() error) error {
	if _, err := file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	backup, err := readBackup(file)
	if err != nil {
		return err
	}
	if err := s.dropCollections(ctx); err != nil {
		return err
	}
	if _, err := backup.each(func(collection string, batch []bson.Raw) error {
		ctx, cancel := context.WithTimeout(ctx, defaultTimeout)
		defer cancel()
		_, err := s.db.Collection(collection).InsertMany(ctx, batch)
		return translate(err)
	}); err != nil {
		return err
	}
	if err := reconcile(); err != nil {
		return err
	}
	if err := s.IndexCopied(ctx, terms.Term); err != nil {
		return err
	}
	return s.finishCopy(ctx, terms)
}
