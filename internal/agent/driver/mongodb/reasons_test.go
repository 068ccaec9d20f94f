package mongodb

import (
	"testing"
	"time"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/record"
)

func TestReasonsHaveTheKeyOfTheirCauseAndNameTheirMembers(t *testing.T) {
	const lostQuorum, downPrimary = "no_quorum(down " + mongo1 + ", down " + mongo3 + "; lacks 1)", "primary_lost(down " + mongo1 + ")"
	for _, row := range []struct {
		name, recording           string
		change                    func(*answers)
		status, obstacles, writes string
	}{
		{"no majority", "no-majority", nil, lostQuorum, lostQuorum, lostQuorum},
		{"election", "no-majority", func(a *answers) { a.Voters[mongo3] = reply{Hello: a.Own} }, "no_leader", "no_leader(…)", "no_leader(down " + mongo1 + ")"},
		{"a member is down", "secondary-with-member-down", nil, "", "quorum_at_risk(down " + mongo3 + "; lacks 1)", ""},
		{"a member lags", "primary-with-lagging-member", nil, "", "needed_for_writes(unfit " + mongo3 + "; lacks 1)…", ""},
		{"no successor", "primary-with-lagging-member", func(a *answers) { a.addVoters(mongo2); priorities(1, 0)(a) }, "", "no_candidate(unfit " + mongo3 + "; lacks 1)…", ""},
		{"the primary hangs", "secondary", func(a *answers) { a.Primary = failedReply(errNoAnswer) }, downPrimary, downPrimary, ""},
		{"TLS fails at the primary", "secondary", func(a *answers) { a.Primary = reply{Error: "tls: bad certificate"} },
			"primary_lost(" + mongo1 + ")", "primary_lost(" + mongo1 + ")", ""},
		{"lagging under a lock", "lagging", nil, "other_work", "other_work", ""},
		{"too stale", "recovering", func(a *answers) { a.View.Status.TooStale = true }, "log_gone log_gone", "", ""},
		{"a wrong key file", "recovering", func(a *answers) { a.View.Status.Members[0].Authenticated = new(false) },
			"replication_login replication_login(" + mongo1 + ")", "", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			a, _ := load(t, row.recording, row.change)
			f := judge(a, driver.Config{})
			judgeWrites(a, new(writesHistory), false, time.Now(), &f)
			recorded.Values(t, f.Reasons, row.status)
			recorded.Values(t, f.Obstacles, row.obstacles)
			recorded.Values(t, []record.NodeReason{f.NoWrites}, row.writes)
		})
	}
}
