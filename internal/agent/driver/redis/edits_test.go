package redis

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/statustest"
	"github.com/replicante-io/playbooks/tests/porttest"
)

func TestTheDigestOfSettingsChangesWithAValueButNotWithTheRole(t *testing.T) {
	digest := func(timeout, primary string) string {
		return settingsDigest(&server{Info: fields{"redis_version": "7.0.15"}, Settings: fields{"timeout": timeout, "replicaof": primary, "slaveof": primary}})
	}
	if digest("0", "") == digest("77", "") {
		t.Error("want another digest after CONFIG SET timeout")
	}
	if digest("0", "") != digest("0", "127.0.0.1 6380") {
		t.Error("want the same digest after REPLICAOF")
	}
}

func TestASavedFileOutlastsAFailedReadUntilNoRewriteCanComeAnyMore(t *testing.T) {
	r := statustest.Open(t, Kind, driver.Config{Login: driver.Login{Address: porttest.Unused(t)}}).Driver.(*redis)
	for age, kept := range map[time.Duration]bool{time.Minute: true, time.Hour: false} {
		notes := statustest.Notes{}
		if err := noteJSON(notes, noteRestored, restoredFile{At: time.Now().Add(-age)}); err != nil {
			t.Fatal(err)
		}
		if err := r.restoreAgain(t.Context(), notes); (err != nil) != kept || (notes[noteRestored] != "") != kept {
			t.Errorf("after %s, want an error and the note: %t; got %v and %v", age, kept, err, notes)
		}
	}
}
