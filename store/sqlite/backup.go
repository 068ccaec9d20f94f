package sqlite

import (
	"context"
	"database/sql"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path/filepath"
	"strings"

	"github.com/replicante-io/playbooks/internal/atomicfile"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

// withConnection calls do() with a connection to an existing file.
func withConnection(path string, do func(*sql.DB) error) error {
	db, err := sql.Open("sqlite", (&url.URL{Scheme: "file", Path: path}).String()+"?mode=rw&_busy_timeout=5000")
	if err != nil {
		return err
	}
	db.SetMaxOpenConns(1)
	return errors.Join(do(db), db.Close())
}

// Backup writes the store at path as it is at one moment, while it stays in use. The backup is a SQLite file.
func Backup(ctx context.Context, path, to string) error {
	return atomicfile.Copy(to, strings.NewReader(""), 0o600, func(draft string) error {
		return withConnection(path, func(db *sql.DB) error {
			if _, err := termOfFile(ctx, db); err != nil {
				return fmt.Errorf("%s: %w", path, err)
			}
			draft, err := filepath.Abs(draft)
			if err == nil {
				_, err = db.ExecContext(ctx, "VACUUM INTO ?", draft)
			}
			return err
		})
	})
}

// IsBackup reports whether a file begins like one that Backup has written. Unlike a store, such a file has no write-ahead log.
func IsBackup(file io.ReaderAt) bool {
	var header [72]byte // see https://www.sqlite.org/fileformat.html
	_, err := file.ReadAt(header[:], 0)
	return err == nil && header[18] == 1 && binary.BigEndian.Uint32(header[68:]) == applicationID
}

// termOfFile returns the terms record. It fails unless the file is a store that this version can use.
func termOfFile(ctx context.Context, db *sql.DB) (term record.Term, err error) {
	var application int
	var doc []byte
	switch err := db.QueryRowContext(ctx, "PRAGMA application_id").Scan(&application); {
	case err != nil:
		return term, fmt.Errorf("cannot read it as a store in SQLite: %w", err)
	case application == movedID:
		return term, errors.New("its store has moved to MongoDB")
	case application != applicationID:
		return term, errors.New("it contains no store")
	}
	if err := db.QueryRowContext(ctx, "SELECT doc FROM terms_data").Scan(&doc); err != nil {
		return term, err
	}
	if err := json.Unmarshal(doc, &term); err != nil {
		return term, err
	}
	if known := new(store.Config).Schema(); term.Schema > known {
		return term, store.NewerSchema(term.Schema, known)
	}
	return term, nil
}
