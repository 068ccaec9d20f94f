package postgresql

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"testing"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/replicante-io/playbooks/internal/agent/driver/pg"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

func TestEachFaultHasItsKeyAndMembers(t *testing.T) {
	failing := func(err error) func(*answers) {
		return func(a *answers) { a.ChainError, a.ChainFault = reason.Split(&upstreamError{"db:1", err}) }
	}
	const awaited = "too_few_replicas(unfit pg-2, unfit pg-3; lacks 1)"
	for _, row := range []struct {
		name, recording           string
		change                    func(*answers)
		status, obstacles, writes string
	}{
		{"a dead primary", "standby-primary-dead", func(a *answers) { failing(syscall.ECONNREFUSED)(a); a.Outage = "It is down." },
			"primary_lost(down db:1)", "primary_lost(down db:1)", "primary_lost(down db:1)"},
		{"a silent primary", "standby-primary-dead", failing(context.DeadlineExceeded), "primary_lost(down db:1)", "primary_lost(down db:1)", ""},
		{"a rejected login", "standby-primary-dead", failing(&pgconn.PgError{Code: "28P01"}), "primary_lost(db:1) not_replicating", "primary_lost(db:1)", ""},
		{"a TLS error", "standby-primary-dead", failing(errors.New("tls: bad certificate")), "primary_lost(db:1) not_replicating", "primary_lost(db:1)", ""},
		{"no stream", "standby", func(a *answers) { a.Own.Receiver = nil }, "not_replicating(127.0.0.1:7001)", "", ""},
		{"commits wait", "primary-commits-wait", nil, awaited, awaited, awaited},
		{"a split", "primary-commits-wait", func(a *answers) { a.Rival = "db:2" }, "second_primary(db:2)", "", "second_primary(db:2)"},
		{"a hung standby", "primary-standby-hung", nil, "", "feeds_member(unfit pg-3 (127.0.0.1))", ""},
		{"the other synchronous standby is down", "synchronous-other-down", nil, "", "needed_for_writes(unfit pg-3; lacks 1)", ""},
		{"an idle slot", "last-standby", nil, "", "last_copy(lacks 1)", ""},
	} {
		t.Run(row.name, func(t *testing.T) {
			a := load(t, row.recording)
			if row.change != nil {
				row.change(a)
			}
			f := firstFacts(a)
			recorded.Values(t, f.Reasons, row.status)
			recorded.Values(t, slices.DeleteFunc(f.Obstacles, func(o record.NodeReason) bool { return o.Obstacle == record.ObstacleRisk }), row.obstacles)
			recorded.Values(t, []record.NodeReason{f.NoWrites}, row.writes)
		})
	}
}

func TestTheErrorOfAnUpstreamKeepsItsAdviceApart(t *testing.T) {
	cause, fault := reason.Split(&upstreamError{"db:1", reason.Text("rejected").Advise("add a rule")})
	recorded.Text(t, "the parts", cause+"|"+fault.Advice, "rejected|add a rule")
}

func TestAPausedReplayIsOneCauseWithItsOwnAdvice(t *testing.T) {
	limits := func(connections int64) func(*answers) {
		return func(a *answers) {
			a.Own.Limits, a.Chain[0].Limits = map[string]int64{}, map[string]int64{}
			for _, name := range pg.LimitNames {
				a.Own.Limits[name], a.Chain[0].Limits[name] = 100, 100
			}
			a.Chain[0].Limits["max_connections"] = connections
		}
	}
	for advice, change := range map[string]func(*answers){
		"<when nobody…pg_wal_replay_resume()": limits(100),
		"<raise the setting":                  limits(150),
		"<if its log…pg_wal_replay_resume()":  func(a *answers) { a.Own.Limits = nil },
		"<wait for":                           func(a *answers) { a.Activity.Sessions = []pg.Session{{Tool: "pg_dump"}} },
	} {
		a := load(t, "standby-paused")
		change(a)
		f := firstFacts(a)
		recorded.Values(t, f.Reasons, map[bool]string{false: "replay_paused", true: "other_work"}[len(f.OtherWork()) > 0])
		recorded.Text(t, "the advice", "<"+f.Reasons[0].Advice, advice)
		for _, r := range slices.Concat(f.All(record.ObstacleUnsafe), f.Lasting) {
			if r.CauseID() != f.Reasons[0].CauseID() {
				t.Errorf("want the cause %s; got %s for %q", f.Reasons[0].CauseID(), r.CauseID(), r)
			}
		}
	}
}
