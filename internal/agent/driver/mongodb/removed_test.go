package mongodb

import (
	"fmt"
	"strings"
	"testing"

	"github.com/replicante-io/playbooks/internal/agent/driver/flatyaml"
)

func TestAnOptionThatTheNextSeriesLacksRefusesTheUpgrade(t *testing.T) {
	o := &startOptions{values: map[string]flatyaml.Value{"storage.journal.enabled": {Text: "true", File: "/etc/mongod.conf", Line: 4}}}
	for version, want := range map[string]string{"6.0": "<nil>", "": "<nil>", "7.0": "storage.journal.enabled (line 4 of /etc/mongod.conf)"} {
		if got := fmt.Sprint(o.removedBy(at(version))); !strings.Contains(got, want) {
			t.Errorf("to %q: want %q; got %q", version, want, got)
		}
	}
}
