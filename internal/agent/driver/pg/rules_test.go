package pg

import (
	"net/netip"
	"strings"
	"testing"
)

func TestALoginIsLockedOutOnlyIfNoRuleCanAdmitIt(t *testing.T) {
	const mask = " 255.255.255.0 "
	app, standby := login{"app", "shop", netip.MustParseAddr("10.0.0.5")}, login{User: "copy", From: netip.MustParseAddr("fd00::5")}
	for _, c := range []struct {
		rules       string
		login       login
		tls, locked bool
	}{
		{"host all all 10.0.0.0" + mask + "md5", app, false, false},
		{"host all all 10.0.1.0" + mask + "md5", app, false, true},
		{"host all all 0.0.0.0 0.0.0.0 md5", app, false, false},
		{"host other all all - md5", app, false, true},
		{"host all other all - md5", app, false, true},
		{"host sameuser +group db.example - md5", app, false, false},
		{"host all /^a all - md5", app, false, false},
		{"local all all - - peer", app, false, true},
		{"local all all - - peer", login{User: "app", Database: "shop"}, false, false},
		{"hostssl all all all - md5", app, false, true},
		{"hostnossl all all all - reject;hostssl all all all - md5", app, true, false},
		{"host all app all - reject;host all all all - md5", app, true, true},
		{"host all +group all - reject;host all all all - md5", app, true, false},
		{"host all all :: :: md5", app, false, true},
		{"host all all all - md5", standby, false, true},
		{"host replication copy fd00:: ffff:: md5", standby, false, false},
		{"host replication copy 0.0.0.0 0.0.0.0 md5", standby, false, true},
	} {
		var rules []rule
		for text := range strings.SplitSeq(c.rules, ";") {
			w := strings.Fields(text)
			rules = append(rules, rule{Type: w[0], Database: w[1:2], Users: w[2:3], Address: w[3], Netmask: w[4], Method: w[5]})
		}
		if got := locksOut(rules, c.login, c.tls); got != c.locked {
			t.Errorf("want %+v; got %t", c, got)
		}
	}
}

func TestALagNamesTheSideThatIsFurtherBehind(t *testing.T) {
	if replay, network := WhichLags(100, 95, 10), WhichLags(100, 15, 10); !strings.Contains(replay, "replay is slow") || !strings.Contains(network, "arrives slowly") {
		t.Errorf("want the replay, and then the network; got %q and %q", replay, network)
	}
}
