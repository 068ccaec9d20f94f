package storetest

import (
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/tests/wait"
)

// token is a new token that can be used for an hour.
func token(id string, kind record.TokenKind) record.Token {
	return record.Token{ID: id, Name: "ci", Hash: "hash of " + id, Kind: kind, CreatedTS: start, ExpireTS: *startPlus(time.Hour)}
}

// access reads the access records, and checks that their revision has not decreased since an earlier read.
func access(tb testing.TB, s store.Store, before record.Access) record.Access {
	tb.Helper()
	now, err := store.Access(tb.Context(), s)
	must(tb, err)
	revision, err := s.AccessRevision(tb.Context())
	must(tb, err)
	if now.Revision != revision || revision < before.Revision {
		tb.Errorf("the access has revision %d, the store says %d, and before it was %d", now.Revision, revision, before.Revision)
	}
	return now
}

func accessFollowsItsChanges(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	term := beginTerm(t, s)
	now := access(t, s, record.Access{})
	binding := Filled[record.Binding]()
	changed := binding
	changed.Role, changed.Clusters = record.RoleViewer, []string{"orders"}
	one, session, late := Filled[record.Token](), token("b", record.TokenSession), token("c", record.TokenAPI)
	one.ID, one.Kind, one.ExpireTS, one.LastUseTS, one.RevokedTS = "a", record.TokenAPI, *startPlus(time.Hour), nil, nil
	late.ExpireTS = *startPlus(-time.Second)
	for _, step := range []struct {
		name     string
		change   func() error
		tokens   []record.Token
		bindings []record.Binding
	}{
		{"a token is saved", func() error { return store.SaveToken(ctx, s, term, one, nil) }, []record.Token{one}, nil},
		{"a session is saved", func() error { return store.SaveToken(ctx, s, term, session, nil) }, []record.Token{one, session}, nil},
		{"a token is saved that has expired", func() error { return store.SaveToken(ctx, s, term, late, nil) }, []record.Token{one, session}, nil},
		{"a binding is saved", func() error { return store.SaveBinding(ctx, s, term, binding, nil) }, []record.Token{one, session}, []record.Binding{binding}},
		{"a binding is replaced", func() error { return store.SaveBinding(ctx, s, term, changed, nil) }, []record.Token{one, session}, []record.Binding{changed}},
		{"a token is revoked", func() error { return store.RevokeToken(ctx, s, term, "a", start, nil) }, []record.Token{session}, []record.Binding{changed}},
		{"a binding is deleted", func() error { return store.DeleteBinding(ctx, s, term, binding.ID, nil) }, []record.Token{session}, nil},
	} {
		before := now
		must(t, step.change())
		now = access(t, s, before)
		same(t, "tokens after "+step.name, now.Tokens, step.tokens)
		same(t, "bindings after "+step.name, now.Bindings, step.bindings)
		if now.Revision == before.Revision {
			t.Errorf("%s, and the revision stays %d", step.name, now.Revision)
		}
	}
	wantError(t, "save a token again", store.SaveToken(ctx, s, term, one, nil), store.ErrExists)
	wantError(t, "revoke a token that is not there", store.RevokeToken(ctx, s, term, "x", start, nil), store.ErrNotFound)
	wantError(t, "delete a binding again", store.DeleteBinding(ctx, s, term, binding.ID, nil), store.ErrNotFound)
	must(t, store.RevokeToken(ctx, s, term, "a", *startPlus(time.Minute), nil))
	one.RevokedTS = &start
	for _, limit := range []int{0, 1, 2, 3} {
		tokens := allPages(t, limit, func(page store.Page) ([]record.Token, string, error) { return store.Tokens(ctx, s, page) })
		same(t, "all tokens", tokens, []record.Token{one, session, late})
	}
}

func touchedTokensKeepTheLatestUse(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	term := beginTerm(t, s)
	for _, id := range []string{"a", "b"} {
		must(t, store.SaveToken(ctx, s, term, token(id, record.TokenAPI), nil))
	}
	before := access(t, s, record.Access{})
	must(t, s.TouchTokens(ctx, nil))
	must(t, s.TouchTokens(ctx, map[string]time.Time{"a": *startPlus(2 * time.Second), "b": *startPlus(time.Second), "gone": start}))
	must(t, s.TouchTokens(ctx, map[string]time.Time{"a": *startPlus(time.Second), "b": *startPlus(2 * time.Second)})) // simulates a call from another replica
	after := access(t, s, before)
	same(t, "revision", after.Revision, before.Revision)
	for _, touched := range after.Tokens {
		same(t, "last use of "+touched.ID, touched.LastUseTS, startPlus(2*time.Second))
	}
	same(t, "number of tokens", len(after.Tokens), 2)
}

