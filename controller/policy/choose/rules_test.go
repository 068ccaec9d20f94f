package choose_test

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/controller/policy/choose"
	"github.com/replicante-io/playbooks/controller/reservation"
	"github.com/replicante-io/playbooks/playbook"
	"github.com/replicante-io/playbooks/record"
)

const nightly = `windows: [{cron: "0 22 * * *", for: 4h}]`

func document(t *testing.T, keys string) *playbook.Cluster {
	t.Helper()
	documents, err := playbook.ParseDocuments("c.yaml", []byte("apiVersion: replicante.io/v1\nkind: Cluster\nmetadata: {name: c}\nspec: {"+keys+"}\n"))
	if err != nil {
		t.Fatal(err)
	}
	return documents.Clusters[0]
}

// rules gives the cluster a document with these keys.
func rules(t *testing.T, keys string) change {
	cluster := document(t, keys)
	return func(f *fixture) { f.view.SetCluster(cluster) }
}

// windows gives the playbook one window.
func windows(t *testing.T, window string) change {
	own := document(t, "windows: ["+window+"]").Windows
	return func(f *fixture) { f.Spec.Windows = own }
}

// whose describes a wait by its reason, the source of its rule, and the time from noon to its deadline.
func whose(w *record.Wait) string {
	if w == nil {
		return "open"
	}
	owner, until := "playbook", "forever"
	if choose.ByClusterRule(w) {
		owner = "cluster"
	}
	if w.Until != nil {
		until = w.Until.Sub(noon).String()
	}
	return words(w.For, owner, until)
}

func TestABatchNeedsAnOpenWindowOfThePlaybookAndOfTheCluster(t *testing.T) {
	night := rules(t, nightly)
	table(t, []row{
		{"closed", "", given(night), "window cluster 10h0m0s"},
		{"open", "", given(night, after(11*time.Hour)), "open"},
		{"no check", "health: none", given(night), "open"},
		{"overridden", "", given(night, (*fixture).OverrideLimit), "open"},
		{"a freeze comes first", "", given(night, frozen), "freeze playbook forever"},
		{"only the playbook's is open", "", given(night, windows(t, `{cron: "0 11 * * *", for: 12h}`)), "window cluster 10h0m0s"},
		{"the playbook's opens last", "", given(night, windows(t, `{cron: "0 23 * * *", for: 1h}`)), "window playbook 11h0m0s"},
		{"the playbook's is not overridden", "", given(night, windows(t, `{cron: "0 13 * * *", for: 1h}`), (*fixture).OverrideLimit), "window playbook 1h0m0s"},
		{"they meet on Saturday", "", given(night, windows(t, `{cron: "0 13 * * *", for: 1h}, {cron: "0 23 * * 6", for: 1h}`)), "window cluster 59h0m0s"},
		{"they never meet", "", given(night, windows(t, `{cron: "0 13 * * *", for: 1h}`)), "window cluster forever, searches again"},
	}, func(f *fixture) string {
		switch {
		case choose.CalendarAllows(f.view):
			return "open"
		case choose.NextSearch(f.view) != nil:
			return whose(choose.CalendarWait(f.view, f.Groups[0])) + ", searches again"
		}
		return whose(choose.CalendarWait(f.view, f.Groups[0]))
	}, opened)
}

func TestTheWindowsOfAClusterHoldTheStartOfAPlaybookThatChecksHealth(t *testing.T) {
	for name, c := range map[string]struct {
		spec     *playbook.Spec
		override bool
		want     string
	}{
		"a check":            {newFixture(t, "").Spec, false, "window cluster 10h0m0s"},
		"a later check":      {newFixture(t, "health: none", "").Spec, false, "window cluster 10h0m0s"},
		"overridden":         {newFixture(t, "").Spec, true, "open"},
		"no check":           {newFixture(t, "health: none").Spec, false, "open"},
		"only the cleanup's": {newFixture(t, "health: none", "always: true, health: {timeout: 1m}").Spec, false, "open"},
		"no stages":          {&playbook.Spec{}, false, "open"},
	} {
		if got := whose(choose.ClosedAtStart(choose.Rules{Document: document(t, nightly)}, c.spec, false, c.override, noon)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestABatchNeedsTheGuardOfTheStageAndOfTheCluster(t *testing.T) {
	primary := rules(t, `guard: {check: 'nodes.exists(n, n.role == "PRIMARY")', timeout: 10m}`)
	demoted := reports("a", func(n *record.Node) { n.Role = "SECONDARY" })
	waits := func(f *fixture) { f.SetStageWait(choose.Guard(f.view, f.facts()).Wait) }
	sick, recovers := status("d", record.StatusUnhealthy), reports("d", func(n *record.Node) { n.Status, n.Role = record.StatusHealthy, "SECONDARY" })
	table(t, []row{
		{"both hold", allHealthy, nil, "open"},
		{"the cluster's is false", allHealthy, given(demoted), "guard cluster 10m0s"},
		{"the stage's is false", allHealthy, given(sick), "guard playbook 1h0m0s"},
		{"both are false", allHealthy, given(demoted, sick), "guard playbook 1h0m0s"},
		{"each has its own time", allHealthy, given(demoted, sick, waits, after(30*time.Minute), recovers), "guard cluster 40m0s"},
		{"false for too long", "", given(demoted, waits, after(10*time.Minute)), words(record.CodeGuardTimeout, "10m0s", true)},
		{"no check", "health: none", given(demoted), "open"},
		{"overridden", allHealthy, given(demoted, (*fixture).OverrideLimit), "open"},
	}, func(f *fixture) string {
		guard := choose.Guard(f.view, f.facts())
		if guard.Err != nil {
			return words(guard.Err, guard.Err.Data["timeout"], guard.Err.Data["cluster_rule"])
		}
		return whose(guard.Wait)
	}, opened, primary)
}

func TestTheLowerLimitOfTheStageAndTheClusterHolds(t *testing.T) {
	table(t, []row{
		{"the cluster's alone", "", nil, "2 node cluster 1h0m0s"},
		{"below all", `max_unavailable: "100%"`, nil, "2 node cluster 1h0m0s"},
		{"the stage's is lower", "max_unavailable: 1", nil, "1 node playbook 1h0m0s"},
		{"the same", "max_unavailable: 2", nil, "2 node playbook 1h0m0s"},
		{"no check", "health: none", nil, "none"},
		{"overridden", "max_unavailable: 3", given((*fixture).OverrideLimit), "3 node playbook 1h0m0s"},
	}, func(f *fixture) string {
		limit := choose.Reservation(f.view, f.Groups[0], f.nodes("a"), f.facts()).Limit
		if limit == nil {
			return "none"
		}
		return words(limit.Most, whose(choose.OverLimit(f.view, f.Groups[0], limit, []reservation.Out{{Node: "d"}})))
	}, opened, rules(t, `max_unavailable: "50%"`))
}
