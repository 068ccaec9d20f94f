// Package watched tells whether files have other content than when a server started.
//
// The agent cannot read the files at the very moment of a start. So at the first status check after a start, it records a file's
// content only if the file is provably unchanged since before that start.
package watched

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/replicante-io/playbooks/internal/atomicfile"
)

// Files watches the files of one server. It is safe for concurrent use.
type Files struct {
	patterns []string
	path     string // where Save stores the history

	mu      sync.Mutex // no other lock is taken while mu is held
	history *history   // nil if the server has never been observed
	unsaved bool
	cache   map[string]content
}

// history is the state that survives a restart of the agent. Its maps are keyed by pattern.
type history struct {
	StartID string `json:"start_id"`
	// AtStart has the hashes of the content with which the server started, as far as they are known.
	AtStart map[string]string `json:"at_start"`
	// Stamps are from the last status check that saw StartID. They therefore predate the next start.
	Stamps map[string]string `json:"stamps"`
}

// New returns a watcher for paths and glob patterns. If the saved history is missing or damaged, nothing is known until the server
// next starts.
func New(patterns []string, dataDir string) *Files {
	f := &Files{patterns: patterns, path: filepath.Join(dataDir, "watched.json"), cache: map[string]content{}}
	if dataDir == "" {
		return f
	}
	if text, err := os.ReadFile(f.path); err != nil || json.Unmarshal(text, &f.history) != nil {
		f.history = nil
	}
	return f
}

// Server is the state of the server at a status check.
type Server struct {
	// StartID identifies the running process. It is empty if the server does not answer or reports no ID.
	StartID string
	// Down is true if the server is known not to run.
	Down bool
	// Started returns when the process started, or nil if that is unknown.
	Started func() *time.Time
	// Rewrites lists the files that the server writes itself, as paths or as patterns for base names.
	Rewrites []string
}

// Result compares the files with their content at the server's start.
type Result struct {
	Changed []string // the patterns whose content differs
	Empty   []string // the patterns that match no file, which is usual for a folder such as conf.d
	Unknown string   // why some pattern cannot be compared, or ""
	// Invalid is set if a pattern can never be compared, until somebody corrects the configuration or the file.
	Invalid error
}

// Observe compares the files, and notices a new start of the server. Call it after each status check, in the order of the checks.
func (f *Files) Observe(server Server) (r Result) {
	if len(f.patterns) == 0 {
		return r
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if server.StartID == "" {
		if server.Down && f.history == nil {
			f.history, f.unsaved = &history{}, true
		}
		return Result{Unknown: "the watched files cannot be compared, because the server does not report when it started"}
	}
	for _, pattern := range f.patterns {
		f.cache[pattern] = read(pattern, f.cache[pattern])
	}
	f.record(server)
	for _, pattern := range f.patterns {
		now := f.cache[pattern]
		atStart, known := f.history.AtStart[pattern]
		if now.err == nil && len(now.files) == 0 && isGlob(pattern) {
			r.Empty = append(r.Empty, pattern)
		}
		switch rewritten := slices.IndexFunc(now.files, server.rewrites); {
		case rewritten >= 0:
			r.Invalid = fmt.Errorf("the server rewrites %s, so the file cannot be watched; remove it from datastore.watch_files", now.files[rewritten])
		case shellOnly.MatchString(pattern) && !slices.Contains(now.files, pattern):
			r.Invalid = fmt.Errorf("the agent does not expand %s in %s; in datastore.watch_files, use only *, ? and sets such as [0-9]",
				shellOnly.FindString(pattern), pattern)
		case now.err != nil:
			r.Invalid = fmt.Errorf("a watched file cannot be read: %w", now.err)
		case known && atStart != now.hash:
			r.Changed = append(r.Changed, pattern)
		case len(now.files) == 0 && !isGlob(pattern):
			r.Invalid = fmt.Errorf("the watched file %s does not exist; correct datastore.watch_files", pattern)
		case !known:
			r.Unknown = "the agent has no record of the watched files from the server's start"
		}
	}
	if r.Invalid != nil {
		r.Unknown = r.Invalid.Error()
	}
	return r
}

func (s Server) rewrites(file string) bool {
	return slices.ContainsFunc(s.Rewrites, func(rewritten string) bool {
		if !filepath.IsAbs(rewritten) {
			matches, _ := filepath.Match(rewritten, filepath.Base(file))
			return matches
		}
		a, _ := os.Stat(file) // after an error the result is nil, which is not the same as any file
		b, _ := os.Stat(rewritten)
		return os.SameFile(a, b)
	})
}

// record updates the history from the cache. The caller holds mu.
func (f *Files) record(server Server) {
	last := f.history
	next := &history{StartID: server.StartID, AtStart: map[string]string{}, Stamps: map[string]string{}}
	for pattern, now := range f.cache {
		next.Stamps[pattern] = now.stamp
	}
	switch {
	case last == nil: // the server started before the agent began to watch
	case last.StartID == server.StartID:
		next.AtStart = last.AtStart
	default:
		started := server.Started()
		for pattern, now := range f.cache {
			if now.err == nil && (last.Stamps[pattern] == now.stamp || started != nil && now.changed.Before(*started)) {
				next.AtStart[pattern] = now.hash
			}
		}
	}
	f.unsaved = f.unsaved || last == nil || last.StartID != next.StartID || !maps.Equal(last.Stamps, next.Stamps)
	f.history = next
}

// Save stores the history if it has changed. If the history is never stored, a later agent knows less, but is not wrong.
func (f *Files) Save() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.unsaved {
		return nil
	}
	text, _ := json.Marshal(f.history) // these field types always encode
	if err := atomicfile.Write(f.path, text, 0o600); err != nil {
		return fmt.Errorf("save the record of the watched files: %w", err)
	}
	f.unsaved = false
	return nil
}