// invitationAdmitsItsUses lets eight machines join concurrently, competing for four node names.
func invitationAdmitsItsUses(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	term := beginTerm(t, s)
	given := token("invitation", record.TokenInvite)
	given.Cluster, given.Node, given.Uses = "orders", "", 3
	must(t, store.SaveToken(ctx, s, term, given, nil))
	join := func(guest record.Guest) error {
		_, err := store.Join(ctx, s, term, given.ID, given.Hash, guest, start, func(*store.Admission) string { return "" }, nil)
		return err
	}
	var admitted atomic.Int32
	var group errgroup.Group
	for n := range 8 {
		group.Go(func() error {
			guest := record.Guest{Node: fmt.Sprint("db-", n%4), Machine: fmt.Sprint(n), Datastore: &record.Upkeep{Driver: "redis", Marks: []string{"a"}}}
			if err := join(guest); errors.Is(err, store.ErrUsedUp) || errors.Is(err, store.ErrNameTaken) {
				return nil
			} else if err != nil {
				return err
			}
			admitted.Add(1)
			return join(guest) // joining again does not count as another use
		})
	}
	must(t, group.Wait())
	stored, err := store.Invitation(ctx, s, "orders", given.ID)
	must(t, err)
	if admitted.Load() != 3 || len(stored.Guests) != 3 || stored.Usable(start) {
		t.Errorf("want three nodes admitted, and the invitation used up; got %d, and %+v", admitted.Load(), stored)
	}
}

// singleUseTokenIsUsedOnce lets many callers use one token concurrently, sometimes while the token is being revoked.
func singleUseTokenIsUsedOnce(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	term := beginTerm(t, s)
	for round := range 5 {
		id := fmt.Sprint("enroll-", round)
		given := token(id, record.TokenEnroll)
		given.Cluster, given.Node = "orders", "redis-1"
		must(t, store.SaveToken(ctx, s, term, given, nil))
		var used atomic.Int32
		var group errgroup.Group
		for range 8 {
			group.Go(func() error {
				entry := audited(id)
				got, err := store.UseToken(ctx, s, term, id, record.NodeKey{Cluster: "orders", Node: "redis-1"}, start, &record.RequestRecord{Audit: &entry})
				if err == nil {
					used.Add(1)
					want := given
					want.LastUseTS = &start
					same(t, "used token", got, want)
				} else if !errors.Is(err, store.ErrConflict) {
					return err
				}
				return nil
			})
		}
		must(t, group.Wait())
		if used.Load() != 1 {
			t.Errorf("the token was used %d times", used.Load())
		}
		same(t, "number of audit entries", len(auditOf(t, s, store.AuditFilter{Operation: id})), 1)
	}
	same(t, "tokens that can be used", access(t, s, record.Access{}).Tokens, []record.Token{})

	revoked, expired, other := token("revoked", record.TokenEnroll), token("expired", record.TokenEnroll), token("other", record.TokenEnroll)
	expired.ExpireTS, other.Node = start, "redis-2"
	for _, unusable := range []record.Token{revoked, expired, other, token("api", record.TokenAPI)} {
		unusable.Cluster = "orders"
		must(t, store.SaveToken(ctx, s, term, unusable, nil))
	}
	must(t, store.RevokeToken(ctx, s, term, "revoked", start, nil))
	for _, id := range []string{"revoked", "expired", "other", "api"} {
		_, err := store.UseToken(ctx, s, term, id, record.NodeKey{Cluster: "orders", Node: "redis-1"}, start, nil)
		wantError(t, id, err, store.ErrConflict)
	}
	_, err := store.UseToken(ctx, s, term, "none", record.NodeKey{}, start, nil)
	wantError(t, "a token that is not there", err, store.ErrNotFound)
}

