package config_test

import (
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/config"
)

func TestAHandOverIsConfiguredWholeOrRefusedWithItsKey(t *testing.T) {
	const sound = "actions: {down: {command: [/bin/true]}}\n" +
		"datastore: {driver: postgresql, address: 'db:5432', primary: hand_over, hand_over: {members: ['db-2:5432'], clients: find_primary, replication: {user: r}}}\n"
	for _, c := range []struct{ old, with, want string }{
		{"", "", ""},
		{"primary: hand_over", "primary: [hand_over, in_place]", ""},
		{"clients: find_primary", "leave: down, arrive: down", ""},
		{"primary: hand_over", "primary: handover", `must be hand_over, in_place or elected, not "handover"`},
		{"primary: hand_over", "primary: in_place", "has no effect without primary: hand_over"},
		{"primary: hand_over", "primary: hand_over, replace: {hand_over: down}", "contradicts replace.hand_over"},
		{"clients: find_primary, ", "", "must say how clients find the new primary"},
		{"clients: find_primary", "leave: down", "must say how clients find the new primary"},
		{"clients: find_primary", "clients: find_primary, arrive: down", "contradicts leave and arrive"},
		{"clients: find_primary", "leave: down, arrive: up", "datastore.hand_over.arrive"},
		{"'db-2:5432'", "db-2", "write HOST:PORT"},
		{"'db-2:5432'", "'db-2 sslmode=disable:5432'", "write HOST:PORT"},
		{"{user: r}", "{}", "needs the login for replication"},
		{"{user: r}", "{user: r}, accept: [logical_slots]", `not "logical_slots"`},
	} {
		_, err := config.LoadAgent(write(t, anAgent+strings.Replace(sound, c.old, c.with, 1)), nil)
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("with %q: want the error %q; got %v", c.with, c.want, err)
		}
	}
}
