package redis

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"
	"testing"

	goredis "github.com/redis/go-redis/v9"

	"github.com/replicante-io/playbooks/internal/agent/driver"
	"github.com/replicante-io/playbooks/internal/agent/driver/recorded"
	"github.com/replicante-io/playbooks/internal/agent/reason"
	"github.com/replicante-io/playbooks/record"
)

// faults returns the reasons for the status, for a wait, for an operator, and for an outage of writes.
func faults(f driver.Facts) []record.NodeReason {
	all := slices.Concat(f.Reasons, f.All(driver.Unsafe, driver.NoSuccessor), f.Lasting)
	if f.Writes.Is(record.WritesDown) {
		all = append(all, f.NoWrites)
	}
	return all
}

func TestEachFaultHasItsKeyAndMembers(t *testing.T) {
	const first, second, third = "127.0.0.1:7001", "127.0.0.1:7002", "127.0.0.1:7003"
	thrice := func(value string) string { return value + " " + value + " " + value }
	for _, row := range []struct {
		recording string
		change    func(*answers)
		want      string
	}{
		{"replica-primary-dead", nil, "primary_lost(down " + first + ") primary_lost(down " + first + ")"},
		{"replica-behind", nil, "lag"},
		{"replica", func(a *answers) { a.Own.Info["master_link_status"], a.LoginRejected = "down", true }, "replication_login(" + first + ") replication_login"},
		{"primary", withInfo(fields{"aof_enabled": "1", "aof_last_write_status": "err"}), thrice("disk_error")},
		{"primary", func(a *answers) {
			a.Own.Info["min_slaves_good_slaves"], a.Own.Settings["min-replicas-to-write"] = "0", "2"
		}, "too_few_replicas(lacks 2)"},
		{"sentinel-last-replica", nil, "last_copy(unfit " + third + "; lacks 1)"},
		{"sentinel-last-replica", func(a *answers) {
			dead := a.Sentinel.Group.Replicas[slices.IndexFunc(a.Sentinel.Group.Replicas, isDown)]
			dead["flags"], dead["s-down-time"] = "s_down,slave", "3600000"
		}, "stale_member(down " + third + "; lacks 1) stale_member(down " + third + ")"},
		{"sentinel-one-down", nil, "quorum_at_risk(lacks 1)"},
		{"sentinel-no-quorum", nil, "sentinel_quorum(lacks 1)"},
		{"sentinel-primary", func(a *answers) { a.Sentinel.Group.QuorumError = "NOPERM" }, "query_failed"},
		{"cluster-priority-0", nil, "no_hand_over"},
		{"cluster-primary", withNodes(" slave ", " slave,nofailover "), "no_candidate"},
		{"cluster-shard-dead", nil, thrice("primary_lost(down " + second + ")")},
		{"cluster-primary", func(a *answers) {
			withNodes(" master ", " master,fail? ")(a)
			a.Cluster.Info["cluster_state"] = "fail"
		}, thrice("no_quorum(down …, down …; lacks 1)")},
	} {
		var changes []func(*answers)
		if row.change != nil {
			changes = append(changes, row.change)
		}
		recorded.Values(t, faults(judgeRecording(t, row.recording, changes...)), row.want)
	}
}

