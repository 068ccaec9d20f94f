// Package sqlite keeps the primary store in one SQLite file, for one replica.
//
// A commit is one transaction. It is acknowledged once it is on disk (WAL with synchronous=FULL), so it survives a kill or a power cut.
// Writes are serialized on one connection, so nothing can change between a write's checks and its updates. Reads use separate connections,
// and see every acknowledged write. A lock on <file>.lock keeps other processes out, and that file names the process that holds the lock.
//
// For manual queries, each collection has a view with the record's JSON in doc and a column for each field. The views are playbooks,
// playbook_runs, playbook_run_agents, playbook_run_events, nodes, schedules, freezes, clusters, audit, tokens, bindings,
// disabled_nodes, enrolments, terms and idempotency_keys.
package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
	driver "modernc.org/sqlite"

	"github.com/replicante-io/playbooks/store"
)

// Config configures a SQLite store. URL names the file: sqlite:///var/lib/replicante/core.db for an absolute path, or sqlite:core.db
// for a relative path. The Database field is ignored.
type Config struct {
	store.Config
	ExpireInterval time.Duration // how often expired records are deleted; one minute by default
	Log            hclog.Logger
}

// Store is a store.Store in a SQLite file. The file is opened when it is first needed.
type Store struct {
	path           string
	settings       store.Config
	expireInterval time.Duration
	log            hclog.Logger

	// Locks are taken in this order: mu, file.writeLock, notifier.mu. A write does not hold mu.
	mu     sync.Mutex // guards s.file and s.closed
	file   *file      // nil until the file is opened
	closed bool

	notifier notifier
}

var _ store.Store = (*Store)(nil)

// fdatasync makes SQLite use fdatasync, which is as durable as fsync and halves the commit time. It affects the whole process.
var fdatasync = sync.OnceFunc(func() { _, _ = driver.Fdatasync(true) })

// Open returns a store without opening its file. The first method call, usually Check or Init, opens the file and reports any
// problem.
func Open(_ context.Context, config Config) (*Store, error) {
	path, err := pathOf(config.URL)
	if err != nil {
		return nil, fmt.Errorf("store URL %q: %w: %w", config.URL, err, store.ErrUnusable)
	}
	fdatasync()
	s := &Store{path: path, settings: config.Config, expireInterval: config.ExpireInterval, log: config.Log}
	if s.expireInterval <= 0 {
		s.expireInterval = time.Minute
	}
	if s.log == nil {
		s.log = hclog.NewNullLogger()
	}
	return s, nil
}

func pathOf(text string) (string, error) {
	u, err := url.Parse(text)
	switch {
	case err != nil:
		return "", err
	case u.Scheme != "sqlite":
		return "", errors.New("its scheme is not sqlite")
	case u.RawQuery != "" || u.Fragment != "":
		return "", errors.New("it must not have options")
	case u.Host != "":
		return "", fmt.Errorf("write sqlite:///%s%s for an absolute path, sqlite:%s%s for a relative one", u.Host, u.Path, u.Host, u.Path)
	}
	path := u.Path
	if u.Opaque != "" {
		if path, err = url.PathUnescape(u.Opaque); err != nil {
			return "", err
		}
	}
	if path == "" || strings.HasSuffix(path, "/") || strings.HasPrefix(path, ":") {
		return "", errors.New("it does not name a file; write for example sqlite:///var/lib/replicante/core.db")
	}
	return filepath.Abs(path)
}

// Close waits for a write in progress and closes the file.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.file == nil {
		return nil
	}
	f := s.file
	s.file = nil
	return f.close()
}

// connect returns the file, and opens it first if necessary.
func (s *Store) connect(ctx context.Context) (*file, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return nil, fmt.Errorf("%s is closed: %w", s.path, store.ErrUnavailable)
	case s.file != nil:
		return s.file, s.file.checkInPlace()
	}
	f, err := openFile(ctx, s.path, s.settings)
	if err != nil {
		return nil, err
	}
	if f.moved.copyID != "" {
		return nil, errors.Join(f.moved.refusal(s.path), f.close())
	}
	s.file = f
	return f, nil
}

// write runs do() in one transaction, and rolls back if do() returns an error. It stops waiting for other writes when ctx ends, but
// it never interrupts a running statement.
func (s *Store) write(ctx context.Context, what string, do func(w *writer) error) error {
	f, err := s.ready(ctx)
	if err == nil {
		err = f.transaction(ctx, do)
	}
	return s.wrap(what, err)
}

// ready returns the database file, or an error if the file is not initialized.
func (s *Store) ready(ctx context.Context) (*file, error) {
	f, err := s.connect(ctx)
	switch {
	case err != nil:
		return nil, err
	case !f.ready.Load():
		return nil, fmt.Errorf("%s is not set up, run `replicore store init`: %w", s.path, store.ErrUnusable)
	}
	return f, nil
}

// read runs a query, and passes every row to the callback.
func (s *Store) read(ctx context.Context, what, query string, args []any, each func(row *sql.Rows) error) error {
	f, err := s.ready(ctx)
	if err == nil {
		err = f.query(ctx, query, args, each)
	}
	return s.wrap(what, err)
}
