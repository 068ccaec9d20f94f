package inspect

import (
	"strings"
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/datastore"
	"github.com/replicante-io/playbooks/record"
)

func TestTheWorstFindingDecidesTheExitCode(t *testing.T) {
	now := time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)
	expires := func(in time.Duration) func(*datastore.Inspection) {
		return func(i *datastore.Inspection) {
			i.Node.Upkeep.Certificates = []record.Certificate{{Name: "port", NotBefore: now.AddDate(-1, 0, 0), NotAfter: now.Add(in)}}
		}
	}
	for _, c := range []struct {
		change func(*datastore.Inspection)
		code   int
		want   string
	}{
		{func(*datastore.Inspection) {}, 0, "OK: no problem found\n"},
		{func(i *datastore.Inspection) { i.Restart.NotChecked = "no right" }, 0, "OK: no problem found, but a restart was not fully checked"},
		{func(i *datastore.Inspection) { i.Restart.NotChecked, i.Unprivileged = "no file", true }, 3, "UNKNOWN: cannot tell what a restart would do"},
		{func(i *datastore.Inspection) { i.Node.Upkeep.NextStart.Changes = 2 }, 1, "WARNING: a restart would change 2 settings"},
		{func(i *datastore.Inspection) { i.Node.UnsafeToStop = "its primary is down" }, 1, "WARNING: a restart of this server would wait"},
		{expires(time.Hour), 1, "WARNING: the datastore's certificate on this server expires"},
		{expires(-time.Hour), 2, "CRITICAL: the datastore's certificate on this server has expired"},
		{func(i *datastore.Inspection) {
			i.Node.Upkeep.Writes = &record.WritesReport{State: record.WritesDown, Cause: "The disk is full."}
		}, 2, "CRITICAL: writes are down"},
		{func(i *datastore.Inspection) { // a control plane would give a replica half a minute
			expires(time.Hour)(i)
			i.Node.Status, i.Node.StatusReason = record.StatusUnhealthy, "it lags"
		}, 2, "CRITICAL: this server is not healthy"},
	} {
		found := datastore.Inspection{Restart: &record.StartReport{}, Node: &record.Node{NodeID: "db:1", Status: record.StatusHealthy,
			Role: "SECONDARY", Upkeep: &record.Upkeep{Driver: "redis", NextStart: &record.NextStart{}}}}
		c.change(&found)
		report := judge(found, false, now)
		var printed strings.Builder
		if err := report.Print(&printed); err != nil {
			t.Fatal(err)
		}
		got := printed.String()
		if report.State.ExitCode() != c.code || !strings.HasPrefix(got, c.want) || strings.Contains(got, "safe") || strings.Contains(got, "replictl") {
			t.Errorf("want the exit code %d and %q, without a promise or a control plane; got %d:\n%s", c.code, c.want, report.State.ExitCode(), got)
		}
	}
}