func TestTooFewSentinelsAreReportedOnlyWithEvidence(t *testing.T) {
	const unproven = "sentinel_down sentinel_down"
	lacks := func(n int) string { return fmt.Sprintf("sentinel_down sentinel_quorum(lacks %d)", n) }
	for name, row := range map[string]struct {
		recording             string
		connected, remembered int
		change                func(*answers)
		want                  string
	}{
		"all are dead":                 {"sentinel-primary", 0, 2, nil, lacks(2)},
		"a replica sees that too":      {"sentinel-replica", 0, 2, nil, lacks(2)},
		"a new agent":                  {"sentinel-replica", 0, 0, nil, lacks(1)},
		"one is left":                  {"sentinel-primary", 1, 2, nil, lacks(1)},
		"one of an unknown number":     {"sentinel-primary", 1, 0, nil, unproven},
		"the others have a quorum":     {"sentinel-primary", 2, 2, nil, unproven},
		"they watch only the primary":  {"sentinel-replica", 0, 2, func(a *answers) { a.Primary.Watchers = 2 }, unproven},
		"the driver may not count":     {"sentinel-primary", 0, 2, func(a *answers) { a.Own.WatchedError = "NOPERM" }, unproven},
		"the primary has just started": {"sentinel-primary", 0, 2, withInfo(fields{"uptime_in_seconds": "1"}), unproven},
		"the primary may be cut off":   {"sentinel-primary", 0, 2, withInfo(fields{"slave0": ""}), unproven},
		"the primary is dead too":      {"replica-primary-dead", 0, 2, nil, "primary_lost…sentinel_quorum(lacks 2)"},
		"the replica may be cut off":   {"replica-primary-dead", 0, 2, func(a *answers) { a.PrimaryGone = false }, "primary_lost…) sentinel_down"},
		"the login is rejected":        {"sentinel-primary", 0, 2, func(a *answers) { a.Sentinel.Details.Key = record.ReasonQueryFailed }, "query_failed query_failed"},
	} {
		t.Run(name, func(t *testing.T) {
			f := judgeRecording(t, row.recording, func(a *answers) {
				a.Sentinel, a.past.SentinelsNeeded = recorded.Load[*answers](t, "sentinel-unreachable").Sentinel, row.remembered
				a.Own.Watchers = row.connected
				if row.change != nil {
					row.change(a)
				}
			})
			recorded.Values(t, faults(f), row.want)
		})
	}
}

func TestANewAgentRemembersHowManySentinelsAreNeeded(t *testing.T) {
	var f driver.Facts
	config := driver.Config{Memory: func() string { return f.Memory }}
	for _, recording := range []string{"sentinel-primary", "sentinel-unreachable"} {
		a := recorded.Load[*answers](t, recording)
		a.past = recall(config)
		f = judge(config, a)
		judgeSide(a, &f)
		if got := recall(config).SentinelsNeeded; got != 2 {
			t.Errorf("want 2 after %s; got %d", recording, got)
		}
	}
}

// failing fails each command with an error, or else answers with nothing.
type failing struct {
	renames
	err error
}

func (s failing) ProcessHook(goredis.ProcessHook) goredis.ProcessHook {
	return func(context.Context, goredis.Cmder) error { return s.err }
}

func (s failing) ProcessPipelineHook(goredis.ProcessPipelineHook) goredis.ProcessPipelineHook {
	return func(context.Context, []goredis.Cmder) error { return s.err }
}

func failingClient(t *testing.T, err error) *goredis.Client {
	client := newClient(driver.Config{}, driver.Login{}, nil)
	client.AddHook(failing{err: err})
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func TestOnlyAProcessThatDoesNotAnswerIsDown(t *testing.T) {
	const down, rejects = "primary_lost(down a:1) sentinel_down", "query_failed(a:1) query_failed"
	for failure, want := range map[error]string{
		&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}: down, context.DeadlineExceeded: down, refusal("WRONGPASS"): rejects, io.EOF: rejects,
	} {
		r := &redis{}
		r.servers.Open = func(string) *goredis.Client { return failingClient(t, failure) }
		_, _, primary := r.primaryAbove(t.Context(), "a:1")
		_, own := (&sentinel{client: failingClient(t, failure), address: "a:2"}).group(t.Context())
		_, other := (&sentinel{client: failingClient(t, failure), address: "b:2"}).group(t.Context())
		recorded.Values(t, []record.NodeReason{reason.Of(primary).Value(), reason.Of(own).Value()}, want)
		if !errors.Is(own, failure) || reason.Of(own).Value().CauseID() != reason.Of(other).Value().CauseID() {
			t.Errorf("want %v as the same cause on each node; got %v and %v", failure, own, other)
		}
	}
}

func TestAMissingSentinelAndAWrongNameAreRecognized(t *testing.T) {
	if unnamedSentinel(judgeRecording(t, "sentinel-primary", func(a *answers) { a.Sentinel = nil })) == nil ||
		unnamedSentinel(judgeRecording(t, "primary", withInfo(fields{"redis_mode": "sentinel"}))) != nil {
		t.Error("want only a watched server to lack its Sentinel")
	}
	_, err := (&sentinel{client: failingClient(t, nil), address: "a:2"}).group(t.Context())
	if recorded.Error(t, err, "watches []; set datastore.sentinel.name"); !errors.Is(err, ErrSentinelName) {
		t.Errorf("want ErrSentinelName; got %v", err)
	}
}
