package mongodb

import (
	"slices"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/record"
)

// snapshotOf makes a snapshot from JSON. The fields of all responses except getParameter's are in one document.
func snapshotOf(t *testing.T, fields, parameters string) driver.Snapshot {
	a := startAnswers{own: new(hello)}
	for target, text := range map[any]string{a.own: fields, &a.options: fields, &a.progress: fields, &a.serverStatus: fields, &a.listed: fields, &a.parameters: parameters} {
		if err := bson.UnmarshalExtJSON([]byte("{"+text+"}"), false, target); err != nil {
			t.Fatal(err)
		}
	}
	return a.snapshot()
}

func TestAddedAndRemovedOptionsAreShownWithoutFreeText(t *testing.T) {
	before := snapshotOf(t, `"parsed": {"net": {"port": 1, "ipv6": true}}`, `"notablescan": true, "operationTime": 1, "wiredTigerConcurrentReadTransactions": 4`)
	after := snapshotOf(t, `"parsed": {"net": {"port": 1, "bindIp": "::1"}, "setParameter": {"token": "1234"}}`,
		`"notablescan": false, "operationTime": 2, "wiredTigerConcurrentReadTransactions": 5, "ofANewVersion": 1`)
	want := []record.SettingChange{{Name: "net.bindIp", Before: "(default)", After: "::1"}, {Name: "net.ipv6", Before: "true", After: "(default)"},
		{Name: "setParameter.token", Hidden: true}, {Name: "notablescan", Before: "true", After: "false"}}
	if got := after.ChangesSince(&before); !slices.Equal(got, want) {
		t.Errorf("want %+v; got %+v", want, got)
	}
	if got := after.ChangesSince(&driver.Snapshot{}); got != nil {
		t.Errorf("want no change since a snapshot that has read nothing; got %+v", got)
	}
}

func TestAnEmptyStartIsAHarmOnlyIfItIsProved(t *testing.T) {
	const (
		secondary = `"setName": "rs0", "secondary": true`
		syncing   = `"setName": "rs0", "initialSyncStatus": {}`
		synced    = secondary + `, "metrics": {"repl": {"initialSync": {"completed": 1}}}`
		filled    = `"databases": [{"name": "admin"}, {"name": "shop"}]`
		empty     = `"databases": [{"name": "admin"}]`
	)
	for _, c := range []struct {
		name, before, after string
		harms               int
	}{
		{"the first restart after an initial sync", synced, secondary, 0},
		{"an initial sync is running", secondary, syncing, 1},
		{"an initial sync has ended", secondary, synced, 1},
		{"an initial sync begins again", syncing, syncing, 0},
		{"the data was in memory", secondary + `, "parsed": {"storage": {"engine": "inMemory"}}`, syncing, 0},
		{"a standalone server keeps its databases", filled, filled, 0},
		{"a standalone server loses its databases", filled, empty, 1},
		{"a standalone server loses most databases", `"databases": [{"name": "a"}, {"name": "b"}, {"name": "shop"}]`, filled, 1},
		{"a standalone server drops a database", `"databases": [{"name": "a"}, {"name": "shop"}]`, filled, 0},
		{"a standalone server was empty", empty, empty, 0},
		{"the databases may not be listed", filled, "", 0},
	} {
		if got := new(mongodb).Review(snapshotOf(t, c.before, ""), snapshotOf(t, c.after, "")); len(got) != c.harms {
			t.Errorf("%s: want %d harms; got %+v", c.name, c.harms, got)
		}
	}
}
