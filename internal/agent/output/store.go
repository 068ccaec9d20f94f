// Package output captures what commands print, with secrets masked, and keeps it on disk within a size and a time limit.
package output

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// Config says how much action output an agent keeps. A simulated node (no DataDir) keeps none.
type Config struct {
	Disabled bool
	// MaxSize limits the disk space for the output of all actions, in bytes. The default is 256 MiB, and the minimum is 1 MiB.
	MaxSize int64
	// TTL is how long output is kept after its action has ended; a day by default.
	TTL time.Duration
}

const (
	defaultOutputSize = 256 << 20
	minOutputSize     = 1 << 20
	defaultOutputTTL  = 24 * time.Hour
	// outputDir is the subdirectory of the data directory that holds action output.
	outputDir = "output"
	// diskBlock is the block size to which file sizes are rounded up when they count towards the limit.
	diskBlock = 4096
)

// Store keeps the output of actions in files. The output of an action consists of segments, so that its beginning can be removed. A
// segment is a file named ACTION+OFFSET. The files are not synced: a machine that loses its power may lose output.
type Store struct {
	dir     string
	maxSize int64
	ttl     time.Duration
	log     hclog.Logger

	mu      sync.Mutex // guards the fields below and every Output
	byID    map[string]*Output
	byAge   []*Output // the oldest first
	size    int64
	changed chan struct{} // closed, and replaced, when an output begins or grows
	expiry  *time.Timer   // nil while nothing can expire
	closed  bool
}

// Output is the output of one action.
type Output struct {
	id       string
	segments []segment // in order
	end      int64     // the offset after the last byte; after a restart it is unknownEnd until the output is read
	endTS    time.Time // zero while the output is still being written
}

const unknownEnd = -1

type segment struct {
	offset int64 // the offset of the segment's first byte in the output
	size   int64 // the size of the segment's file
}

func (s segment) diskSpace() int64 { return (s.size/diskBlock + 1) * diskBlock }

// OpenStore opens the store and indexes the existing segments. It returns nil if the agent keeps no output. The store never touches a
// file unless isID accepts the action ID in its name.
func OpenStore(dataDir string, cfg Config, isID func(string) bool, log hclog.Logger) *Store {
	if dataDir == "" {
		return nil
	}
	s := &Store{dir: filepath.Join(dataDir, outputDir), maxSize: max(cmp.Or(cfg.MaxSize, defaultOutputSize), minOutputSize),
		ttl: cmp.Or(cfg.TTL, defaultOutputTTL), log: log, byID: map[string]*Output{}, changed: make(chan struct{})}
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		log.Warn("the output of earlier actions cannot be read", "error", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, entry := range entries {
		s.adopt(entry, isID)
	}
	for _, o := range s.byAge {
		slices.SortFunc(o.segments, func(a, b segment) int { return cmp.Compare(a.offset, b.offset) })
	}
	slices.SortFunc(s.byAge, func(a, b *Output) int { return a.endTS.Compare(b.endTS) })
	if cfg.Disabled {
		for len(s.byAge) > 0 {
			s.removeOldest()
		}
		return nil
	}
	s.makeRoom()
	s.expire()
	return s
}

// adopt adds an existing segment file to the index. It ignores other files.
func (s *Store) adopt(entry os.DirEntry, isID func(string) bool) {
	id, number, _ := strings.Cut(entry.Name(), "+")
	offset, err := strconv.ParseInt(number, 10, 64)
	if err != nil || offset < 0 || !isID(id) {
		return
	}
	info, err := entry.Info()
	if err != nil || !info.Mode().IsRegular() {
		return
	}
	o := s.byID[id]
	if o == nil {
		o = &Output{id: id, end: unknownEnd}
		s.byID[id], s.byAge = o, append(s.byAge, o)
	}
	found := segment{offset: offset, size: info.Size()}
	o.segments = append(o.segments, found)
	s.size += found.diskSpace()
	if info.ModTime().After(o.endTS) {
		o.endTS = info.ModTime()
	}
}

func (s *Store) path(id string, offset int64) string {
	return filepath.Join(s.dir, fmt.Sprintf("%s+%d", id, offset))
}

// Create starts a new output for an action. Only one output is written at a time.
func (s *Store) Create(id string) *Writer {
	s.mu.Lock()
	defer s.mu.Unlock()
	o := &Output{id: id}
	s.byID[id], s.byAge = o, append(s.byAge, o)
	s.signal()
	return &Writer{store: s, output: o}
}

// Find returns the stored output of an action, or nil. The returned channel is closed when any output starts or grows.
func (s *Store) Find(id string) (*Output, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.byID[id], s.changed
}

// Close stops the timer that removes expired output.
func (s *Store) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.expiry != nil {
		s.expiry.Stop()
	}
}

// The callers of the following methods hold mu.

func (s *Store) signal() {
	close(s.changed)
	s.changed = make(chan struct{})
}

// makeRoom removes the oldest outputs until the store fits in maxSize. It never removes the last segment of the newest output.
func (s *Store) makeRoom() {
	for s.size > s.maxSize && len(s.byAge) > 1 {
		s.removeOldest()
	}
	for s.size > s.maxSize && len(s.byAge[0].segments) > 1 {
		s.removeFirstSegment(s.byAge[0])
	}
}

// expire removes expired outputs, and sets a timer for the next expiry.
func (s *Store) expire() {
	for len(s.byAge) > 0 && !s.byAge[0].endTS.IsZero() && !s.closed {
		left := time.Until(s.byAge[0].endTS.Add(s.ttl))
		if left <= 0 {
			s.removeOldest()
			continue
		}
		if s.expiry == nil {
			s.expiry = time.AfterFunc(left, func() {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.expiry = nil
				s.expire()
			})
		}
		return
	}
}

func (s *Store) removeOldest() {
	o := s.byAge[0]
	for len(o.segments) > 0 {
		s.removeFirstSegment(o)
	}
	delete(s.byID, o.id)
	s.byAge[0], s.byAge = nil, s.byAge[1:]
}

func (s *Store) removeFirstSegment(o *Output) {
	if err := os.Remove(s.path(o.id, o.segments[0].offset)); err != nil && !errors.Is(err, os.ErrNotExist) {
		s.log.Warn("old output cannot be removed", "action", o.id, "error", err)
	}
	s.size -= o.segments[0].diskSpace()
	o.segments = o.segments[1:]
}
