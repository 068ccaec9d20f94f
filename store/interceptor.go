package store

import (
	"cmp"
	"context"
	"time"

	"github.com/replicante-io/playbooks/record"
)

// Interceptor wraps a Store, and routes every method except Maintain and Close through the Call function.
//
// Call intercepts one method call. It receives the method's name, and a function do() that calls the wrapped store. For List and
// Write, the name comes from Query.Call or Write.Call. Call must run do() at most once, and its error becomes the method's error.
type Interceptor struct {
	Store
	Call func(ctx context.Context, method string, do func() error) error
}

var _ Store = (*Interceptor)(nil)

// result intercepts a store method that returns one value.
func result[T any](ctx context.Context, i *Interceptor, method string, do func() (T, error)) (value T, err error) {
	err = i.Call(ctx, method, func() (err error) {
		value, err = do()
		return err
	})
	return value, err
}

// page intercepts a store method that returns a page and a cursor.
func page[T any](ctx context.Context, i *Interceptor, method string, do func() ([]T, string, error)) (items []T, cursor string, err error) {
	err = i.Call(ctx, method, func() (err error) {
		items, cursor, err = do()
		return err
	})
	return items, cursor, err
}

func (i *Interceptor) Check(ctx context.Context) ([]string, error) {
	return result(ctx, i, "Check", func() ([]string, error) { return i.Store.Check(ctx) })
}

func (i *Interceptor) Init(ctx context.Context) error {
	return i.Call(ctx, "Init", func() error { return i.Store.Init(ctx) })
}

func (i *Interceptor) Ping(ctx context.Context) error {
	return i.Call(ctx, "Ping", func() error { return i.Store.Ping(ctx) })
}

func (i *Interceptor) Term(ctx context.Context) (record.Term, error) {
	return result(ctx, i, "Term", func() (record.Term, error) { return i.Store.Term(ctx) })
}

func (i *Interceptor) BeginTerm(ctx context.Context, floor int64) (record.Term, error) {
	return result(ctx, i, "BeginTerm", func() (record.Term, error) { return i.Store.BeginTerm(ctx, floor) })
}

func (i *Interceptor) Upgrade(ctx context.Context, term int64, schema int) (record.Term, error) {
	return result(ctx, i, "Upgrade", func() (record.Term, error) { return i.Store.Upgrade(ctx, term, schema) })
}

func (i *Interceptor) IdempotencyRecord(ctx context.Context, key, digest string) (record.IdempotencyRecord, error) {
	return result(ctx, i, "IdempotencyRecord", func() (record.IdempotencyRecord, error) { return i.Store.IdempotencyRecord(ctx, key, digest) })
}

func (i *Interceptor) Playbook(ctx context.Context, name string, revision int64) (record.Playbook, error) {
	return result(ctx, i, "Playbook", func() (record.Playbook, error) { return i.Store.Playbook(ctx, name, revision) })
}

func (i *Interceptor) Playbooks(ctx context.Context, p Page) ([]record.Playbook, string, error) {
	return page(ctx, i, "Playbooks", func() ([]record.Playbook, string, error) { return i.Store.Playbooks(ctx, p) })
}

func (i *Interceptor) Revisions(ctx context.Context, name string, p Page) ([]record.Playbook, string, error) {
	return page(ctx, i, "Revisions", func() ([]record.Playbook, string, error) { return i.Store.Revisions(ctx, name, p) })
}

func (i *Interceptor) Create(ctx context.Context, term int64, create record.Commit) error {
	return i.Call(ctx, "Create", func() error { return i.Store.Create(ctx, term, create) })
}

func (i *Interceptor) Claim(ctx context.Context, term int64, runID string) (run record.Run, nodes []record.RunNode, err error) {
	err = i.Call(ctx, "Claim", func() (err error) {
		run, nodes, err = i.Store.Claim(ctx, term, runID)
		return err
	})
	return run, nodes, err
}

func (i *Interceptor) Commit(ctx context.Context, term int64, commit record.Commit) error {
	return i.Call(ctx, "Commit", func() error { return i.Store.Commit(ctx, term, commit) })
}

func (i *Interceptor) SetWaiting(ctx context.Context, term int64, runID string, wait record.Wait) error {
	return i.Call(ctx, "SetWaiting", func() error { return i.Store.SetWaiting(ctx, term, runID, wait) })
}

func (i *Interceptor) StampFinished(ctx context.Context, term int64, runID string) error {
	return i.Call(ctx, "StampFinished", func() error { return i.Store.StampFinished(ctx, term, runID) })
}

func (i *Interceptor) OpenRuns(ctx context.Context) ([]record.Run, error) {
	return result(ctx, i, "OpenRuns", func() ([]record.Run, error) { return i.Store.OpenRuns(ctx) })
}

func (i *Interceptor) Run(ctx context.Context, runID string) (record.Run, error) {
	return result(ctx, i, "Run", func() (record.Run, error) { return i.Store.Run(ctx, runID) })
}

func (i *Interceptor) Runs(ctx context.Context, filter RunFilter, p Page) ([]record.Run, string, error) {
	return page(ctx, i, "Runs", func() ([]record.Run, string, error) { return i.Store.Runs(ctx, filter, p) })
}

func (i *Interceptor) RunSummaries(ctx context.Context, filter RunFilter, p Page) ([]record.RunSummary, string, error) {
	return page(ctx, i, "RunSummaries", func() ([]record.RunSummary, string, error) { return i.Store.RunSummaries(ctx, filter, p) })
}