func tokenWithoutNodeAdmitsOnlyNewNames(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	term := beginTerm(t, s)
	for id, node := range map[string]string{"first": "", "second": "", "named": "running"} {
		given := token(id, record.TokenEnroll)
		given.Cluster, given.Node = "orders", node
		must(t, store.SaveToken(ctx, s, term, given, nil))
	}
	use := func(id, node string) error {
		_, err := store.UseToken(ctx, s, term, id, record.NodeKey{Cluster: "orders", Node: node}, start, nil)
		return err
	}
	must(t, s.SaveNodes(ctx, term, []record.Node{{ClusterID: "orders", NodeID: "running"}}))
	wantError(t, "enrol as a known node", use("first", "running"), store.ErrNameTaken)
	must(t, use("first", "new"))
	wantError(t, "enrol as a node whose agent has never started", use("second", "new"), store.ErrNameTaken)
	must(t, use("named", "running"))
	must(t, store.ForgetNode(ctx, s, term, record.NodeKey{Cluster: "orders", Node: "running"}, nil, nil))
	must(t, use("second", "running"))
}

func disabledNodeComesBack(t *testing.T, backend Backend) {
	s := open(t, backend)
	ctx := t.Context()
	term := beginTerm(t, s)
	now := access(t, s, record.Access{})
	is := func(what string, want ...record.DisabledNode) {
		t.Helper()
		before := now
		now = access(t, s, before)
		if same(t, "disabled nodes after "+what, now.Disabled, want); now.Revision == before.Revision {
			t.Errorf("%s, and the revision stays %d", what, now.Revision)
		}
	}
	one, two := Filled[record.DisabledNode](), record.DisabledNode{ClusterID: "orders", NodeID: "redis-2", DisabledTS: start}
	one.ClusterID, one.NodeID = "orders", "redis-1"
	must(t, store.DisableNode(ctx, s, term, one, nil))
	is("one was disabled", one)
	one.Reason, one.DisabledTS = "another", start
	must(t, store.DisableNode(ctx, s, term, one, nil))
	is("it was disabled again", one)
	must(t, s.SaveNodes(ctx, term, []record.Node{{ClusterID: "orders", NodeID: "redis-2"}}))
	must(t, store.ForgetNode(ctx, s, term, two.Key(), &two, nil))
	is("another one was forgotten", one, two)
	must(t, store.EnableNode(ctx, s, term, one.Key(), nil))
	is("the first one was enabled", two)
	wantError(t, "enable a node that is not disabled", store.EnableNode(ctx, s, term, one.Key(), nil), store.ErrNotFound)

	old, fresh := token("old", record.TokenEnroll), token("fresh", record.TokenEnroll)
	old.Cluster, fresh.Cluster, fresh.CreatedTS = "orders", "orders", *startPlus(time.Second)
	must(t, store.SaveToken(ctx, s, term, old, nil))
	must(t, store.SaveToken(ctx, s, term, fresh, nil))
	_, err := store.UseToken(ctx, s, term, "old", two.Key(), start, nil)
	wantError(t, "enrol with a token that is not newer", err, store.ErrConflict)
	is("it could not enrol", two)
	_, err = store.UseToken(ctx, s, term, "fresh", two.Key(), start, nil)
	must(t, err)
	is("it has enrolled")
	_, err = store.UseToken(ctx, s, term, "old", one.Key(), start, nil)
	must(t, err)
}

func oldAccessExpires(t *testing.T, backend Backend) {
	database := backend(t)
	s := openConfigured(t, database, store.Config{FinishedTTL: neverExpires, AuditTTL: time.Second})
	ctx := t.Context()
	term := beginTerm(t, s)
	must(t, s.SaveAudit(ctx, []record.AuditEntry{audited("saved")}))
	entry := audited("written")
	must(t, store.SaveBinding(ctx, s, term, record.Binding{ID: "b"}, &record.RequestRecord{Audit: &entry}))
	old, expired := token("old", record.TokenAPI), token("expired", record.TokenAPI)
	old.ExpireTS, expired.ExpireTS = *startPlus(-store.TokenKept - time.Minute), *startPlus(-store.TokenKept + time.Hour)
	must(t, store.SaveToken(ctx, s, term, old, nil))
	must(t, store.SaveToken(ctx, s, term, expired, nil))
	wait.Until(t, "the audit and the token expire", func() bool {
		tokens, _, err := store.Tokens(ctx, s, store.Page{})
		must(t, err)
		return len(auditOf(t, s, store.AuditFilter{})) == 0 && len(tokens) == 1 && tokens[0].ID == "expired"
	})
}
