package mysql

import (
	"strings"
	"testing"
)

func TestAServerHasAPositionOnlyWithAllOfItsTransactions(t *testing.T) {
	a, b := uuidOf(1), uuidOf(2)
	for _, c := range []struct {
		server   progress
		position string
		includes bool
		beyond   string
	}{
		{progress{}, "", true, ""},
		{progress{Written: a + ":1-9"}, a + ":1-9", true, ""},
		{progress{Written: a + ":1-4:6-9"}, a + ":1-9", false, ""},
		{progress{Written: a + ":1-9," + b + ":1"}, a + ":2-4:6", true, a + ":1:5:7-9," + b + ":1"},
		{progress{Written: a + ":1-9"}, a + ":1-9:tag:1", false, ""},
		{progress{Written: a + ":1:one:1-2:two:1"}, a + ":1:one:1", true, a + ":one:2," + a + ":two:1"},
		{progress{Maria: true}, "", true, ""},
		{progress{true, "0-1-9", "0-1-9", "0-1-9"}, "0-1-9", true, ""},
		{progress{true, "", "", "0-1-9"}, "0-1-9", true, ""},
		{progress{true, "0-1-9", "0-1-9", "0-1-9"}, "0-1-9,1-1-1", false, ""},
		{progress{true, "0-2-10", "0-1-8,0-2-10", "0-1-8"}, "0-1-9", false, "0-2-10"}, // writes on the replica have used up the numbers
		{progress{true, "0-2-9", "0-2-9", "0-2-9"}, "0-1-9", false, ""},
		{progress{true, "0-1-10,4-1-1", "0-1-10,4-1-1", ""}, "0-1-9", true, "0-1-10,4-1-1"},
	} {
		if includes, beyond := c.server.includes(c.position), c.server.beyond(c.position, ""); includes != c.includes || beyond != c.beyond {
			t.Errorf("%+v at %q: want %t and %q; got %t and %q", c.server, c.position, c.includes, c.beyond, includes, beyond)
		}
	}
}

func TestTheSuccessorsWritesAreNoExtraWritesOfTheOldPrimary(t *testing.T) {
	a, b := uuidOf(1), uuidOf(2)
	if got := (progress{Written: a + ":1-10," + b + ":1-5"}).beyond(a+":1-9", a); got != a+":10" {
		t.Errorf("want only MySQL's own transaction; got %q", got)
	}
	if got := (progress{true, "0-2-12", "0-1-9,0-2-12", "0-2-12"}).beyond("0-1-9", "1"); got != "" {
		t.Errorf("want no transaction of MariaDB; got %q", got)
	}
}

// A position that is accepted must not count as applied on a server that has no transaction, unless it is empty.
func FuzzPosition(f *testing.F) {
	for _, seed := range []string{"", "gtid:", "gtid:0-1-9,1-1-2", "gtid:" + uuidOf(1) + ":1-9:tag:3", "gtid:'; DROP DATABASE shop", "gtid:" + uuidOf(1) + ":9-1"} {
		f.Add(seed, false)
		f.Add(seed, true)
	}
	f.Fuzz(func(t *testing.T, position string, maria bool) {
		empty := progress{Maria: maria}
		_ = progress{maria, position, position, position}.includes(position) // the GTIDs in a profile are not validated
		if gtids, err := empty.parsePosition(position); err == nil && (gtids != "" && empty.includes(gtids) || strings.ContainsAny(gtids, `'"\;`)) {
			t.Errorf("want %q refused, or not applied", position)
		}
	})
}
