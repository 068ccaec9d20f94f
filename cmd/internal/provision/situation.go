package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
)

// situation is the state in which apply finds the store.
type situation int

const (
	// storeForming means that our own MongoDB has no primary, and that this machine's member may help to form it.
	storeForming situation = iota
	// storeAwaitsMember means that our own MongoDB has run before, has no primary, and may get one when this machine's member starts with its data.
	storeAwaitsMember
	// storeAwaitsCopy means that MongoDB answers, and lacks the first machine's store or a backup.
	storeAwaitsCopy
	// storeReady means that MongoDB has this control plane's store, or an unused database for a new one.
	storeReady
	// storeForeign means that the database does not have the store that the file names.
	storeForeign
)

// storeAnswers is false while our own MongoDB has no primary.
func (a *Application) storeAnswers() bool {
	return a.situation != storeForming && a.situation != storeAwaitsMember
}

// uncopied reports whether MongoDB awaits a copy. Until it answers, only the file can tell.
func (a *Application) uncopied() bool {
	return a.situation == storeAwaitsCopy || !a.storeAnswers() && a.machines.expectsCopy()
}

// expectsCopy reports whether the store begins as a copy of the first machine's store, or of a backup.
func (m *machines) expectsCopy() bool { return m.GrowsFrom != "" || m.Restores }

// storeFacts is what MongoDB and this machine's disk say about the store.
type storeFacts struct {
	answers bool // false while our own MongoDB has no primary

	// These are known only if it answers.
	term    record.Term
	termErr error

	// These are known only if it does not.
	initiated bool // the members have been a replica set
	keptData  bool // this machine has its data of MongoDB, and has not lost that of etcd
}

// observeStore asks MongoDB. For our own MongoDB, it also plans how this machine's member takes part.
func (a *Application) observeStore(ctx context.Context) (storeFacts, error) {
	if d := a.mongod; d != nil {
		if err := d.plan(ctx); err != nil {
			return storeFacts{}, err
		}
		if d.primary() == "" {
			return storeFacts{initiated: d.members.Initiated(), keptData: d.hasRun() && !a.member.lostData()}, nil
		}
	}
	if err := a.store.RequireServer(ctx); err != nil {
		return storeFacts{}, fmt.Errorf("cannot use MongoDB at %s\n  %w\n  If the URL, the password or --store-database is wrong, prepare the file again", a.core.Store, err)
	}
	term, err := a.store.Term(ctx)
	return storeFacts{answers: true, term: term, termErr: err}, nil
}

// situationOf compares the facts with the file. It fails if the store's term could not be read.
func situationOf(m *machines, facts storeFacts) (situation, error) {
	if !facts.answers {
		if facts.keptData && (m.hasRun() || facts.initiated) {
			return storeAwaitsMember, nil
		}
		return storeForming, nil
	}
	hasOurID := facts.term.Installation == m.StoreID
	unused := errors.Is(facts.termErr, store.ErrNotFound) || facts.termErr == nil && facts.term.Term == 0 && !hasOurID
	switch {
	case m.expectsCopy() && (unused || errors.Is(facts.termErr, mongo.ErrUnfinishedCopy)):
		return storeAwaitsCopy, nil
	case facts.termErr != nil && !unused:
		return 0, facts.termErr
	case m.StoreID != "" && !hasOurID:
		return storeForeign, nil
	}
	return storeReady, nil
}

// checkControlPlane compares the file with MongoDB and with the other machines.
func (a *Application) checkControlPlane(ctx context.Context) error {
	fmt.Fprintln(a.Out, "checking MongoDB and the other machines")
	return a.checkStoreAndEtcd(ctx)
}

// checkAgainWithStore repeats the checks if the start of this machine's member has given MongoDB a primary. The first checks could not
// know whose store it is, whether it awaits a copy, and whether it has had a leader. The last decides how etcd's member may start.
func (a *Application) checkAgainWithStore(ctx context.Context) error {
	if a.storeAnswers() || a.mongod.primary() == "" {
		return nil
	}
	if a.grows() && a.mongod.initiates { // the other members of etcd have waited until now
		_ = await(ctx, func() error { // checkGrowing reports a failure
			_, err := a.member.list(ctx, a.machines.others(a.Host)...)
			return err
		})
	}
	a.member.stale = false // it was judged as if the store had never had a leader
	return a.checkStoreAndEtcd(ctx)
}

// checkStoreAndEtcd sets the situation, and plans how this machine's member of etcd takes part. It asks etcd second: if the store has had a
// leader by then, etcd has had a majority.
func (a *Application) checkStoreAndEtcd(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*startTimeout)
	defer cancel()
	facts, err := a.observeStore(ctx)
	if err != nil {
		return err
	}
	if a.situation, err = situationOf(a.machines, facts); err != nil {
		return err
	}
	switch a.situation {
	case storeForeign:
		return fmt.Errorf("%s does not hold the store of this control plane\n  To grow, prepare the file with an unused --store-database", a.storeName())
	case storeAwaitsMember:
		return nil // etcd cannot be judged without the store's term, so checkAgainWithStore does that
	case storeReady:
		a.member.term = facts.term.Term
		if a.Rebuild { // the new etcd has to be bound to the store
			a.machines.StoreID = cmp.Or(a.machines.StoreID, facts.term.Installation)
		}
	}
	ofMember := a.member.plan(ctx)
	return cmp.Or(a.checkGrowing(ctx), ofMember) // a rebuild cannot help a machine that has yet to grow
}