func (i *Interceptor) NodeFailures(ctx context.Context, runID string, limit int) ([]record.NodeFailure, error) {
	return result(ctx, i, "NodeFailures", func() ([]record.NodeFailure, error) { return i.Store.NodeFailures(ctx, runID, limit) })
}

func (i *Interceptor) NodeInRuns(ctx context.Context, node string, runIDs []string) ([]record.RunNode, error) {
	return result(ctx, i, "NodeInRuns", func() ([]record.RunNode, error) { return i.Store.NodeInRuns(ctx, node, runIDs) })
}

func (i *Interceptor) RunNode(ctx context.Context, runID, node string) (record.RunNode, error) {
	return result(ctx, i, "RunNode", func() (record.RunNode, error) { return i.Store.RunNode(ctx, runID, node) })
}

func (i *Interceptor) RunNodes(ctx context.Context, runID string, states []record.NodeState, p Page) ([]record.RunNode, string, error) {
	return page(ctx, i, "RunNodes", func() ([]record.RunNode, string, error) { return i.Store.RunNodes(ctx, runID, states, p) })
}

func (i *Interceptor) RunNodeHeads(ctx context.Context, runID string) ([]record.RunNode, error) {
	return result(ctx, i, "RunNodeHeads", func() ([]record.RunNode, error) { return i.Store.RunNodeHeads(ctx, runID) })
}

func (i *Interceptor) Events(ctx context.Context, runID string, after int64, limit int) ([]record.Event, error) {
	return result(ctx, i, "Events", func() ([]record.Event, error) { return i.Store.Events(ctx, runID, after, limit) })
}

func (i *Interceptor) Follow(ctx context.Context, runID string, after int64, deliver func([]record.Event) error) error {
	return i.Call(ctx, "Follow", func() error { return i.Store.Follow(ctx, runID, after, deliver) })
}

func (i *Interceptor) Delivery(ctx context.Context, runID, hook string) (record.Delivery, error) {
	return result(ctx, i, "Delivery", func() (record.Delivery, error) { return i.Store.Delivery(ctx, runID, hook) })
}

func (i *Interceptor) Deliveries(ctx context.Context, hook string, p Page) ([]record.Delivery, string, error) {
	return page(ctx, i, "Deliveries", func() ([]record.Delivery, string, error) { return i.Store.Deliveries(ctx, hook, p) })
}

func (i *Interceptor) SaveDelivery(ctx context.Context, term int64, delivery record.Delivery, request *record.RequestRecord) (record.Delivery, error) {
	return result(ctx, i, "SaveDelivery", func() (record.Delivery, error) { return i.Store.SaveDelivery(ctx, term, delivery, request) })
}

func (i *Interceptor) SaveNodes(ctx context.Context, term int64, nodes []record.Node) error {
	return i.Call(ctx, "SaveNodes", func() error { return i.Store.SaveNodes(ctx, term, nodes) })
}

func (i *Interceptor) Node(ctx context.Context, key record.NodeKey) (record.Node, error) {
	return result(ctx, i, "Node", func() (record.Node, error) { return i.Store.Node(ctx, key) })
}

func (i *Interceptor) Nodes(ctx context.Context, cluster string, p Page) ([]record.Node, string, error) {
	return page(ctx, i, "Nodes", func() ([]record.Node, string, error) { return i.Store.Nodes(ctx, cluster, p) })
}

func (i *Interceptor) Clusters(ctx context.Context) ([]Cluster, error) {
	return result(ctx, i, "Clusters", func() ([]Cluster, error) { return i.Store.Clusters(ctx) })
}

func (i *Interceptor) FindNodes(ctx context.Context, search NodeSearch, limit int) ([]NodeHead, error) {
	return result(ctx, i, "FindNodes", func() ([]NodeHead, error) { return i.Store.FindNodes(ctx, search, limit) })
}

func (i *Interceptor) SaveHistory(ctx context.Context, term int64, entries []record.HistoryEntry) error {
	return i.Call(ctx, "SaveHistory", func() error { return i.Store.SaveHistory(ctx, term, entries) })
}

func (i *Interceptor) History(ctx context.Context, query HistoryQuery) ([]record.HistoryEntry, error) {
	return result(ctx, i, "History", func() ([]record.HistoryEntry, error) { return i.Store.History(ctx, query) })
}

func (i *Interceptor) SaveAudit(ctx context.Context, entries []record.AuditEntry) error {
	return i.Call(ctx, "SaveAudit", func() error { return i.Store.SaveAudit(ctx, entries) })
}

func (i *Interceptor) AuditEntries(ctx context.Context, filter AuditFilter, p Page) ([]record.AuditEntry, string, error) {
	return page(ctx, i, "AuditEntries", func() ([]record.AuditEntry, string, error) { return i.Store.AuditEntries(ctx, filter, p) })
}

func (i *Interceptor) AccessRevision(ctx context.Context) (int64, error) {
	return result(ctx, i, "AccessRevision", func() (int64, error) { return i.Store.AccessRevision(ctx) })
}

func (i *Interceptor) TouchTokens(ctx context.Context, used map[string]time.Time) error {
	return i.Call(ctx, "TouchTokens", func() error { return i.Store.TouchTokens(ctx, used) })
}

func (i *Interceptor) List(ctx context.Context, query Query, each func(Decode) error) error {
	return i.Call(ctx, cmp.Or(query.Call, "List"), func() error { return i.Store.List(ctx, query, each) })
}

func (i *Interceptor) Write(ctx context.Context, write Write) error {
	return i.Call(ctx, cmp.Or(write.Call, "Write"), func() error { return i.Store.Write(ctx, write) })
}
