package provision

import (
	"errors"
	"testing"

	"github.com/replicante-io/playbooks/record"
	"github.com/replicante-io/playbooks/store"
	"github.com/replicante-io/playbooks/store/mongo"
)

func TestTheFileAndTheStoreGiveOneSituation(t *testing.T) {
	fresh, running := &machines{}, &machines{StoreID: "ours"}
	growing, restoring := &machines{StoreID: "ours", GrowsFrom: "a"}, &machines{StoreID: "ours", Restores: true}
	failing := func(err error) storeFacts { return storeFacts{answers: true, termErr: err} }
	holding := func(id string, term int64) storeFacts {
		return storeFacts{answers: true, term: record.Term{Installation: id, Term: term}}
	}
	for name, c := range map[string]struct {
		file     *machines
		facts    storeFacts
		want     situation
		uncopied bool
	}{
		"the first machine":                {fresh, storeFacts{}, storeForming, false},
		"a member that waits for the rest": {fresh, storeFacts{keptData: true}, storeForming, false},
		"a member of a set that is down":   {fresh, storeFacts{keptData: true, initiated: true}, storeAwaitsMember, false},
		"all members are stopped":          {running, storeFacts{keptData: true}, storeAwaitsMember, false},
		"etcd's data is lost too":          {running, storeFacts{initiated: true}, storeForming, false},
		"growing, before the set exists":   {growing, storeFacts{keptData: true}, storeForming, true},
		"an empty database":                {fresh, failing(store.ErrNotFound), storeReady, false},
		"a store that another has begun":   {fresh, holding("new", 2), storeReady, false},
		"our store":                        {running, holding("ours", 7), storeReady, false},
		"another store":                    {running, holding("theirs", 7), storeForeign, false},
		"a store that has vanished":        {running, failing(store.ErrNotFound), storeForeign, false},
		"growing into an empty database":   {growing, failing(store.ErrNotFound), storeAwaitsCopy, true},
		"growing into an unused store":     {growing, holding("theirs", 0), storeAwaitsCopy, true},
		"growing into a used store":        {growing, holding("theirs", 1), storeForeign, false},
		"growing, after the copy":          {growing, holding("ours", 0), storeReady, false},
		"an unfinished restore":            {restoring, failing(mongo.ErrUnfinishedCopy), storeAwaitsCopy, true},
	} {
		got, err := situationOf(c.file, c.facts)
		if a := (&Application{machines: c.file, situation: got}); err != nil || got != c.want || a.uncopied() != c.uncopied {
			t.Errorf("%s: want situation %d and uncopied %t; got %d, %t, %v", name, c.want, c.uncopied, got, a.uncopied(), err)
		}
	}
	for _, want := range []error{store.ErrUnavailable, mongo.ErrUnfinishedCopy} {
		if _, err := situationOf(running, failing(want)); !errors.Is(err, want) {
			t.Errorf("want %v; got %v", want, err)
		}
	}
}
