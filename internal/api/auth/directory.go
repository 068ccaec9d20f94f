package auth

import (
	"context"
	"io"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/replicante-io/playbooks/access"
	"github.com/replicante-io/playbooks/internal/api/problem"
	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
)

const (
	// accessEvery is the interval for polling tokens and bindings, so that every replica notices a revocation within seconds.
	// accessTimeout is the timeout of one poll.
	accessEvery   = 2 * time.Second
	accessTimeout = 5 * time.Second
	// accessAgain is the minimum delay after a failed poll.
	accessAgain = time.Second
	// touchEvery is the interval for storing the last-used times of tokens.
	touchEvery = time.Minute
	// maxWaitingAudit is the size of the queue of audit entries for refused requests. If the queue is full, entries are dropped and
	// their number is logged.
	maxWaitingAudit = 1000
)

// Directory caches the tokens, the bindings, and the disabled and replaced nodes, so that authentication keeps working while the
// store is unavailable. It also stores the last-used times of tokens, and writes refused requests to the audit log.
type Directory struct {
	store    store.Store
	log      hclog.Logger
	own      record.Access // tokens and bindings that are valid without being in the store
	current  atomic.Pointer[accessList]
	tried    atomic.Bool   // true once the first read of the store has finished, successfully or not
	changed  chan struct{} // signals that this replica has stored a change
	refusals chan record.AuditEntry
	lost     atomic.Int64 // the number of refusals that were not stored

	reading          sync.Mutex // held while the store is read; taken before mu
	readAt, failedAt time.Time  // when the last successful read began, and when the last read failed

	mu        sync.Mutex
	used      map[string]time.Time     // the last-used times that have not been stored yet, by token ID
	connected map[io.Closer]nodeCaller // the long-lived connections of agents
}

type accessList struct {
	revision int64
	tokens   map[string]*record.Token // by hash
	byID     map[string]*record.Token
	bindings []record.Binding
	disabled map[record.NodeKey]*record.DisabledNode
	replaced map[record.NodeKey]time.Time
	// others is closed when the set of disabled nodes changes.
	others chan struct{}
}

// NewDirectory creates a directory. The argument own provides its initial tokens and bindings. The Run method later adds the stored
// ones.
func NewDirectory(s store.Store, own record.Access, log hclog.Logger) *Directory {
	d := &Directory{store: s, log: log, own: own, changed: make(chan struct{}, 1), refusals: make(chan record.AuditEntry, maxWaitingAudit), used: map[string]time.Time{},
		connected: map[io.Closer]nodeCaller{}}
	d.current.Store(d.list(record.Access{Revision: -1}, nil))
	return d
}

// Run keeps the directory up to date until ctx ends.
func (d *Directory) Run(ctx context.Context) {
	poll, touch := time.NewTicker(accessEvery), time.NewTicker(touchEvery)
	defer poll.Stop()
	defer touch.Stop()
	d.Read(ctx)
	for {
		select {
		case <-poll.C:
			d.Read(ctx)
		case <-d.changed:
			d.Read(ctx)
		case <-touch.C:
			d.touch(ctx)
		case first := <-d.refusals:
			d.storeRefusals(ctx, first)
		case <-ctx.Done():
			return
		}
	}
}

// refresh reloads the tokens and bindings if they have changed. If the store is unavailable, the cached data stays in effect.
func (d *Directory) refresh(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()
	revision, err := d.store.AccessRevision(ctx)
	if err != nil || revision == d.current.Load().revision {
		return err
	}
	read, err := store.Access(ctx, d.store)
	var replacements []record.Enrolment
	if err == nil {
		replacements, err = store.Replacements(ctx, d.store)
	}
	if err != nil {
		d.log.Warn("tokens and bindings cannot be read; those that were read before count", "error", err)
		return err
	}
	before, list := d.current.Load(), d.list(read, replacements)
	sameDisabled := reflect.DeepEqual(list.disabled, before.disabled)
	if sameDisabled {
		list.others = before.others
	}
	d.current.Store(list)
	if !sameDisabled {
		close(before.others)
	}
	d.disconnect(list)
	return nil
}

// list builds an accessList from the stored data and d.own.
func (d *Directory) list(read record.Access, replacements []record.Enrolment) *accessList {
	tokens := slices.Concat(read.Tokens, d.own.Tokens)
	list := &accessList{revision: read.Revision, tokens: make(map[string]*record.Token, len(tokens)),
		byID: make(map[string]*record.Token, len(tokens)), bindings: slices.Concat(read.Bindings, d.own.Bindings),
		disabled: make(map[record.NodeKey]*record.DisabledNode, len(read.Disabled)), others: make(chan struct{}),
		replaced: make(map[record.NodeKey]time.Time, len(replacements))}
	for i := range tokens {
		list.tokens[tokens[i].Hash], list.byID[tokens[i].ID] = &tokens[i], &tokens[i]
	}
	for i := range read.Disabled {
		list.disabled[read.Disabled[i].Key()] = &read.Disabled[i]
	}
	for i := range replacements {
		list.replaced[replacements[i].Key()] = replacements[i].EnrolledTS
	}
	return list
}

