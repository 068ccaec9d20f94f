package record

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestAReportLosesTheLoginsInItsURLsBeforeItIsTruncated(t *testing.T) {
	const url = "redis://admin:secret@db-1:6379"
	for _, cause := range []string{"Cannot reach " + url + ".", strings.Repeat("x", maxSentences-len("redis://admin:secret")) + url} {
		u := &Upkeep{Writes: &WritesReport{State: WritesDown, Cause: cause, Advice: cause}, NextStart: &NextStart{Harms: []Harm{{Cause: cause, Advice: cause}}},
			Switchover: &Switchover{Impossible: cause, NoChoice: cause}, Side: &Side{Repair: cause}}
		if stored, _ := json.Marshal(u.Storable()); strings.Contains(string(stored), "admin") || !strings.Contains(string(stored), "redis://***@db-1") {
			t.Errorf("want the URL without its login; got %s", stored)
		}
	}
}