// Disabled returns the disabled nodes as of the last read. The channel is closed when they change.
func (d *Directory) Disabled() (nodes map[record.NodeKey]*record.DisabledNode, others <-chan struct{}) {
	list := d.current.Load()
	return list.disabled, list.others
}

// Replaced returns the time at which a node was last replaced, or the zero time if it never was. It uses cached data.
func (d *Directory) Replaced(cluster, node string) time.Time {
	return d.current.Load().replaced[record.NodeKey{Cluster: cluster, Node: node}]
}

// reread makes Run read the store again soon.
func (d *Directory) reread() {
	if d == nil {
		return
	}
	select {
	case d.changed <- struct{}{}:
	default:
	}
}

// find returns the valid token that has this text and one of these kinds, or nil. On a cache miss it reads the store, because
// another replica may have just created the token. It returns a failure if that read fails.
func (d *Directory) find(ctx context.Context, text string, kinds ...record.TokenKind) (*record.Token, *problem.Failure) {
	if d == nil || !strings.HasPrefix(text, access.TokenPrefix) {
		return nil, nil
	}
	hash := access.HashToken(text)
	if d.known(hash, kinds...) == nil {
		if read := d.Read(ctx); !read {
			return nil, errTokensUnavailable
		}
	}
	known := d.known(hash, kinds...)
	if known == nil {
		return nil, nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.used[known.ID] = time.Now()
	return known, nil
}

// known returns the cached token with this hash, or nil if the token is unknown, of another kind, or no longer valid.
func (d *Directory) known(hash string, kinds ...record.TokenKind) *record.Token {
	if token := d.current.Load().tokens[hash]; token != nil && slices.Contains(kinds, token.Kind) && token.Usable(time.Now()) {
		return token
	}
	return nil
}

// mayEnrol reports whether a token can enrol a node now. It returns true if the store is unavailable. Unlike find(), it does not
// record a use, because that would consume a single-use token.
func (d *Directory) mayEnrol(ctx context.Context, text string) bool {
	hash := access.HashToken(text)
	usable := func() bool { return d.known(hash, record.TokenEnroll, record.TokenInvite) != nil }
	return usable() || !d.Read(ctx) || usable()
}

// Read brings the directory up to date. It returns false if the store is unavailable. Concurrent callers share one read, so a flood
// of unknown tokens cannot overload the store.
func (d *Directory) Read(ctx context.Context) bool {
	asked := time.Now()
	d.reading.Lock()
	defer d.reading.Unlock()
	if d.readAt.After(asked) {
		return true
	}
	if time.Since(d.failedAt) < accessAgain || ctx.Err() != nil {
		return false
	}
	begun := time.Now()
	defer d.tried.Store(true)
	if err := d.refresh(ctx); err != nil {
		// A cancelled request does not count as a failure. Otherwise callers could block all reads by disconnecting, and so keep
		// revoked tokens valid.
		if ctx.Err() == nil {
			d.failedAt = time.Now()
		}
		return false
	}
	d.readAt = begun
	return true
}

// usable reports whether the token with this ID is still valid.
func (d *Directory) usable(id string) bool {
	known := d.current.Load().byID[id]
	return known != nil && known.Usable(time.Now())
}

// bindings returns the bindings as of the last read. d may be nil.
func (d *Directory) bindings() []record.Binding {
	if d == nil {
		return nil
	}
	return d.current.Load().bindings
}

// readBindings refreshes the cache and returns the bindings. If the store is unavailable, it returns the cached bindings.
func (d *Directory) readBindings(ctx context.Context) []record.Binding {
	if d != nil {
		d.Read(ctx)
	}
	return d.bindings()
}

func (d *Directory) touch(ctx context.Context) {
	d.mu.Lock()
	used := d.used
	d.used = map[string]time.Time{}
	d.mu.Unlock()
	if len(used) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()
	if err := d.store.TouchTokens(ctx, used); err != nil {
		d.log.Debug("the last use of tokens was not stored", "error", err)
	}
}

// refused queues the audit entry of a refused request.
func (d *Directory) refused(entry record.AuditEntry) {
	select {
	case d.refusals <- entry:
	default:
		d.lost.Add(1)
	}
}

// storeRefusals stores the given audit entry together with all queued entries.
func (d *Directory) storeRefusals(ctx context.Context, first record.AuditEntry) {
	entries := []record.AuditEntry{first}
	for range len(d.refusals) { // never blocks, because this is the only receiver
		entries = append(entries, <-d.refusals)
	}
	ctx, cancel := context.WithTimeout(ctx, accessTimeout)
	defer cancel()
	err := d.store.SaveAudit(ctx, entries)
	if err != nil {
		d.lost.Add(int64(len(entries)))
	}
	if lost := d.lost.Swap(0); lost > 0 {
		d.log.Warn("refused requests are missing in the audit of the store; each is in the log", "missing", lost, "error", err)
	}
}
